// @slow

import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, byteStream, bytesOf, echo, waitForDelivery } from '../../../../test/support/rpc/sample-methods.ts';
import { TestLink } from '../../../../test/support/rpc/test-link.ts';
import { type Random, RucheError } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';
import { HEADER_BYTES, MAX_BODY_BYTES } from '../framing/frames.ts';
import type { Link } from '../link.ts';
import type { Network, PeerLink } from '../peers/network.ts';
import type { Peers } from '../peers/peers.ts';

/** The number of corrupted connections for each side. Each takes about 0.2 ms. */
const RUNS = 800;

/** Records the bytes that both sides of a busy connection send. */
async function captureTraffic(): Promise<{ readonly up: readonly Buffer[]; readonly down: readonly Buffer[] }> {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const traffic: { up: Buffer[]; down: Buffer[] } = { up: [], down: [] };
  const network = cluster.network.forHost('b', cluster.certificateOf('b'));
  const recording: Network = {
    dial: async (address, signal) => {
      const { link, remote } = await network.dial(address, signal);
      const recorded: Link = {
        get waitingBytes() {
          return link.waitingBytes;
        },
        write: (bytes) => {
          traffic.up.push(Buffer.from(bytes));
          link.write(bytes);
        },
        end: () => link.end(),
        destroy: () => link.destroy(),
        listen: ({ data, closed }) =>
          link.listen({
            closed,
            data: (chunk) => {
              traffic.down.push(Buffer.from(chunk));
              data(chunk);
            },
          }),
      };
      return { link: recorded, remote };
    },
  };
  serve(cluster.node('a'));
  await use(cluster.node('b', { network: recording }));
  return traffic;
}

function serve(peers: Peers): void {
  peers.handleCall(echo, (request) => {
    if (request.length === 1) throw embeddedError('container-unknown', { name: 'web' });
    return request;
  });
  peers.handleStream(byteStream, async (stream) => {
    for await (const message of stream) await stream.send(message);
    stream.end();
  });
}

async function use(peers: Peers): Promise<void> {
  const calls = [1, 10, 1_000].map((size) => peers.call(a, echo, new Uint8Array(size)).catch(() => undefined));
  const stream = await peers.open(a, byteStream, bytesOf('x'));
  await stream.send(new Uint8Array(40_000));
  stream.end();
  for await (const _ of stream);
  await Promise.all(calls);
}

/** Returns the bytes with a few of them changed, dropped, duplicated or moved. */
function corrupt(chunks: readonly Buffer[], random: Random): Buffer {
  let bytes = Buffer.concat(chunks);
  for (let mutations = 1 + random.below(4); mutations > 0; mutations--) {
    const at = random.below(bytes.length);
    const end = Math.min(bytes.length, at + random.below(64));
    const chunk = bytes.subarray(at, end);
    const kinds = [
      () =>
        Buffer.concat([bytes.subarray(0, at), Buffer.from(random.bytes(1 + random.below(8))), bytes.subarray(at + 1)]),
      () => Buffer.concat([bytes.subarray(0, at), bytes.subarray(end)]),
      () => Buffer.concat([bytes.subarray(0, end), chunk, bytes.subarray(end)]),
      () => Buffer.concat([chunk, bytes.subarray(0, at), bytes.subarray(end)]),
      () => bytes.subarray(0, Math.max(1, at)),
    ];
    bytes = kinds[random.below(kinds.length)]?.() ?? bytes;
    if (bytes.length === 0) return bytes;
  }
  return bytes;
}

function* splitRandomly(bytes: Buffer, random: Random): Generator<Buffer> {
  for (let at = 0; at < bytes.length;) {
    const end = at + 1 + random.below(20_000);
    yield bytes.subarray(at, end);
    at = end;
  }
}

test('corrupt input only fails the affected connection or call', async () => {
  const { up, down } = await captureTraffic();
  const random = new SeededRandom(7);
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  serve(server);
  let closedCount = 0;
  for (let run = 0; run < RUNS; run++) {
    const link = new TestLink();
    server.addConnection({ link, remote: { address: 'x', certificate: cluster.certificateOf('b') } });
    for (const chunk of splitRandomly(corrupt(up, random), random)) link.listener?.data(chunk);
    if (link.hasEnded || link.isDestroyed) closedCount++;
    link.listener?.closed('the test is finished', false);
    if (run % 100 === 0) await waitForDelivery();
  }
  await waitForDelivery();
  expect(server.connectionCount).toBe(0);
  expect(closedCount).toBeGreaterThan(RUNS / 4);
  expect(cluster.failures).toEqual([]);
  expect(new Set(cluster.rejections.map(({ code }) => code))).toContain('protocol-violation');

  for (let run = 0; run < RUNS; run++) {
    const link = new TestLink();
    const peerLink: PeerLink = { link, remote: { address: 'a', certificate: cluster.certificateOf('a') } };
    const client = cluster.node('b', { network: { dial: async () => peerLink } });
    const using = use(client).catch((error) => error);
    for (let tick = 0; link.listener === undefined && tick < 50; tick++) await undefined;
    for (const chunk of splitRandomly(corrupt(down, random), random)) link.listener?.data(chunk);
    link.listener?.closed('the test is finished', false);
    client.close('the test is finished');
    const result = await using;
    expect(result === undefined || result instanceof RucheError).toBe(true);
  }
  expect(cluster.failures).toEqual([]);
});

test('buffers at most one frame for a connection that never completes it', () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  const before = process.memoryUsage().arrayBuffers;
  const header = Buffer.alloc(HEADER_BYTES);
  for (let connection = 0; connection < 1_000; connection++) {
    const link = new TestLink();
    server.addConnection({ link, remote: { address: 'x' } });
    // Before the hello, frames are limited to the maximum hello size.
    header.writeUInt32BE(MAX_BODY_BYTES);
    link.listener?.data(header);
    expect(link.hasEnded).toBe(true);
    const stalled = new TestLink();
    server.addConnection({ link: stalled, remote: { address: 'x' } });
    header.writeUInt32BE(200);
    stalled.listener?.data(header);
  }
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(4 * 1024 * 1024);
});
