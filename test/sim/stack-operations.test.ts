// @slow

import { expect, test } from 'vitest';
import { generateScenario, withoutMixes } from './plan/index.ts';
import { stackPlan } from './plan/named-plans.ts';
import type { Plan, ScenarioEvent } from './plan/plan.ts';
import type { ServiceParams, StackMember } from './plan/request.ts';
import { runScenario } from './run.ts';
import { LEDGER } from './workload/data.ts';

/** No service is restarted by its policy, so only the operation can bring one back. */
const params: ServiceParams = {
  ...{ mode: 'replicated', image: 'steady:1', replicas: 1, order: 'stop-first', parallelism: 1, updateDelayMs: 0 },
  ...{ monitorMs: 1_000, failureAction: 'pause', condition: 'none', restartDelayMs: 1_000, maxAttempts: 0 },
  ...{ graceMs: 1_000, milliCpus: 0, secret: 'key0' },
};
const job: ServiceParams = { ...params, mode: 'replicated-job', image: 'short:1' };
const services: StackMember[] = [
  { key: 'db', params },
  { key: 'migrate', params: job, after: 'db' },
  { key: 'seed', params: { ...params, image: 'short:1' } },
  { key: 'web', params, after: 'migrate' },
];
/** The tasks stay away from the managers, so that the death of the leader is the only fault. */
const onWorker = (member: StackMember) => ({ ...member, isOnWorkers: true });
const shop: ScenarioEvent[] = [
  { atMs: 500, stack: { kind: 'deploy', stack: 'shop', services: services.map(onWorker) } },
];
const withVolume = (key: string, number: number): StackMember =>
  onWorker({ key, params: { ...params, volume: 'require' }, volume: `${LEDGER}${number}` });
const bank: ScenarioEvent[] = [
  { atMs: 500, stack: { kind: 'deploy', stack: 'bank', services: [{ ...withVolume('db', 1), hasSnapshots: true }] } },
  { atMs: 30_000, data: { kind: 'snapshot', host: '', slot: 1 } },
];
/** A new volume joins the stack's other data, so a move takes the database away from it. */
const splitBank: ScenarioEvent[] = [
  { atMs: 500, stack: { kind: 'deploy', stack: 'bank', services: [withVolume('db', 1)] } },
  // The first data action only sets the repository.
  { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
  { atMs: 8_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
  { atMs: 20_000, stack: { kind: 'deploy', stack: 'bank', services: [withVolume('db', 1), withVolume('files', 2)] } },
  { atMs: 30_000, data: { kind: 'move', host: 'worker2', slot: 1 } },
];
const running = (counts: ReadonlyMap<string, number>) =>
  [...counts.keys()].flatMap((key) => /^running (.*)/.exec(key)?.[1] ?? []).sort();

/** Runs a command again and again, and the leader dies one step later each time. Returns the counts of each run. */
async function sweep(setUp: readonly ScenarioEvent[], command: string, { atMs = 45_000, workers = 1 } = {}) {
  const runs: Array<ReadonlyMap<string, number>> = [];
  for (let step = 1; runs.at(-1)?.has('branch leader died at a step') !== false; step++) {
    const plan: Plan = {
      ...withoutMixes(stackPlan),
      cluster: { ...stackPlan.cluster, managers: 3, workers },
      faultPhaseMs: atMs + 91_000,
      workload: { everyMs: 1_000_000, services: 0 },
      faults: [],
      events: [
        ...setUp,
        { atMs, command: `${command} --leader-dies-at ${step}` },
        { atMs: atMs + 90_000, command: 'ps' },
      ],
    };
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1) });
    expect(failure, `step ${step}`).toBeUndefined();
    runs.push(counts);
  }
  expect(runs.length).toBeGreaterThan(3);
  return runs;
}

const servers = ['shop_db', 'shop_web'];

test.each([
  ['restart shop_web shop_seed shop_db', shop, 'branch restart succeeded', servers],
  ['secret rotate shop_key new', shop, 'branch rotation succeeded', servers],
  ['secret rotate shop_key wrong', shop, 'branch rotation rolled-back', servers],
  ['restore bank', bank, 'branch restore succeeded', ['bank_db']],
  ['stack rm bank --volumes', bank, 'branch stack forgotten', []],
])(
  '"ruche %s" ends the same way at whichever step the leader dies',
  { timeout: 600_000 },
  async (command, setUp, branch, names) => {
    // A simulated call may hang, and the verdict of the first deployment then takes a minute longer.
    const runs = await sweep(setUp, command, setUp === shop ? { atMs: 110_000 } : {});
    expect(runs.map((counts) => counts.get(branch))).toEqual(runs.map(() => 1));
    expect(runs.map(running)).toEqual(runs.map(() => names));
  },
);

test('a removed stack returns at whichever step the leader dies', { timeout: 600_000 }, async () => {
  const setUp = [...bank, { atMs: 35_000, command: 'stack rm bank --volumes' }];
  // The first step only puts the history back. Until the second, which is the submission, the user has to try again.
  const [_unsubmitted, ...runs] = await sweep(setUp, 'restore bank --from-trash', { atMs: 50_000 });
  // The first deployment, the removal that returns with the history, and the rollback have succeeded.
  expect(runs.map((counts) => counts.get('branch deployment succeeded'))).toEqual(runs.map(() => 3));
  expect(runs.map(running)).toEqual(runs.map(() => ['bank_db']));
});

test('a release moves its data to one node first, at whichever step the leader dies', {
  timeout: 600_000,
}, async () => {
  for (const counts of await sweep(splitBank, 'deploy bank', { workers: 2 })) {
    const keys = ['move before a release', 'branch deployment succeeded', 'node with running tasks'];
    expect(keys.map((key) => counts.get(key))).toEqual([1, 3, 1]);
    expect(running(counts)).toEqual(['bank_db', 'bank_files']);
  }
});

const bankWithBackup: ScenarioEvent[] = [
  {
    atMs: 500,
    // The job does not even depend on the database.
    stack: { kind: 'deploy', stack: 'bank', services: [withVolume('db', 1), onWorker({ key: 'seed', params: job })] },
  },
  { atMs: 15_000, stack: { kind: 'enablePreviews', stack: 'bank', ttlSeconds: 3_600 } },
  // The first one sets the repository.
  ...[16_000, 20_000].map((atMs): ScenarioEvent => ({ atMs, data: { kind: 'backup', host: '', slot: 1 } })),
];

test.each(['files', 'dump'])(
  'a preview gets its %s before its job runs, at whichever step the leader dies',
  {
    timeout: 600_000,
  },
  async (kind) => {
    const runs = await sweep(bankWithBackup, `deploy --with-data ${kind}`);
    // The simulated command that loads a dump fails one time in three.
    const filled = runs.filter((counts) => !counts.has('branch operation from dump failed'));
    expect(filled.length).toBeGreaterThan(runs.length / 3);
    expect(runs.filter((counts) => counts.has('job of a preview without data'))).toEqual([]);
    for (const counts of runs) {
      const keys = ['job of a preview with data', 'branch deployment succeeded', 'branch deployment failed'];
      const expected = filled.includes(counts) ? [1, 2, undefined] : [undefined, 1, 1];
      expect(keys.map((key) => counts.get(key))).toEqual(expected);
      expect(running(counts)).toEqual(['bank--preview-a_db', 'bank_db']);
    }
  },
);
