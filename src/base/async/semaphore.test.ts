import { expect, test } from 'vitest';
import { Semaphore } from './semaphore.ts';

test('limits concurrency, starts waiters in order, and drops a waiter whose signal aborts', async () => {
  const slots = new Semaphore(2);
  const never = new AbortController().signal;
  const releases = Array.from({ length: 4 }, () => Promise.withResolvers<void>());
  const started: number[] = [];
  const stop = new AbortController();
  const run = (at: number, signal = never) =>
    slots.run(async () => {
      started.push(at);
      await releases[at]?.promise;
    }, signal);
  const all = [run(0), run(1), run(2, stop.signal), run(3)];
  await Promise.resolve();
  await Promise.resolve();
  expect(started).toEqual([0, 1]);
  stop.abort(new Error('gave up'));
  await expect(all[2]).rejects.toThrow('gave up');
  releases[0]?.resolve();
  await all[0];
  for (const release of releases) release.resolve();
  await Promise.all([all[1], all[3]]);
  expect(started).toEqual([0, 1, 3]);
  await expect(slots.run(async () => 'late', stop.signal)).rejects.toThrow('gave up');
  expect(await slots.run(async () => 'free')).toBe('free');
});
