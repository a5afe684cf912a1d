import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { relay } from './relay.ts';

async function socketPair(): Promise<[Socket, Socket]> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-relay-'));
  const path = join(directory, 'socket');
  const server = createServer({ allowHalfOpen: true }).listen(path);
  const near = connect({ path, allowHalfOpen: true });
  const [far] = (await once(server, 'connection')) as [Socket];
  server.close();
  await rm(directory, { recursive: true });
  onTestFinished(() => {
    near.destroy();
    far.destroy();
  });
  return [near, far];
}

test('a slow client that is still sending gets all output of an engine that has closed', async () => {
  const [client, clientSide] = await socketPair();
  const [engineSide, engine] = await socketPair();
  const relayed = relay(clientSide, engineSide, new AbortController().signal);
  client.write(Buffer.alloc(4_000_000));
  // The engine writes until the relay has stopped reading, and leaves more output in the kernel.
  const chunk = Buffer.alloc(32_768);
  let sentBytes = 0;
  while (engineSide.readableLength < engineSide.readableHighWaterMark) {
    sentBytes += chunk.length;
    await new Promise((resolve) => engine.write(chunk, resolve));
    await new Promise(setImmediate);
  }
  await new Promise((resolve) => engine.write(chunk, resolve));
  engine.destroy();
  await expect.poll(() => client.writableLength).toBe(0);
  expect((await buffer(client)).length).toBe(sentBytes + chunk.length);
  client.destroy();
  await relayed;
});
