// @slow

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, b, byteStream, bytesOf, waitForDelivery } from '../../../../test/support/rpc/sample-methods.ts';
import { TestLink } from '../../../../test/support/rpc/test-link.ts';
import { RucheError } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';
import { agentJoin } from '../../protocol/agent-methods.ts';
import { nothing } from '../../protocol/codec.ts';
import type { StreamMethod } from '../../protocol/method.ts';
import { END_MESSAGE, END_STREAM, FrameWriter, frameKinds } from '../framing/frames.ts';
import { encodeHello, localVersions } from '../framing/hello.ts';
import { FLOW_CONTROLLED, MIN_CHUNK_BYTES, type Stream } from './message-stream.ts';

type Bytes = Stream<Uint8Array, Uint8Array>;

/** Builds the raw frames of a peer, starting with its hello. `flush` returns the frames written so far as one chunk. */
function rawPeer() {
  let written: Uint8Array[] = [];
  const writer = new FrameWriter((bytes) => written.push(bytes));
  const frame = (kind: number, flags: number, stream: number, body: Uint8Array): void => {
    writer.header(kind, flags, stream, body.length);
    writer.bytes(body);
  };
  const flush = (): Buffer => {
    writer.flush();
    const chunk = Buffer.concat(written);
    written = [];
    return chunk;
  };
  const open = (stream: number, name: string): void =>
    frame(frameKinds.open, 0, stream, Buffer.concat([Buffer.alloc(4), Buffer.from([name.length]), Buffer.from(name)]));
  frame(
    frameKinds.hello,
    0,
    0,
    encodeHello({ ...localVersions, channel: 'control', time: 0, instance: '0'.repeat(16) }),
  );
  return { frame, open, flush };
}

/** Returns the bytes in buffers that are still reachable. */
async function retainedBytes(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  // Frames that wait for the next flush keep blocks of Node's buffer pool alive.
  await waitForDelivery();
  // The first collection hands buffers to a background thread to free, and the second waits for that thread.
  collect();
  await waitForDelivery();
  collect();
  return process.memoryUsage().arrayBuffers;
}

test('counts a reset stream until its handler finishes, so that rapid resets cannot bypass the limit', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  let running = 0;
  const stopped = Promise.withResolvers<void>();
  server.handleStream(byteStream, async () => {
    running++;
    await stopped.promise;
    running--;
  });
  const openAndReset = async (): Promise<void> => {
    const stream = await client.open(a, byteStream, bytesOf('x'));
    stream.reset(embeddedError('container-unknown', { name: 'x' }));
    await waitForDelivery();
  };
  for (let round = 0; round < 3 * byteStream.maxConcurrent; round++) await openAndReset();
  expect(running).toBe(byteStream.maxConcurrent);
  stopped.resolve();
  await waitForDelivery();
  await openAndReset();
  expect(running).toBe(0);
  expect(cluster.rejections).toMatchObject([{ code: 'queue-full' }]);
});

test('empty messages count toward the queue limit', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  const opened = Promise.withResolvers<Bytes>();
  server.handleStream(byteStream, (stream) => opened.resolve(stream));
  const local: Bytes = await client.open(a, byteStream, bytesOf('x'));
  let sent = 0;
  while (sent < 100_000 && local.trySend(new Uint8Array(0))) sent++;
  expect(sent).toBeLessThan(10_000);
  local.end();
  let received = 0;
  for await (const _ of await opened.promise) received++;
  expect(received).toBe(sent);
});

test('a buffered chunk does not retain the larger buffer that it arrived in', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  server.handleStream(byteStream, () => undefined);
  const link = new TestLink();
  server.addConnection({ link, remote: { address: 'x', certificate: cluster.certificateOf('b') } });
  const { frame, open, flush } = rawPeer();
  open(1, byteStream.name);
  link.listener?.data(flush());
  const before = await retainedBytes();
  const count = 1_000;
  const padding = new Uint8Array(15_000);
  for (let chunk = 0; chunk < count; chunk++) {
    frame(frameKinds.data, FLOW_CONTROLLED, 1, new Uint8Array(MIN_CHUNK_BYTES));
    frame(frameKinds.data, 0, 3, padding);
    link.listener?.data(Buffer.from(new Uint8Array(flush()).buffer));
  }
  const after = await retainedBytes();
  expect(link.hasEnded || link.isDestroyed).toBe(false);
  expect(after - before).toBeLessThan(3 * count * MIN_CHUNK_BYTES);
});

test('unauthenticated peers share one budget for incomplete messages, and small messages still get through', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  const received: number[] = [];
  const anonymousMethod: StreamMethod<undefined, Uint8Array, Uint8Array> = {
    ...byteStream,
    name: 'test.ask',
    callers: ['anonymous'],
    request: nothing,
  };
  server.handleStream(anonymousMethod, async (stream) => {
    for await (const message of stream) received.push(message.length);
  });
  const connect = () => {
    const link = new TestLink();
    server.addConnection({ link, remote: { address: 'x' } });
    const { frame, open, flush } = rawPeer();
    open(1, anonymousMethod.name);
    link.listener?.data(flush());
    return (chunks: number, flags: number) => {
      for (let chunk = 0; chunk < chunks; chunk++) frame(frameKinds.data, flags, 1, new Uint8Array(16 * 1024));
      link.listener?.data(flush());
      return link;
    };
  };
  const senders = Array.from({ length: 600 }, connect);
  const before = await retainedBytes();
  const links = senders.splice(0).map((flush) => flush(12, FLOW_CONTROLLED));
  expect((await retainedBytes()) - before).toBeLessThan(70 * 1024 * 1024);
  expect(cluster.rejections).toMatchObject([{ method: anonymousMethod.name, code: 'queue-full' }]);
  connect()(1, FLOW_CONTROLLED | END_MESSAGE);
  await waitForDelivery();
  expect(received).toEqual([16 * 1024]);

  for (const { listener } of links) listener?.closed('the test is finished', false);
  const last = connect();
  last(12, FLOW_CONTROLLED);
  last(1, FLOW_CONTROLLED | END_MESSAGE);
  await waitForDelivery();
  expect(received).toEqual([16 * 1024, 13 * 16 * 1024]);
});

test('disconnects unauthenticated peers and workers that exceed their request rate, but not managers', () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const server = cluster.node('a');
  const isClosedAfter = (requests: number, name?: string): boolean => {
    const link = new TestLink();
    server.addConnection({ link, remote: { address: 'x', ...(name && { certificate: cluster.certificateOf(name) }) } });
    const { open, flush } = rawPeer();
    for (let at = 0; at < requests; at++) open(2 * at + 1, 'none');
    link.listener?.data(flush());
    return link.hasEnded;
  };
  expect([isClosedAfter(10), isClosedAfter(100)]).toEqual([false, true]);
  expect([isClosedAfter(500, 'w'), isClosedAfter(5_000, 'w')]).toEqual([false, true]);
  expect(isClosedAfter(5_000, b)).toBe(false);
});

test('rejects a malformed message that is read after its connection has closed', async () => {
  const cluster = memoryCluster({ a: 'manager' });
  const server = cluster.node('a');
  const opened = Promise.withResolvers<Stream<never, unknown>>();
  server.handleStream(agentJoin, (stream) => opened.resolve(stream));
  const link = new TestLink();
  server.addConnection({ link, remote: { address: 'x' } });
  const { frame, open, flush } = rawPeer();
  open(1, agentJoin.name);
  link.listener?.data(flush());
  const stream = await opened.promise;
  stream.end();
  await waitForDelivery();
  frame(frameKinds.data, FLOW_CONTROLLED | END_MESSAGE | END_STREAM, 1, Uint8Array.of(9, 9, 9));
  link.listener?.data(flush());
  link.listener?.closed('the peer disconnected', false);
  await expect(Array.fromAsync(stream)).rejects.toBeInstanceOf(RucheError);
});
