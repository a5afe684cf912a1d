// @slow

import { expect, test } from 'vitest';
import { type LeaderJob, putIfUnchanged } from '../../src/control/index.ts';
import type { View } from '../../src/store/index.ts';
import { clusterPlan, generateScenario, withoutMixes } from './plan/index.ts';
import { runScenario } from './run.ts';
import { type JobEnvironment, simulatedCall } from './world/leader-jobs.ts';
import { defaultSeams, type Seams } from './world/seams.ts';

const LABEL = 'sim.location';

/** An example job that looks up the location of each node by its host name, and stores it in a node label. */
function locationJob(locate: (hostname: string, signal: AbortSignal) => Promise<string>): LeaderJob<string, string> {
  return {
    name: 'locate',
    timeoutMs: 3_000,
    backoff: { initialMs: 200, maxMs: 1_000 },
    concurrency: 2,
    keys: (view) => [...view.list('node')].map(({ ID }) => ID),
    changedKeys: ({ changes }) => changes.filter(({ table }) => table === 'node').map(({ id }) => id),
    input: (view, id) => view.get('node', id)?.Description?.Hostname,
    dueAt: (view, id) => (view.get('node', id)?.Spec.Labels?.[LABEL] === undefined ? 0 : undefined),
    perform: locate,
    record(view, id, outcome) {
      const node = view.get('node', id);
      if (node === undefined || outcome.kind === 'failed') return undefined;
      const Labels = { ...node.Spec.Labels, [LABEL]: outcome.result };
      const { preconditions } = putIfUnchanged('node', node);
      const object = { ...node, Spec: { ...node.Spec, Labels } };
      return { preconditions, changes: [{ kind: 'put', table: 'node', object, newVersion: true }] };
    },
  };
}

async function run(seed: number) {
  let newestView: View | undefined;
  let isWarm = false;
  const createJob = (environment: JobEnvironment): LeaderJob => {
    const locate = (hostname: string) => {
      if (!isWarm) {
        isWarm = true;
        throw new Error('the first call always fails');
      }
      return `rack-${hostname}`;
    };
    const job = locationJob((hostname, signal) => simulatedCall(environment, signal, () => locate(hostname)));
    const keys = (view: View) => {
      newestView = view;
      return job.keys(view);
    };
    return { ...job, keys };
  };
  const seams: Seams = { ...defaultSeams, jobs: (jobs, environment) => [...jobs, createJob(environment)] };
  const scenario = generateScenario({ ...withoutMixes(clusterPlan(3)), faultPhaseMs: 20_000 }, seed);
  const result = await runScenario({ scenario, seams });
  return { ...result, nodes: [...(newestView?.list('node') ?? [])] };
}

test('completes a leader job despite failing I/O and faults, and replays the run exactly', async () => {
  const { failure, counts, digest, nodes } = await run(1);
  expect(failure).toBeUndefined();
  expect(counts.get('log leader job failed')).toBeGreaterThan(0);
  expect(nodes.length).toBeGreaterThanOrEqual(3);
  for (const { Spec, Description } of nodes) expect(Spec.Labels?.[LABEL]).toBe(`rack-${Description?.Hostname}`);
  expect((await run(1)).digest).toBe(digest);
});
