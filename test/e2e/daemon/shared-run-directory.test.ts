import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let fixture: DaemonFixture;
let other: Daemon | undefined;
let container: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  await fixture.daemon.initSwarm();
  await startService(fixture.daemon, 'steady');
  container = await fixture.daemon.dockerOk(['ps', '-q', '--no-trunc']);
});
afterAll(async () => {
  await other?.dispose();
  await fixture?.dispose();
});

const containerPid = () => fixture.daemon.dockerOk(['inspect', '--format', '{{.State.Pid}}', container]);

test('a daemon does not touch the containers of another daemon that shares its run directory', async () => {
  const pid = await containerPid();
  other = await Daemon.start({ engine: 'embedded', runDirectory: join(fixture.daemon.directory, 'run') });
  expect(await other.dockerOk(['ps', '-aq'])).toBe('');
  expect(await containerPid()).toBe(pid);

  // The same holds while the daemon that owns the containers is stopped.
  await other.stop();
  await fixture.daemon.stop();
  await other.launch();
  await fixture.daemon.launch();
  expect(await containerPid()).toBe(pid);
});
