import { expect, test } from 'vitest';
import { clusterPlan, generateScenario, namedPlans, type Plan, withoutMixes } from './plan/index.ts';
import { lifecyclePlan, stackPlan } from './plan/named-plans.ts';
import { runScenario } from './run.ts';
import { searchSeeds } from './seed-search.ts';
import { defaultSeams } from './world/seams.ts';

const shortPlan = (managers: number) => ({ ...withoutMixes(clusterPlan(managers)), faultPhaseMs: 20_000 });

test.each([
  [3, 1],
  [3, 2],
  [5, 3],
])('holds all invariants and converges with %i managers, seed %i', async (managers, seed) => {
  const { failure, settledMs, counts } = await runScenario({ scenario: generateScenario(shortPlan(managers), seed) });
  expect(failure).toBeUndefined();
  expect(settledMs).toBeDefined();
  expect(counts.get('branch read on a follower')).toBeGreaterThan(0);
  expect(counts.get('branch stores compared')).toBeGreaterThan(0);
});

/** Runs seeds of a plan until one has a counter that starts with each of the prefixes. All of them must hold the invariants. */
async function expectToReach(plan: Plan, ...prefixes: readonly string[]): Promise<void> {
  await searchSeeds(prefixes.join(', '), async (seed) => {
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
    expect(failure, `seed ${seed}`).toBeUndefined();
    return prefixes.every((prefix) => [...counts.keys()].some((counter) => counter.startsWith(prefix)));
  });
}

/** Scales the two large plans down to a tenth of their size. At full size they take 30 s of CPU time. */
function scaledDown(plan: Plan): Plan {
  const events = plan.events.map(({ request, ...event }) => {
    if (request?.kind !== 'create' || request.defaultSpec.replicas < 1_000)
      return { ...event, ...(request && { request }) };
    return {
      ...event,
      request: { ...request, defaultSpec: { ...request.defaultSpec, replicas: request.defaultSpec.replicas / 10 } },
    };
  });
  return { ...plan, events, cluster: { ...plan.cluster, ...(plan.cluster.workers === 2_000 && { workers: 200 }) } };
}

test.each([
  ['join-storm', 'branch node moved to another manager'],
  ['dead-manager', 'branch node down'],
  ['lost-quorum', 'branch new epoch'],
  ['restored-backup', 'branch new epoch'],
  ['removed-while-offline', 'branch removed node rejoined'],
  ['retained-tasks', 'branch job completed'],
  ['two-leaders', 'branch node lost its manager'],
  ['broken-node', 'branch stuck task moved'],
  ['lost-rack', 'log many nodes were lost at once; task eviction is paused'],
])('holds all invariants in the %s plan', async (name, expectedCounter) => {
  const plan = namedPlans.find((candidate) => candidate.name === name) ?? expect.unreachable('no such plan');
  await expectToReach(scaledDown(plan), expectedCounter);
});

test('restarts no task during joins, role changes, renewals, restarts and leaves', async () => {
  const plan = { ...lifecyclePlan, faultPhaseMs: 45_000, events: lifecyclePlan.events.slice(0, 2) };
  await expectToReach(plan, 'message stopping', 'log certificate renewed');
});

test('ends every deployment of a stack with one revision or a reason', async () => {
  await expectToReach({ ...stackPlan, faultPhaseMs: 60_000 }, 'branch deployment');
});

test('detects stale reads when the read barrier is disabled', async () => {
  const seams = { ...defaultSeams, readBarrier: () => Promise.resolve() };
  const violated = await searchSeeds('an invariant is violated', async (seed) => {
    const { failure } = await runScenario({ scenario: generateScenario(withoutMixes(clusterPlan(3)), seed), seams });
    return failure?.invariant;
  });
  expect(violated).toBe('reads-are-current');
});

test("reconnects only the leader's own agents when the leader is killed", async () => {
  const opened: (readonly [number, string])[] = [];
  const plan: Plan = {
    ...withoutMixes(clusterPlan(3)),
    cluster: { ...clusterPlan(3).cluster, workers: 6 },
    faultPhaseMs: 40_000,
    workload: { everyMs: 5_000, services: 3 },
    faults: [],
    events: [{ atMs: 20_000, fault: { kind: 'crash', node: 'leader', forMs: 5_000 } }],
  };
  const onLine = (line: string) => {
    const [, seconds, host] = /^(\S+) (\S+) info session opened/.exec(line) ?? [];
    if (seconds !== undefined && host !== undefined) opened.push([Number(seconds), host]);
  };
  const { failure } = await runScenario({ scenario: generateScenario(plan, 1), onLine });
  expect(failure).toBeUndefined();
  // Both the manager and the agent log each session. The leader's own agent logs on the same host as the leader.
  const [before, after] = [opened.filter(([at]) => at < 23), opened.filter(([at]) => at >= 23)];
  expect(before).toHaveLength(2 * 9);
  const sessionsOnLeader = before.filter(([, host]) => host === 'manager1').length - 1;
  expect(sessionsOnLeader).toBeLessThan(9);
  expect(after).toHaveLength(2 * sessionsOnLeader);
});

test.each([
  [1, true],
  [10_000, false],
])('with %i entries kept for slow followers, a returning manager needs a snapshot: %s', async (entries, isNeeded) => {
  const plan: Plan = {
    ...shortPlan(3),
    cluster: { ...clusterPlan(3).cluster, workers: 0, snapshotEntries: 5, slowFollowerEntries: entries },
    workload: { everyMs: 1_000, services: 2 },
    faults: [],
    events: [{ atMs: 0, fault: { kind: 'crash', node: 'manager3', forMs: 15_000 } }],
  };
  const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1), untilMs: 25_000 });
  expect(failure).toBeUndefined();
  expect(counts.has('log snapshot installed')).toBe(isNeeded);
});
