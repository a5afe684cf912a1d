import { expect, test } from 'vitest';
import { SharedRuns } from './shared-runs.ts';

const named = (name: string) => async () => ({ name });

test('a run serves the earlier requests with its key, but none that arrives while it is in progress', async () => {
  const runs = new SharedRuns<{ name: string }>();
  using first = runs.request('shop');
  using waiting = runs.request('shop');
  using other = runs.request('blog');
  const running = first.run(named('first'));
  using late = runs.request('shop');
  await running;
  expect(await waiting.run(named('waiting'))).toEqual({ name: 'first' });
  expect(await other.run(named('other'))).toEqual({ name: 'other' });
  expect(await late.run(named('late'))).toEqual({ name: 'late' });
});

test('after a failed run, the next request does the work itself', async () => {
  const runs = new SharedRuns<{ name: string }>();
  using first = runs.request('shop');
  using waiting = runs.request('shop');
  await expect(first.run(() => Promise.reject(new Error('canceled')))).rejects.toThrow('canceled');
  expect(await waiting.run(named('waiting'))).toEqual({ name: 'waiting' });
});
