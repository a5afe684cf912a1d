import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { EngineConnection } from './connection.ts';
import { defaultLivenessOptions, withLivenessCheck } from './liveness.ts';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

/**
 * Returns an engine that responds to `afterPings` pings and then hangs. It records the time of each ping in seconds.
 */
function engineThatHangs(afterPings: number) {
  const startedAt = Date.now();
  const pingTimes: number[] = [];
  const ping = async (timeoutMs: number): Promise<void> => {
    pingTimes.push((Date.now() - startedAt) / 1000);
    if (pingTimes.length <= afterPings) return;
    await new Promise((_, reject) => setTimeout(() => reject(new Error('ping timed out')), timeoutMs));
  };
  // withLivenessCheck uses no other members of the connection.
  const connection = { address: 'unix:///engine.sock', ping } as unknown as EngineConnection;
  return { connection, pingTimes };
}

const waitForAbort = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

test('detects an engine that is hung from the start after ten seconds', async () => {
  const { connection, pingTimes } = engineThatHangs(0);
  const waiting = withLivenessCheck(connection, defaultLivenessOptions, new AbortController().signal, waitForAbort);
  const rejection = expect(waiting).rejects.toMatchObject({ code: 'engine-unreachable' });
  await vi.advanceTimersByTimeAsync(10_000);
  await rejection;
  expect(pingTimes).toEqual([2]);
});

test('backs off the pings during a long operation and detects a later hang', async () => {
  const { connection, pingTimes } = engineThatHangs(6);
  const waiting = withLivenessCheck(connection, defaultLivenessOptions, new AbortController().signal, waitForAbort);
  const rejection = expect(waiting).rejects.toMatchObject({ code: 'engine-unreachable' });
  await vi.advanceTimersByTimeAsync(200_000);
  await rejection;
  expect(pingTimes).toEqual([2, 6, 14, 30, 60, 90, 120]);
});

test('stops pinging once the work has finished', async () => {
  const { connection, pingTimes } = engineThatHangs(0);
  const work = async () => 'answer';
  expect(await withLivenessCheck(connection, defaultLivenessOptions, new AbortController().signal, work)).toBe(
    'answer',
  );
  await vi.advanceTimersByTimeAsync(60_000);
  expect(pingTimes).toEqual([]);
});
