import { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { ConnectionLimiter, HANDSHAKE_TIMEOUT_MS, HandshakeQueue, keyOf } from './connection-limiter.ts';

/** The duration of an event loop iteration that starts four handshakes, in milliseconds. */
const TICK_MS = 4;

/** One fifth of a manager's limits, for one fifth of 5,000 agents. */
const limits = { maxUnauthenticated: 800, maxPerSource: 200 };

/**
 * Simulates agents that all reconnect at once and retry with realistic backoff. Returns the time until all are
 * connected, in milliseconds.
 */
async function reconnectAll(agents: number, addressOf: (agent: number) => string): Promise<number> {
  const clock = new ManualClock();
  const random = new SeededRandom(1);
  const limiter = new ConnectionLimiter({ clock, limits, onRejected: () => undefined });
  const handshakes = new HandshakeQueue();
  let port = 0;
  let connected = 0;
  const connect = (address: string, maxDelayMs: number): void => {
    const addresses = { remoteAddress: { value: address }, remotePort: { value: ++port } };
    const socket: Socket = Object.defineProperties(new Socket(), addresses);
    const key = keyOf(socket);
    let isConnected = false;
    socket.once('close', () => {
      if (!isConnected)
        clock.after(random.below(maxDelayMs), () => connect(address, Math.min(8_000, 2 * maxDelayMs + 100)));
    });
    limiter.add(socket);
    limiter.markWaiting(key);
    handshakes.enqueue(address, () => {
      if (socket.destroyed) return false;
      limiter.markHandshakeStarted(key);
      limiter.remove(key);
      isConnected = true;
      connected++;
      return true;
    });
  };
  for (let agent = 0; agent < agents; agent++) connect(addressOf(agent), 100);
  while (connected < agents) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(TICK_MS);
  }
  return clock.now();
}

test('admits a mass reconnect that exceeds the limit as fast as handshakes can run', async () => {
  expect(await reconnectAll(1_000, (agent) => `10.0.${agent >> 8}.${agent & 255}`)).toBeLessThan(1_100);
});

test('admits agents behind one address without evicting those at the front of the queue', async () => {
  expect(await reconnectAll(1_000, () => '192.0.2.1')).toBeLessThan(10_000);
});

const nextTick = () => new Promise((resolve) => setImmediate(resolve));

test('gives a connection that reuses the port of a closing one its own timeout', async () => {
  const clock = new ManualClock();
  const limiter = new ConnectionLimiter({ clock, onRejected: () => undefined });
  const connect = (): Socket => {
    const addresses = { remoteAddress: { value: '192.0.2.1' }, remotePort: { value: 40_000 } };
    const socket: Socket = Object.defineProperties(new Socket(), addresses);
    limiter.add(socket);
    return socket;
  };
  const old = connect();
  clock.advance(HANDSHAKE_TIMEOUT_MS / 2);
  const current = connect();
  old.destroy();
  await nextTick();
  clock.advance(HANDSHAKE_TIMEOUT_MS - 1);
  expect(current.destroyed).toBe(false);
  clock.advance(1);
  expect(current.destroyed).toBe(true);
});

test('starts handshakes in batches, round-robin by address', async () => {
  const handshakes = new HandshakeQueue();
  const started: string[] = [];
  const wait = (address: string, name: string) => handshakes.enqueue(address, () => started.push(name) > 0);
  for (let at = 0; at < 6; at++) wait('a', `a${at}`);
  wait('b', 'b');
  expect(started).toEqual([]);
  await nextTick();
  expect(started).toEqual(['a0', 'b', 'a1', 'a2']);
  await nextTick();
  expect(started.slice(4)).toEqual(['a3', 'a4', 'a5']);
});

test('does not count disconnected clients toward the batch', async () => {
  const handshakes = new HandshakeQueue();
  const started: number[] = [];
  for (let at = 0; at < 40; at++) handshakes.enqueue('a', () => at >= 30 && started.push(at) > 0);
  await nextTick();
  expect(started).toEqual([30, 31, 32, 33]);
});
