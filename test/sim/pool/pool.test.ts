import { expect, test } from 'vitest';
import { defaultPlan } from '../plan/index.ts';
import type { Job, JobResult } from './job.ts';
import { runJobs } from './pool.ts';

const plan = { ...defaultPlan, faultPhaseMs: 2_000 };

async function collectResults(jobs: readonly Job[], signal: AbortSignal, threads = 2): Promise<readonly JobResult[]> {
  const results: JobResult[] = [];
  for await (const result of runJobs(jobs, { plan, threads, signal })) results.push(result);
  return results;
}

test('yields the same results in job order for any number of threads', async () => {
  const jobs: readonly Job[] = [
    { kind: 'seed', seed: 3 },
    { kind: 'bug', name: 'missing-status-message', from: 1 },
    { kind: 'seed', seed: 1 },
  ];
  const { signal } = new AbortController();
  const summarize = (results: readonly JobResult[]) =>
    results.map((result) => (result.kind === 'seed' ? result.result.digest : result.search.found?.failure));
  const withTwoThreads = summarize(await collectResults(jobs, signal));
  expect(withTwoThreads[1]).toMatchObject({ invariant: 'states-are-monotonic' });
  expect(summarize(await collectResults(jobs, signal, 1))).toEqual(withTwoThreads);
});

test('yields nothing when the signal is aborted', async () => {
  expect(await collectResults([{ kind: 'seed', seed: 1 }], AbortSignal.abort())).toEqual([]);
});

test('names a seed that does not finish in time', async () => {
  const options = { plan: defaultPlan, threads: 1, signal: new AbortController().signal, jobTimeoutMs: 1 };
  await expect(runJobs([{ kind: 'seed', seed: 7 }], options).next()).rejects.toThrow('seed 7 did not finish within');
});
