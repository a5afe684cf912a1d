import { setTimeout as sleep } from 'node:timers/promises';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { afterEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { type Link, type LinkListener, type PeerLink, rpcError } from '../../../rpc/index.ts';
import { ACK_INTERVAL_BYTES, ConnectionRelay, type FromRelay, type ToRelay } from './connection-relay.ts';
import { relayChannel } from './relay-channel.ts';
import { acceptRelayedConnections, FairInbox, MESSAGES_PER_TICK } from './relayed-link.ts';

let port: MessagePort | undefined;
afterEach(() => port?.close());

/** A connection on the relay's side that records the calls it receives. */
class StubLink implements Link {
  readonly calls: string[] = [];
  waitingBytes = 0;
  listener: LinkListener | undefined;

  write(bytes: Uint8Array): void {
    this.calls.push(`write ${bytes.length}`);
  }
  end(): void {
    this.calls.push('end');
  }
  destroy(): void {
    this.calls.push('destroy');
  }
  setPaused(isPaused: boolean): void {
    this.calls.push(isPaused ? 'pause' : 'resume');
  }
  listen(listener: LinkListener): void {
    this.listener = listener;
  }
}

function setUp() {
  const channel = new MessageChannel();
  port = channel.port1;
  const clock = new ManualClock();
  const relay = new ConnectionRelay(relayChannel<FromRelay, ToRelay>(channel.port1), clock);
  const accepted: (PeerLink & { readonly onAuthenticated: () => void })[] = [];
  const rejected: string[] = [];
  const closeAll = acceptRelayedConnections(relayChannel<ToRelay, FromRelay>(channel.port2), {
    handleConnection: (peerLink, onAuthenticated) => accepted.push({ ...peerLink, onAuthenticated }),
    recordRejection: (address, { code }) => rejected.push(`${address} ${code}`),
  });
  return { relay, clock, accepted, rejected, closeAll };
}

const remote = { address: '192.0.2.7', problem: rpcError('certificate-rejected', { problem: 'it has expired' }) };

test('closes the connections of a terminated thread, and ignores those that were still in flight', async () => {
  const { relay, accepted, closeAll } = setUp();
  relay.handleConnection({ link: new StubLink(), remote }, () => undefined);
  await expect.poll(() => accepted).toHaveLength(1);
  const reasons: string[] = [];
  accepted[0]?.link.listen({ data: () => undefined, closed: (reason) => reasons.push(reason) });
  relay.handleConnection({ link: new StubLink(), remote }, () => undefined);
  closeAll('terminated');
  await sleep(50);
  expect(reasons).toEqual(['terminated']);
  expect(accepted).toHaveLength(1);
});

test("relays a connection's peer, its bytes in order, and its close to the other thread", async () => {
  const { relay, accepted, rejected } = setUp();
  const local = new StubLink();
  let isAuthenticated = false;
  relay.handleConnection({ link: local, remote }, () => {
    isAuthenticated = true;
  });
  local.listener?.data(Buffer.from('early'));
  relay.recordRejection('192.0.2.8', rpcError('handshake-failed', { problem: 'none' }));
  await expect.poll(() => rejected).toEqual(['192.0.2.8 handshake-failed']);
  const [{ link, remote: peer, onAuthenticated }] = accepted as [(typeof accepted)[0]];
  expect([peer.address, peer.problem?.code, peer.problem?.message]).toEqual([
    remote.address,
    remote.problem.code,
    remote.problem.message,
  ]);
  const received: string[] = [];
  link.listen({
    data: (chunk) => received.push(chunk.toString()),
    closed: (reason, isHostAlive) => received.push(`closed: ${reason}, host alive: ${isHostAlive}`),
  });
  onAuthenticated();
  // A view into a larger buffer, like most chunks.
  local.listener?.data(Buffer.from('__late').subarray(2));
  link.write(new Uint8Array(3));
  link.end();
  await expect.poll(() => local.calls).toEqual(['write 3', 'end']);
  expect(isAuthenticated).toBe(true);
  local.listener?.closed('gone', true);
  await expect.poll(() => received).toEqual(['early', 'late', 'closed: gone, host alive: true']);
});

test('pauses reading from the network while the other thread does not consume the data', async () => {
  const { relay, accepted } = setUp();
  const local = new StubLink();
  relay.handleConnection({ link: local, remote }, () => undefined);
  for (let chunks = 0; chunks < 4; chunks++) local.listener?.data(Buffer.alloc(ACK_INTERVAL_BYTES));
  expect(local.calls).toEqual(['pause']);
  await expect.poll(() => accepted.length).toBe(1);
  await sleep(20);
  expect(local.calls).toEqual(['pause']);
  let delivered = 0;
  accepted[0]?.link.listen({
    data: (chunk) => {
      delivered += chunk.length;
    },
    closed: () => undefined,
  });
  await expect.poll(() => local.calls.at(-1)).toBe('resume');
  expect(delivered).toBe(4 * ACK_INTERVAL_BYTES);
});

test('reports unsent and sent bytes to the other thread', async () => {
  const { relay, clock, accepted } = setUp();
  const local = new StubLink();
  relay.handleConnection({ link: local, remote }, () => undefined);
  await expect.poll(() => accepted.length).toBe(1);
  const [{ link }] = accepted as [(typeof accepted)[0]];
  local.waitingBytes = ACK_INTERVAL_BYTES;
  link.write(new Uint8Array(2 * ACK_INTERVAL_BYTES));
  expect(link.waitingBytes).toBe(2 * ACK_INTERVAL_BYTES);
  await expect.poll(() => link.waitingBytes).toBe(ACK_INTERVAL_BYTES);
  local.waitingBytes = 0;
  clock.advance(1_000);
  await expect.poll(() => link.waitingBytes).toBe(0);
});

const nextTick = () => new Promise((resolve) => setImmediate(resolve));

test('delivers a burst of messages in order over several event loop iterations', async () => {
  const delivered: number[] = [];
  const inbox = new FairInbox<number>((message) => delivered.push(message));
  const all = Array.from({ length: 3 * MESSAGES_PER_TICK }, (_, index) => index);
  for (const message of all) inbox.put(message);
  expect(delivered).toEqual(all.slice(0, MESSAGES_PER_TICK));
  await nextTick();
  expect(delivered).toEqual(all.slice(0, 2 * MESSAGES_PER_TICK));
  inbox.put(all.length);
  await nextTick();
  expect(delivered).toEqual(all);
  await nextTick();
  expect(delivered).toEqual([...all, all.length]);
});

test('keeps the delay bounded when more messages arrive in each iteration than the usual limit', async () => {
  let iteration = 0;
  let longestDelay = 0;
  const inbox = new FairInbox<number>((arrivedIn) => {
    longestDelay = Math.max(longestDelay, iteration - arrivedIn);
  });
  for (; iteration < 100; iteration++) {
    for (let count = 0; count < 10 * MESSAGES_PER_TICK; count++) inbox.put(iteration);
    await nextTick();
  }
  expect(longestDelay).toBeLessThanOrEqual(4);
});
