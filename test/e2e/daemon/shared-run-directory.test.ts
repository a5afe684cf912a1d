import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Daemon } from '../../support/daemon.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let bed: Bed;
let other: Daemon | undefined;
let container: string;
beforeAll(async () => {
  bed = await makeBed('embedded');
  await bed.daemon.initSwarm();
  await startService(bed.daemon, 'steady');
  container = await bed.daemon.dockerOk(['ps', '-q', '--no-trunc']);
});
afterAll(async () => {
  await other?.dispose();
  await bed?.dispose();
});

const pidOf = () => bed.daemon.dockerOk(['inspect', '--format', '{{.State.Pid}}', container]);

test('a daemon with another state directory leaves the containers alone whose run directory it shares', async () => {
  const pid = await pidOf();
  other = await Daemon.start({ engine: 'embedded', runDirectory: join(bed.daemon.directory, 'run') });
  expect(await other.dockerOk(['ps', '-aq'])).toBe('');
  expect(await pidOf()).toBe(pid);

  // Nor when the daemon that knows them does not run.
  await other.stop();
  await bed.daemon.stop();
  await other.launch();
  await bed.daemon.launch();
  expect(await pidOf()).toBe(pid);
});
