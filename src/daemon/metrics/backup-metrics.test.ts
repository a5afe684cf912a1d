import { expect, test } from 'vitest';
import { web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { backupJob, repositoryUpdate } from '../../control/index.ts';
import { DEFAULT_RETENTION } from '../../model/index.ts';
import { volumeBackupMetrics } from './backup-metrics.ts';

test('the metrics tell a backup that cannot run from one that is overdue and one that has succeeded', () => {
  const world = new World();
  const now = () => world.clock.now();
  const values = () =>
    volumeBackupMetrics(world.view, now()).flatMap(({ name, samples }) =>
      samples
        .filter(({ value }) => value !== 0)
        .map(({ value }) => `${name.replace('ruche_volume_backup_', '')} ${value}`),
    );
  const { ID } = world.createService(
    web(1, { Labels: { 'ruche.backup.schedule': '@hourly', 'ruche.backup.command': 'dump' } }),
  );
  expect(values()).toEqual(['failing 1']);

  const settings = { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } };
  world.apply([repositoryUpdate(world.view, settings, now())]);
  expect(values()).toEqual([]);
  world.run(2 * 3600);
  expect(values()).toEqual(['overdue 1']);

  const result = { startedAt: now(), snapshots: [], errors: [] };
  const job = backupJob({ backUp: async () => result });
  const success = job.record(world.view, ID, { kind: 'succeeded', result }, { now: now(), random: world.random });
  world.apply([success ?? expect.unreachable()]);
  expect(values()).toEqual([
    `last_success_timestamp_seconds ${now() / 1000}`,
    `saved_until_timestamp_seconds ${now() / 1000}`,
  ]);
});
