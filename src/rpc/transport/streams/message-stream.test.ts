// @slow

import { expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import {
  a,
  bulkByteStream,
  byteStream,
  bytesOf,
  echo,
  textOf,
  w,
  waitForDelivery,
} from '../../../../test/support/rpc/sample-methods.ts';
import { embeddedError } from '../../../engine/index.ts';
import type { Stream } from './message-stream.ts';

type Bytes = Stream<Uint8Array, Uint8Array>;

/** Opens a stream between two managers and returns both ends. */
async function pair(method = byteStream) {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  const opened = Promise.withResolvers<Bytes>();
  server.handleStream(method, (stream) => opened.resolve(stream));
  server.handleCall(echo, (request) => request);
  const local: Bytes = await client.open(a, method, bytesOf('x'));
  return { ...cluster, server, client, local, remote: await opened.promise };
}

async function readAll(stream: Bytes): Promise<Uint8Array[]> {
  const messages: Uint8Array[] = [];
  for await (const message of stream) messages.push(message);
  return messages;
}

test('delivers messages of any size intact and in order', async () => {
  const { local, remote } = await pair();
  const sizes = [0, 1, 16 * 1024, 16 * 1024 + 1, 3_000_000, 5, 4 * 1024 * 1024];
  const sending = (async () => {
    for (const size of sizes) await local.send(new Uint8Array(size).fill(size));
    local.end();
  })();
  const received = await readAll(remote);
  await sending;
  expect(received.map(({ length }) => length)).toEqual(sizes);
  expect(received.every((message) => message.every((byte) => byte === message.length % 256))).toBe(true);
});

test('keeps one direction open after the other has ended', async () => {
  const { local, remote } = await pair();
  local.end();
  expect(await remote.receive()).toBeUndefined();
  await remote.send(bytesOf('still here'));
  expect(textOf(await local.receive())).toBe('still here');
  remote.end();
  expect(await local.receive()).toBeUndefined();
  expect(await Promise.all([local.closed, remote.closed])).toEqual([undefined, undefined]);
  await expect(local.send(bytesOf('x'))).rejects.toMatchObject({ code: 'stream-ended' });
});

test('reports a reset on both ends, after the messages that had already arrived', async () => {
  const { local, remote } = await pair();
  await local.send(bytesOf('first'));
  await waitForDelivery();
  local.reset(embeddedError('container-unknown', { name: 'web' }));
  await waitForDelivery();
  expect(textOf(await remote.receive())).toBe('first');
  await expect(remote.receive()).rejects.toMatchObject({ code: 'container-unknown' });
  expect(await remote.closed).toMatchObject({ message: 'No such container: web' });
  await expect(local.send(bytesOf('x'))).rejects.toMatchObject({ code: 'container-unknown' });
  expect(local.trySend(bytesOf('x'))).toBe(false);
});

test('blocks the sender until the receiver reads, and buffers at most the window and the queue', async () => {
  const { local, remote } = await pair();
  const message = new Uint8Array(32 * 1024);
  let sent = 0;
  const sending = (async () => {
    for (; sent < 100; sent++) await local.send(message);
    local.end();
  })();
  await waitForDelivery();
  const { windowBytes, queueBytes } = byteStream.limits;
  expect(sent * message.length).toBeLessThanOrEqual(windowBytes + queueBytes + message.length);
  expect(sent).toBeGreaterThan(10);
  expect(await readAll(remote)).toHaveLength(100);
  await sending;
});

test('rejects sends with queue-full if the sender ignores backpressure', async () => {
  const { local } = await pair();
  const message = new Uint8Array(128 * 1024);
  const results = Array.from({ length: 12 }, () =>
    local.send(message).then(
      () => 'sent',
      (error) => error.code,
    ),
  );
  local.reset(embeddedError('container-unknown', { name: 'x' }));
  expect(new Set(await Promise.all(results))).toEqual(new Set(['sent', 'queue-full', 'container-unknown']));
});

test('an unread stream blocks neither other streams nor calls', async () => {
  const { local, client, server, remote } = await pair();
  while (local.trySend(new Uint8Array(64 * 1024))) await waitForDelivery();
  expect(textOf(await client.call(a, echo, bytesOf('through')))).toBe('through');
  server.handleStream(byteStream, async (stream) => {
    for await (const message of stream) await stream.send(message);
    stream.end();
  });
  const other = await client.open(a, byteStream, bytesOf('x'));
  await other.send(bytesOf('also through'));
  expect(textOf(await other.receive())).toBe('also through');
  expect((await remote.receive())?.length).toBe(64 * 1024);
});

test('a call waits for at most the connection window, not for all queued stream data', async () => {
  const { local, remote, client } = await pair();
  const message = new Uint8Array(16 * 1024);
  const count = 1024;
  let deliveredBytes = 0;
  const reading = (async () => {
    for await (const { length } of remote) deliveredBytes += length;
  })();
  const sending = (async () => {
    for (let sent = 0; sent < count; sent++) await local.send(message);
    local.end();
  })();
  for (let call = 0; call < 20; call++) {
    const before = deliveredBytes;
    await client.call(a, echo, bytesOf('x'));
    // This covers the data that was in flight and the data sent while the response was returning.
    expect(deliveredBytes - before).toBeLessThan(512 * 1024);
  }
  await Promise.all([sending, reading]);
  expect(deliveredBytes).toBe(count * message.length);
});

test("rejects a message above the method's size limit at the sender", async () => {
  const { local } = await pair();
  await expect(local.send(new Uint8Array(byteStream.limits.messageBytes + 1))).rejects.toMatchObject({
    code: 'message-too-large',
  });
});

test('resets the stream if its handler throws', async () => {
  const { server, client, failures } = await pair();
  server.handleStream(byteStream, async () => {
    throw embeddedError('container-unknown', { name: 'web' });
  });
  const stream = await client.open(a, byteStream, bytesOf('x'));
  await expect(stream.receive()).rejects.toMatchObject({ code: 'container-unknown' });
  expect(failures).toEqual([]);
});

test('opens a bulk stream to a worker by asking the worker to dial', async () => {
  const { node, server } = await pair();
  const worker = node('w');
  worker.handleStream(bulkByteStream, async (stream) => {
    await stream.send(bytesOf('bulk'));
    stream.end();
  });
  await worker.call(a, echo, bytesOf('x'));
  const stream = await server.open(w, bulkByteStream, bytesOf('x'));
  expect((await readAll(stream)).map(textOf)).toEqual(['bulk']);
});

test.each(['read', 'reset'])('a backlog lasts until the stream is %s', async (how) => {
  const { local, remote } = await pair();
  expect(local.backlog()).toBeUndefined();
  for (const size of [1, 3_000_000]) local.trySend(new Uint8Array(size));
  await waitForDelivery();
  const backlog = local.backlog();
  expect(backlog).toBeDefined();
  expect(remote.receivedBytes).toBeGreaterThan(1);
  if (how === 'read') await remote.receive();
  else remote.reset(embeddedError('container-unknown', { name: 'web' }));
  await backlog;
  expect(local.backlog()).toBeUndefined();
});
