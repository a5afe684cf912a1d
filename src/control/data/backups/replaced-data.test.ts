import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { service } from '../../../../test/support/control/stack-world.ts';
import { hasOperationEnded } from '../../../model/index.ts';
import { findOperation } from '../../volumes/records/index.ts';
import { backupJob } from './backup-job.ts';
import { REPLACED_DATA_DELAY_MS } from './replaced-data.ts';

const backups = backupJob({ backUp: () => expect.unreachable() });
const DAY_MS = 86_400_000;

/** Deploys a service whose next scheduled backup is months away. */
function start() {
  const world = new ComposeWorld();
  const labels = { 'ruche.backup.command': 'dump', 'ruche.backup.restore-command': 'load' };
  world.up({ db: { volumes: ['data:/data'], deploy: { labels } } }, { top: { 'x-ruche': { backup: '@yearly' } } });
  const { ID } = world.named('db');
  const backUp = (startedAt = world.now, errors: string[] = []) => {
    const { NodeID, VolumeIDs } = world.snapshot('db', 'files');
    const saved = { ID: 'a', Kind: 'files', NodeID, Volumes: ['shop_data'], VolumeIDs, SizeBytes: 1, At: startedAt };
    const result = { startedAt, snapshots: errors.length > 0 ? [] : [saved], errors } as never;
    world.commit(backups.record(world.view, ID, { kind: 'succeeded', result }, world.context));
  };
  const waitMs = () => (backups.dueAt(world.view, ID, undefined) ?? expect.unreachable()) - world.now;
  const restore = (kind: 'files' | 'dump') => {
    world.startRestore(world.snapshot('db', kind));
    for (let second = 0; !hasOperationEnded(findOperation(world.view, 'op') ?? expect.unreachable()); second++) {
      expect([second < 300, waitMs() > DAY_MS]).toEqual([true, true]);
      world.step();
    }
    expect(world.operation.Phase).toBe('complete');
  };
  return { world, backUp, waitMs, restore };
}

test.each(['files', 'dump'] as const)('one backup follows the end of a restore of %s', (kind) => {
  const { world, backUp, waitMs, restore } = start();
  backUp();
  restore(kind);
  expect(waitMs()).toBeLessThanOrEqual(REPLACED_DATA_DELAY_MS);
  world.run(60);
  backUp();
  expect(waitMs()).toBeGreaterThan(DAY_MS);
});

test('a backup that has started before the restore does not count', () => {
  const { world, backUp, waitMs, restore } = start();
  backUp();
  const startedAt = world.now;
  restore('files');
  backUp(startedAt);
  expect(waitMs()).toBeLessThanOrEqual(REPLACED_DATA_DELAY_MS);
});

test('a failure of that backup is retried after the usual delay', () => {
  const { world, backUp, waitMs, restore } = start();
  backUp();
  restore('files');
  world.run(120);
  backUp(world.now, ['broken']);
  expect(waitMs()).toBe(60_000);
});

test('that backup waits for a deployment of the stack', () => {
  const { world, backUp, waitMs, restore } = start();
  backUp();
  restore('files');
  world.start([{ Spec: world.named('db').Spec }, service('web', 'slow:1')]);
  expect(waitMs()).toBeGreaterThan(DAY_MS);
  world.finish();
  expect(waitMs()).toBeLessThanOrEqual(0);
});
