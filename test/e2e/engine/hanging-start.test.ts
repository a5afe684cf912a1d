import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed, waitFor } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let fixture: DaemonFixture;
let fifo: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('docker');
  await fixture.daemon.initSwarm();
  fifo = join(fixture.daemon.directory, 'fifo');
  await succeed('mkfifo', [fifo]);
});
afterAll(() => fixture?.dispose());

test('a container that hangs while starting does not block other tasks on a Docker Engine', async () => {
  const { daemon } = fixture;
  // Simulate an unreachable file server. The runtime blocks while reading /etc/passwd, and in the meantime the engine
  // returns no information about the container.
  const flags = ['--restart-condition=none', `--mount=type=bind,src=${fifo},dst=/etc/passwd`];
  await daemon.dockerOk(['service', 'create', '-qd', '--name=hangs', ...flags, 'busybox', 'true']);
  const writer = await waitFor('the runtime opens the FIFO', () =>
    open(fifo, constants.O_WRONLY | constants.O_NONBLOCK).catch(() => undefined),
  );
  try {
    await daemon.kill();
    await daemon.launch();
    await startService(daemon, 'web');
    expect(await daemon.dockerOk(['service', 'ps', 'hangs', '--format={{.CurrentState}}'])).toMatch(/^Starting/);
  } finally {
    await writer.close();
  }
});
