import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, arrived, b, bytesOf, talk } from '../../../../test/support/rpc/sample-methods.ts';
import { TestLink } from '../../../../test/support/rpc/test-link.ts';
import { RucheError } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';
import { agentJoin } from '../../protocol/agent-methods.ts';
import { nothing } from '../../protocol/codec.ts';
import type { StreamMethod } from '../../protocol/method.ts';
import { FrameWriter, frameKinds, LAST, WHOLE } from '../framing/frames.ts';
import { encodeHello, ownVersions } from '../framing/hello.ts';
import { FLOW, MIN_PIECE_BYTES, type Stream } from './message-stream.ts';

type Bytes = Stream<Uint8Array, Uint8Array>;

/** What a node says that opens a stream; `say` writes more, and gives it as one piece of the wire. */
function speaker() {
  let said: Uint8Array[] = [];
  const writer = new FrameWriter((bytes) => said.push(bytes));
  const frame = (kind: number, flags: number, stream: number, body: Uint8Array): void => {
    writer.head(kind, flags, stream, body.length);
    writer.bytes(body);
  };
  const say = (): Buffer => {
    writer.flush();
    const piece = Buffer.concat(said);
    said = [];
    return piece;
  };
  const open = (stream: number, name: string): void =>
    frame(frameKinds.open, 0, stream, Buffer.concat([Buffer.alloc(4), Buffer.from([name.length]), Buffer.from(name)]));
  frame(frameKinds.hello, 0, 0, encodeHello({ ...ownVersions, lane: 'control', time: 0, instance: '0'.repeat(16) }));
  return { frame, open, say };
}

/** Of buffers that somebody still has. */
async function heldBytes(): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  // The first one hands them to a thread that frees them, the second waits for it.
  collect();
  await arrived();
  collect();
  return process.memoryUsage().arrayBuffers;
}

test('a stream that was given up counts until its handler is through: opened and reset in turn, they would have no end', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  let running = 0;
  const stopped = Promise.withResolvers<void>();
  server.accept(talk, async () => {
    running++;
    await stopped.promise;
    running--;
  });
  const openAndReset = async (): Promise<void> => {
    const stream = await client.open(a, talk, bytesOf('x'));
    stream.reset(embeddedError('container-unknown', { name: 'x' }));
    await arrived();
  };
  for (let round = 0; round < 3 * talk.mostOpen; round++) await openAndReset();
  expect(running).toBe(talk.mostOpen);
  stopped.resolve();
  await arrived();
  await openAndReset();
  expect(running).toBe(0);
  expect(cluster.refusals).toMatchObject([{ code: 'queue-full' }]);
});

test('messages without a byte fill the queue too', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  const opened = Promise.withResolvers<Bytes>();
  server.accept(talk, (stream) => opened.resolve(stream));
  const near: Bytes = await client.open(a, talk, bytesOf('x'));
  let sent = 0;
  while (sent < 100_000 && near.trySend(new Uint8Array(0))) sent++;
  expect(sent).toBeLessThan(10_000);
  near.end();
  let received = 0;
  for await (const _ of await opened.promise) received++;
  expect(received).toBe(sent);
});

test('what waits of a message keeps its own bytes, not all that came with them', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  server.accept(talk, () => undefined);
  const link = new TestLink();
  server.arrive({ link, remote: { address: 'x', certificate: cluster.certificateOf('b') } });
  const { frame, open, say } = speaker();
  open(1, talk.name);
  link.listener?.data(say());
  const before = await heldBytes();
  const count = 1_000;
  const padding = new Uint8Array(15_000);
  for (let piece = 0; piece < count; piece++) {
    frame(frameKinds.data, FLOW, 1, new Uint8Array(MIN_PIECE_BYTES));
    frame(frameKinds.data, 0, 3, padding);
    link.listener?.data(Buffer.from(new Uint8Array(say()).buffer));
  }
  const after = await heldBytes();
  expect(link.hasEnded || link.isDestroyed).toBe(false);
  expect(after - before).toBeLessThan(3 * count * MIN_PIECE_BYTES);
});

test('strangers who never come to the end of a message share what memory there is for that, and others say theirs', async () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  const heard: number[] = [];
  const ask: StreamMethod<undefined, Uint8Array, Uint8Array> = {
    ...talk,
    name: 'test.ask',
    callers: ['stranger'],
    request: nothing,
  };
  server.accept(ask, async (stream) => {
    for await (const message of stream) heard.push(message.length);
  });
  const begin = () => {
    const link = new TestLink();
    server.arrive({ link, remote: { address: 'x' } });
    const { frame, open, say } = speaker();
    open(1, ask.name);
    link.listener?.data(say());
    return (pieces: number, flags: number) => {
      for (let piece = 0; piece < pieces; piece++) frame(frameKinds.data, flags, 1, new Uint8Array(16 * 1024));
      link.listener?.data(say());
      return link;
    };
  };
  const strangers = Array.from({ length: 600 }, begin);
  const before = await heldBytes();
  const links = strangers.splice(0).map((say) => say(12, FLOW));
  expect((await heldBytes()) - before).toBeLessThan(70 * 1024 * 1024);
  expect(cluster.refusals).toMatchObject([{ method: ask.name, code: 'queue-full' }]);
  begin()(1, FLOW | WHOLE);
  await arrived();
  expect(heard).toEqual([16 * 1024]);

  for (const { listener } of links) listener?.closed('the test has seen enough');
  const last = begin();
  last(12, FLOW);
  last(1, FLOW | WHOLE);
  await arrived();
  expect(heard).toEqual([16 * 1024, 13 * 16 * 1024]);
});

test('a stranger that asks without end is cut, and a worker; a manager has much to ask', () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const server = cluster.node('a');
  const isCutAfter = (asked: number, name?: string): boolean => {
    const link = new TestLink();
    server.arrive({ link, remote: { address: 'x', ...(name && { certificate: cluster.certificateOf(name) }) } });
    const { open, say } = speaker();
    for (let at = 0; at < asked; at++) open(2 * at + 1, 'none');
    link.listener?.data(say());
    return link.hasEnded;
  };
  expect([isCutAfter(10), isCutAfter(100)]).toEqual([false, true]);
  expect([isCutAfter(500, 'w'), isCutAfter(5_000, 'w')]).toEqual([false, true]);
  expect(isCutAfter(5_000, b)).toBe(false);
});

test('nonsense that is read when its connection is gone is refused like any other', async () => {
  const cluster = memoryCluster({ a: 'manager' });
  const server = cluster.node('a');
  const opened = Promise.withResolvers<Stream<never, unknown>>();
  server.accept(agentJoin, (stream) => opened.resolve(stream));
  const link = new TestLink();
  server.arrive({ link, remote: { address: 'x' } });
  const { frame, open, say } = speaker();
  open(1, agentJoin.name);
  link.listener?.data(say());
  const stream = await opened.promise;
  stream.end();
  await arrived();
  frame(frameKinds.data, FLOW | WHOLE | LAST, 1, Uint8Array.of(9, 9, 9));
  link.listener?.data(say());
  link.listener?.closed('the stranger ran away');
  await expect(Array.fromAsync(stream)).rejects.toBeInstanceOf(RucheError);
});
