// @slow

import { expect, test } from 'vitest';
import { generateScenario, withoutMixes } from './plan/index.ts';
import { stackPlan } from './plan/named-plans.ts';
import type { Plan, ScenarioEvent } from './plan/plan.ts';
import type { ServiceParams, StackMember } from './plan/request.ts';
import { runScenario } from './run.ts';
import { deploymentWith } from './workload/data.ts';

/** No service is restarted by its policy, so only the operation can bring one back. */
const params: ServiceParams = {
  ...{ mode: 'replicated', image: 'steady:1', replicas: 1, order: 'stop-first', parallelism: 1, updateDelayMs: 0 },
  ...{ monitorMs: 1_000, failureAction: 'pause', condition: 'none', restartDelayMs: 1_000, maxAttempts: 0 },
  ...{ graceMs: 1_000, milliCpus: 0, secret: 'key0' },
};
const services: StackMember[] = [
  { key: 'db', params },
  { key: 'migrate', params: { ...params, mode: 'replicated-job', image: 'short:1' }, after: 'db' },
  { key: 'seed', params: { ...params, image: 'short:1' } },
  { key: 'web', params, after: 'migrate' },
];
/** The tasks stay away from the managers, so that the death of the leader is the only fault. */
const onWorker = (member: StackMember) => ({ ...member, isOnWorkers: true });
const shop: ScenarioEvent[] = [
  { atMs: 500, stack: { kind: 'deploy', stack: 'shop', services: services.map(onWorker) } },
];
const bank: ScenarioEvent[] = [
  { atMs: 500, stack: deploymentWith({ hasSnapshots: true, isOnWorkers: true }) },
  { atMs: 30_000, data: { kind: 'snapshot', host: '', slot: 1 } },
];

/** Runs a command again and again, and the leader dies one step later each time. Returns the counts of each run. */
async function sweep(setUp: readonly ScenarioEvent[], command: string, atMs = 45_000) {
  const runs: Array<ReadonlyMap<string, number>> = [];
  for (let step = 1; runs.at(-1)?.has('branch leader died at a step') !== false; step++) {
    const plan: Plan = {
      ...withoutMixes(stackPlan),
      cluster: { ...stackPlan.cluster, managers: 3, workers: 1 },
      faultPhaseMs: atMs + 10_000,
      workload: { everyMs: 1_000_000, services: 0 },
      faults: [],
      events: [...setUp, { atMs, command: `${command} --leader-dies-at ${step}` }],
    };
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1) });
    expect(failure, `step ${step}`).toBeUndefined();
    runs.push(counts);
  }
  expect(runs.length).toBeGreaterThan(3);
  return runs;
}

test.each([
  ['restart shop_web shop_seed shop_db', shop, 'branch restart succeeded'],
  ['secret rotate shop_key new', shop, 'branch rotation succeeded'],
  ['secret rotate shop_key wrong', shop, 'branch rotation rolled-back'],
  ['restore bank', bank, 'branch restore succeeded'],
  ['stack rm bank --volumes', bank, 'branch stack forgotten'],
])(
  '"ruche %s" ends the same way at whichever step the leader dies',
  { timeout: 600_000 },
  async (command, setUp, branch) => {
    const runs = await sweep(setUp, command);
    expect(runs.map((counts) => counts.get(branch))).toEqual(runs.map(() => 1));
  },
);

test('a removed stack returns at whichever step the leader dies', { timeout: 600_000 }, async () => {
  const setUp = [...bank, { atMs: 35_000, command: 'stack rm bank --volumes' }];
  // The first step only puts the history back. Until the second, which is the submission, the user has to try again.
  const [_unsubmitted, ...runs] = await sweep(setUp, 'restore bank --from-trash', 50_000);
  // The first deployment, the removal that returns with the history, and the rollback have succeeded.
  expect(runs.map((counts) => counts.get('branch deployment succeeded'))).toEqual(runs.map(() => 3));
});
