import { describe, expect, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { withTimeout, withTimeoutSignal } from './timeout.ts';

const options = { timeoutMs: 100, what: 'the call' };

function waitForAbort(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
}

describe.each([withTimeout, withTimeoutSignal])('%o', (run) => {
  test('returns the result and cancels the timer', async () => {
    const clock = new ManualClock();
    expect(await run(clock, options, async () => 7)).toBe(7);
    await vi.waitFor(() => expect(clock.nextTimer()).toBeUndefined());
  });

  test('rejects with the default or a custom error at the timeout', async () => {
    const clock = new ManualClock();
    const plain = run(clock, options, waitForAbort);
    const custom = run(clock, { ...options, what: () => new Error('too slow') }, waitForAbort);
    clock.advance(100);
    await expect(plain).rejects.toMatchObject({ code: 'deadline-exceeded' });
    await expect(custom).rejects.toThrow('too slow');
  });

  test('forwards an abort, and does not start work that is already canceled', async () => {
    const clock = new ManualClock();
    const controller = new AbortController();
    const { signal } = controller;
    const running = run(clock, { ...options, signal }, waitForAbort);
    controller.abort(new Error('stop'));
    await expect(running).rejects.toThrow('stop');
    const work = vi.fn(waitForAbort);
    const abortError = () => new Error('cancelled');
    await expect(run(clock, { ...options, signal, abortError }, work)).rejects.toThrow('cancelled');
    expect(work).not.toHaveBeenCalled();
    expect(clock.nextTimer()).toBeUndefined();
  });
});

test('only withTimeoutSignal waits for work that ignores its signal', async () => {
  const clock = new ManualClock();
  const work = Promise.withResolvers<string>();
  const abandoned = withTimeout(clock, options, () => work.promise);
  const awaited = withTimeoutSignal(clock, options, () => work.promise);
  clock.advance(100);
  await expect(abandoned).rejects.toMatchObject({ code: 'deadline-exceeded' });
  work.resolve('late');
  expect(await awaited).toBe('late');
});
