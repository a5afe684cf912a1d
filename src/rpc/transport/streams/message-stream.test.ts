import { expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, arrived, bulkTalk, bytesOf, echo, talk, textOf, w } from '../../../../test/support/rpc/sample-methods.ts';
import { embeddedError } from '../../../engine/index.ts';
import type { Stream } from './message-stream.ts';

type Bytes = Stream<Uint8Array, Uint8Array>;

/** A stream from one manager to another, both its ends. */
async function pair(method = talk) {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  const opened = Promise.withResolvers<Bytes>();
  server.accept(method, (stream) => opened.resolve(stream));
  server.answer(echo, (request) => request);
  const near: Bytes = await client.open(a, method, bytesOf('x'));
  return { ...cluster, server, client, near, far: await opened.promise };
}

async function all(stream: Bytes): Promise<Uint8Array[]> {
  const messages: Uint8Array[] = [];
  for await (const message of stream) messages.push(message);
  return messages;
}

test('messages arrive whole and in order, whatever their size', async () => {
  const { near, far } = await pair();
  const sizes = [0, 1, 16 * 1024, 16 * 1024 + 1, 3_000_000, 5, 4 * 1024 * 1024];
  const sending = (async () => {
    for (const size of sizes) await near.send(new Uint8Array(size).fill(size));
    near.end();
  })();
  const got = await all(far);
  await sending;
  expect(got.map(({ length }) => length)).toEqual(sizes);
  expect(got.every((message) => message.every((byte) => byte === message.length % 256))).toBe(true);
});

test('each side ends its own direction, and the other goes on', async () => {
  const { near, far } = await pair();
  near.end();
  expect(await far.receive()).toBeUndefined();
  await far.send(bytesOf('still here'));
  expect(textOf(await near.receive())).toBe('still here');
  far.end();
  expect(await near.receive()).toBeUndefined();
  expect(await Promise.all([near.closed, far.closed])).toEqual([undefined, undefined]);
  await expect(near.send(bytesOf('x'))).rejects.toMatchObject({ code: 'stream-ended' });
});

test('a stream that is given up says why at both ends, after what had arrived', async () => {
  const { near, far } = await pair();
  await near.send(bytesOf('first'));
  await arrived();
  near.reset(embeddedError('container-unknown', { name: 'web' }));
  await arrived();
  expect(textOf(await far.receive())).toBe('first');
  await expect(far.receive()).rejects.toMatchObject({ code: 'container-unknown' });
  expect(await far.closed).toMatchObject({ message: 'No such container: web' });
  await expect(near.send(bytesOf('x'))).rejects.toMatchObject({ code: 'container-unknown' });
  expect(near.trySend(bytesOf('x'))).toBe(false);
});

test('who sends waits for who reads, and no more than window and queue are held', async () => {
  const { near, far } = await pair();
  const message = new Uint8Array(32 * 1024);
  let sent = 0;
  const sending = (async () => {
    for (; sent < 100; sent++) await near.send(message);
    near.end();
  })();
  await arrived();
  const { windowBytes, queueBytes } = talk.limits;
  expect(sent * message.length).toBeLessThanOrEqual(windowBytes + queueBytes + message.length);
  expect(sent).toBeGreaterThan(10);
  expect(await all(far)).toHaveLength(100);
  await sending;
});

test('who does not wait is refused, and may ask first', async () => {
  const { near } = await pair();
  const message = new Uint8Array(128 * 1024);
  const results = Array.from({ length: 12 }, () =>
    near.send(message).then(
      () => 'sent',
      (error) => error.code,
    ),
  );
  near.reset(embeddedError('container-unknown', { name: 'x' }));
  expect(new Set(await Promise.all(results))).toEqual(new Set(['sent', 'queue-full', 'container-unknown']));
});

test('a stream that nobody reads holds up neither others nor calls', async () => {
  const { near, client, server, far } = await pair();
  while (near.trySend(new Uint8Array(64 * 1024))) await arrived();
  expect(textOf(await client.call(a, echo, bytesOf('through')))).toBe('through');
  server.accept(talk, async (stream) => {
    for await (const message of stream) await stream.send(message);
    stream.end();
  });
  const other = await client.open(a, talk, bytesOf('x'));
  await other.send(bytesOf('also through'));
  expect(textOf(await other.receive())).toBe('also through');
  expect((await far.receive())?.length).toBe(64 * 1024);
});

test('a call waits for the window of all streams at most, not for what they have to send', async () => {
  const { near, far, client } = await pair();
  const message = new Uint8Array(16 * 1024);
  const count = 1024;
  let carriedBytes = 0;
  const reading = (async () => {
    for await (const { length } of far) carriedBytes += length;
  })();
  const sending = (async () => {
    for (let sent = 0; sent < count; sent++) await near.send(message);
    near.end();
  })();
  for (let call = 0; call < 20; call++) {
    const before = carriedBytes;
    await client.call(a, echo, bytesOf('x'));
    // What was under way, and what went while the answer came.
    expect(carriedBytes - before).toBeLessThan(512 * 1024);
  }
  await Promise.all([sending, reading]);
  expect(carriedBytes).toBe(count * message.length);
});

test('a message longer than its method allows is refused to its sender', async () => {
  const { near } = await pair();
  await expect(near.send(new Uint8Array(talk.limits.messageBytes + 1))).rejects.toMatchObject({
    code: 'message-too-large',
  });
});

test('a handler that throws gives the stream up', async () => {
  const { server, client, failures } = await pair();
  server.accept(talk, async () => {
    throw embeddedError('container-unknown', { name: 'web' });
  });
  const refused = await client.open(a, talk, bytesOf('x'));
  await expect(refused.receive()).rejects.toMatchObject({ code: 'container-unknown' });
  expect(failures).toEqual([]);
});

test('a manager opens a bulk stream to a worker: that is asked to dial', async () => {
  const { node, server } = await pair();
  const worker = node('w');
  worker.accept(bulkTalk, async (stream) => {
    await stream.send(bytesOf('bulk'));
    stream.end();
  });
  await worker.call(a, echo, bytesOf('x'));
  const stream = await server.open(w, bulkTalk, bytesOf('x'));
  expect((await all(stream)).map(textOf)).toEqual(['bulk']);
});

test.each(['read', 'given up'])('a backlog lasts until the stream is %s', async (how) => {
  const { near, far } = await pair();
  expect(near.backlog()).toBeUndefined();
  for (const size of [1, 3_000_000]) near.trySend(new Uint8Array(size));
  await arrived();
  const backlog = near.backlog();
  expect(backlog).toBeDefined();
  expect(far.arrivedBytes).toBeGreaterThan(1);
  if (how === 'read') await far.receive();
  else far.reset(embeddedError('container-unknown', { name: 'web' }));
  await backlog;
  expect(near.backlog()).toBeUndefined();
});
