import { expect, test } from 'vitest';
import { defaultPlan } from '../plan/index.ts';
import type { Job, Played } from './job.ts';
import { playAll } from './pool.ts';

const plan = { ...defaultPlan, turmoilMs: 2_000 };

async function all(jobs: readonly Job[], signal: AbortSignal, threads = 2): Promise<readonly Played[]> {
  const played: Played[] = [];
  for await (const one of playAll(jobs, { plan, threads, signal })) played.push(one);
  return played;
}

test('results come in the order of the jobs, the same on any number of threads', async () => {
  const jobs: readonly Job[] = [
    { kind: 'seed', seed: 3 },
    { kind: 'bug', name: 'silent-states', from: 1 },
    { kind: 'seed', seed: 1 },
  ];
  const { signal } = new AbortController();
  const told = (played: readonly Played[]) =>
    played.map((one) => (one.kind === 'seed' ? one.result.digest : one.search.found?.failure));
  const onTwo = told(await all(jobs, signal));
  expect(onTwo[1]).toMatchObject({ invariant: 'states-go-forward' });
  expect(told(await all(jobs, signal, 1))).toEqual(onTwo);
});

test('a signal ends the list', async () => {
  expect(await all([{ kind: 'seed', seed: 1 }], AbortSignal.abort())).toEqual([]);
});
