import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed, until } from '../../support/command.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let bed: Bed;
let fifo: string;
beforeAll(async () => {
  bed = await makeBed('docker');
  await bed.daemon.initSwarm();
  fifo = join(bed.daemon.directory, 'fifo');
  await succeed('mkfifo', [fifo]);
});
afterAll(() => bed?.dispose());

test('a container that hangs in its start holds up no other task of a Docker Engine', async () => {
  const { daemon } = bed;
  // As on a file server that is gone: the runtime waits for the list of users, and the engine shows nothing of the container meanwhile.
  const flags = ['--restart-condition=none', `--mount=type=bind,src=${fifo},dst=/etc/passwd`];
  await daemon.dockerOk(['service', 'create', '-qd', '--name=hangs', ...flags, 'busybox', 'true']);
  const writer = await until('the runtime reads', () =>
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
