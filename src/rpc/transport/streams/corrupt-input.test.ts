import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, arrived, bytesOf, echo, talk } from '../../../../test/support/rpc/sample-methods.ts';
import { TestLink } from '../../../../test/support/rpc/test-link.ts';
import { type Random, RucheError } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';
import { HEAD_BYTES, MAX_BODY_BYTES } from '../framing/frames.ts';
import type { Link } from '../link.ts';
import type { Arrival, Network } from '../peers/network.ts';
import type { Peers } from '../peers/peers.ts';

/** Connections that are damaged, for each side. About 0.2 ms each. */
const RUNS = 800;

/** What both sides of a busy connection said, as it went over the wire. */
async function captured(): Promise<{ readonly up: readonly Buffer[]; readonly down: readonly Buffer[] }> {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const said: { up: Buffer[]; down: Buffer[] } = { up: [], down: [] };
  const network = cluster.network.of('b', cluster.certificateOf('b'));
  const listening: Network = {
    dial: async (address, signal) => {
      const { link, remote } = await network.dial(address, signal);
      const recorded: Link = {
        get waitingBytes() {
          return link.waitingBytes;
        },
        write: (bytes) => {
          said.up.push(Buffer.from(bytes));
          link.write(bytes);
        },
        end: () => link.end(),
        destroy: () => link.destroy(),
        listen: ({ data, closed }) =>
          link.listen({
            closed,
            data: (piece) => {
              said.down.push(Buffer.from(piece));
              data(piece);
            },
          }),
      };
      return { link: recorded, remote };
    },
  };
  serve(cluster.node('a'));
  await use(cluster.node('b', { network: listening }));
  return said;
}

function serve(peers: Peers): void {
  peers.answer(echo, (request) => {
    if (request.length === 1) throw embeddedError('container-unknown', { name: 'web' });
    return request;
  });
  peers.accept(talk, async (stream) => {
    for await (const message of stream) await stream.send(message);
    stream.end();
  });
}

async function use(peers: Peers): Promise<void> {
  const calls = [1, 10, 1_000].map((size) => peers.call(a, echo, new Uint8Array(size)).catch(() => undefined));
  const stream = await peers.open(a, talk, bytesOf('x'));
  await stream.send(new Uint8Array(40_000));
  stream.end();
  for await (const _ of stream);
  await Promise.all(calls);
}

/** The same bytes with a few wrong, lost, doubled or in another place. */
function damaged(pieces: readonly Buffer[], random: Random): Buffer {
  let bytes = Buffer.concat(pieces);
  for (let hits = 1 + random.below(4); hits > 0; hits--) {
    const at = random.below(bytes.length);
    const end = Math.min(bytes.length, at + random.below(64));
    const piece = bytes.subarray(at, end);
    const kinds = [
      () =>
        Buffer.concat([bytes.subarray(0, at), Buffer.from(random.bytes(1 + random.below(8))), bytes.subarray(at + 1)]),
      () => Buffer.concat([bytes.subarray(0, at), bytes.subarray(end)]),
      () => Buffer.concat([bytes.subarray(0, end), piece, bytes.subarray(end)]),
      () => Buffer.concat([piece, bytes.subarray(0, at), bytes.subarray(end)]),
      () => bytes.subarray(0, Math.max(1, at)),
    ];
    bytes = kinds[random.below(kinds.length)]?.() ?? bytes;
    if (bytes.length === 0) return bytes;
  }
  return bytes;
}

function* torn(bytes: Buffer, random: Random): Generator<Buffer> {
  for (let at = 0; at < bytes.length; ) {
    const end = at + 1 + random.below(20_000);
    yield bytes.subarray(at, end);
    at = end;
  }
}

test('damaged bytes end a connection or a call, and never anything else', async () => {
  const { up, down } = await captured();
  const random = new SeededRandom(7);
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  serve(server);
  let cut = 0;
  for (let run = 0; run < RUNS; run++) {
    const link = new TestLink();
    server.arrive({ link, remote: { address: 'x', certificate: cluster.certificateOf('b') } });
    for (const piece of torn(damaged(up, random), random)) link.listener?.data(piece);
    if (link.hasEnded || link.isDestroyed) cut++;
    link.listener?.closed('the test has seen enough');
    if (run % 100 === 0) await arrived();
  }
  await arrived();
  expect(server.connectionCount).toBe(0);
  expect(cut).toBeGreaterThan(RUNS / 4);
  expect(cluster.failures).toEqual([]);
  expect(new Set(cluster.refusals.map(({ code }) => code))).toContain('frame-refused');

  for (let run = 0; run < RUNS; run++) {
    const link = new TestLink();
    const arrival: Arrival = { link, remote: { address: 'a', certificate: cluster.certificateOf('a') } };
    const client = cluster.node('b', { network: { dial: async () => arrival } });
    const using = use(client).catch((error) => error);
    for (let turn = 0; link.listener === undefined && turn < 50; turn++) await undefined;
    for (const piece of torn(damaged(down, random), random)) link.listener?.data(piece);
    link.listener?.closed('the test has seen enough');
    client.close('the test has seen enough');
    const result = await using;
    expect(result === undefined || result instanceof RucheError).toBe(true);
  }
  expect(cluster.failures).toEqual([]);
});

test('a connection holds no more than one frame for bytes that never come to an end', () => {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const server = cluster.node('a');
  const before = process.memoryUsage().arrayBuffers;
  const head = Buffer.alloc(HEAD_BYTES);
  for (let connection = 0; connection < 1_000; connection++) {
    const link = new TestLink();
    server.arrive({ link, remote: { address: 'x' } });
    // Before it has greeted, a frame of a later version's greeting at most.
    head.writeUInt32BE(MAX_BODY_BYTES);
    link.listener?.data(head);
    expect(link.hasEnded).toBe(true);
    const patient = new TestLink();
    server.arrive({ link: patient, remote: { address: 'x' } });
    head.writeUInt32BE(200);
    patient.listener?.data(head);
  }
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(4 * 1024 * 1024);
});
