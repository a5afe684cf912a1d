import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { traces } from '../../support/leftovers.ts';
import { openRaw } from '../../support/raw-client.ts';

/** More than sockets, pipes and buffers on the way hold together. */
const MANY_BYTES = 8_000_000;

let daemon: Daemon;
beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
}, 60_000);
afterAll(() => daemon?.dispose(), 60_000);

test('a client that sends nothing does not hold up a container that writes much', async () => {
  const script = `head -c ${MANY_BYTES} /dev/zero; exit 7`;
  const { status, stdout } = await daemon.docker(['run', '-i', 'busybox', 'sh', '-c', script], {
    input: { open: true },
  });
  expect([status, stdout.length]).toEqual([7, MANY_BYTES]);
});

test('all that is sent comes back, also when both directions are full', async () => {
  const input = Buffer.alloc(MANY_BYTES, 'all work and no play\n');
  const { status, stdout } = await daemon.docker(['run', '-i', 'busybox', 'cat'], { input });
  expect(status).toBe(0);
  expect(stdout === input.toString()).toBe(true);
});

test('clients that vanish in the midst leave neither a process nor a container that can not end', async () => {
  const id = await daemon.dockerOk(['run', '-di', 'busybox', 'sh', '-c', 'cat & yes']);
  const relays = () => traces([daemon.directory]).processes.filter((line) => / dd bs=/.test(line));
  const attach = `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1 HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`;
  for (let client = 0; client < 10; client++) {
    const { socket, hangUp, closed } = openRaw(daemon.socket);
    socket.write(attach + 'x'.repeat(300_000));
    await new Promise<void>((resolve) => socket.once('data', () => resolve()));
    hangUp();
    await closed;
  }
  await until('no relay is left', async () => relays().length === 0);
  await daemon.dockerOk(['rm', '-f', id], { timeoutMs: 20_000 });
}, 60_000);
