import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { findLeftovers } from '../../support/leftovers.ts';
import { openRaw } from '../../support/raw-client.ts';

/** More bytes than all sockets, pipes and buffers on the path can hold together. */
const LARGE_PAYLOAD_BYTES = 8_000_000;

let daemon: Daemon;
beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
});
afterAll(() => daemon?.dispose());

test('an idle client with open stdin does not block a container that writes a lot of output', async () => {
  const script = `head -c ${LARGE_PAYLOAD_BYTES} /dev/zero; exit 7`;
  const { status, stdout } = await daemon.docker(['run', '-i', 'busybox', 'sh', '-c', script], {
    input: { open: true },
  });
  expect([status, stdout.length]).toEqual([7, LARGE_PAYLOAD_BYTES]);
});

test('echoes all input even when the buffers in both directions are full', async () => {
  const input = Buffer.alloc(LARGE_PAYLOAD_BYTES, 'all work and no play\n');
  const { status, stdout } = await daemon.docker(['run', '-i', 'busybox', 'cat'], { input });
  expect(status).toBe(0);
  expect(stdout === input.toString()).toBe(true);
});

test('clients that disconnect mid-stream leave no relay processes and do not block container removal', async () => {
  const id = await daemon.dockerOk(['run', '-di', 'busybox', 'sh', '-c', 'cat & yes']);
  const relays = () => findLeftovers([daemon.directory]).processes.filter((line) => / dd bs=/.test(line));
  const attach = `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`;
  for (let client = 0; client < 10; client++) {
    const { socket, disconnect, closed } = openRaw(daemon.socket);
    socket.write(attach + 'x'.repeat(300_000));
    await new Promise<void>((resolve) => socket.once('data', () => resolve()));
    disconnect();
    await closed;
  }
  await waitFor('all relay processes have exited', async () => relays().length === 0);
  await daemon.dockerOk(['rm', '-f', id], { timeoutMs: 20_000 });
});
