import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { EngineConnection } from './connection.ts';
import { defaultProbing, whileAlive } from './liveness.ts';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

/** An engine that says that it lives so many times, then nothing any more; notes when it was asked, s. */
function engineThatHangs(afterPings: number) {
  const begunAt = Date.now();
  const askedAt: number[] = [];
  const ping = async (timeoutMs: number): Promise<void> => {
    askedAt.push((Date.now() - begunAt) / 1000);
    if (askedAt.length <= afterPings) return;
    await new Promise((_, reject) => setTimeout(() => reject(new Error('no answer')), timeoutMs));
  };
  // whileAlive asks nothing else of a connection.
  const connection = { address: 'unix:///engine.sock', ping } as unknown as EngineConnection;
  return { connection, askedAt };
}

const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));

test('an engine that hangs from the first is found out after ten seconds', async () => {
  const { connection, askedAt } = engineThatHangs(0);
  const waiting = whileAlive(connection, defaultProbing, new AbortController().signal, untilAborted);
  const told = expect(waiting).rejects.toMatchObject({ code: 'engine-unreachable' });
  await vi.advanceTimersByTimeAsync(10_000);
  await told;
  expect(askedAt).toEqual([2]);
});

test('one that works long is asked ever more rarely, and found out when it hangs later', async () => {
  const { connection, askedAt } = engineThatHangs(6);
  const waiting = whileAlive(connection, defaultProbing, new AbortController().signal, untilAborted);
  const told = expect(waiting).rejects.toMatchObject({ code: 'engine-unreachable' });
  await vi.advanceTimersByTimeAsync(200_000);
  await told;
  expect(askedAt).toEqual([2, 6, 14, 30, 60, 90, 120]);
});

test('nobody is asked any more once the answer is there', async () => {
  const { connection, askedAt } = engineThatHangs(0);
  const work = async () => 'answer';
  expect(await whileAlive(connection, defaultProbing, new AbortController().signal, work)).toBe('answer');
  await vi.advanceTimersByTimeAsync(60_000);
  expect(askedAt).toEqual([]);
});
