import { expect, test } from 'vitest';
import { clusterPlan, drawScenario, namedPlans, type Plan, unmixed } from './plan/index.ts';
import { runScenario } from './run.ts';
import { untouched } from './world/seams.ts';

const planOf = (managers: number) => ({ ...unmixed(clusterPlan(managers)), turmoilMs: 20_000 });

test.each([
  [3, 1],
  [3, 2],
  [5, 3],
])('nothing breaks with %i managers in seed %i, and the cluster comes to what its specs say', async (managers, seed) => {
  const { failure, settledMs, counts } = await runScenario({ scenario: drawScenario(planOf(managers), seed) });
  expect(failure).toBeUndefined();
  expect(settledMs).toBeDefined();
  expect(counts.get('branch read on a follower')).toBeGreaterThan(0);
  expect(counts.get('branch stores compared')).toBeGreaterThan(0);
});

// Found by the simulator, seed 3119: the invariant knew that a service waits for an address only by its tasks.
test('a service without tasks waits for its virtual addresses while one of its networks is full', async () => {
  const { failure } = await runScenario({ scenario: drawScenario(clusterPlan(3), 3119) });
  expect(failure).toBeUndefined();
});

// Found by the simulator, seed 4011: the invariant took the node as it was when the restart was written, not when it was decided.
test('a task that ends on a drained node is moved at once, also where the node is active again before that is written', async () => {
  const { failure } = await runScenario({ scenario: drawScenario(clusterPlan(3), 4011), untilMs: 210_000 });
  expect(failure).toBeUndefined();
});

// Found by the simulator, seed 5254: the invariant looked 4 ms after the hand-over.
test('a leader that becomes a worker is followed by another', async () => {
  const { failure } = await runScenario({ scenario: drawScenario(clusterPlan(3), 5254), untilMs: 160_000 });
  expect(failure).toBeUndefined();
});

/** The two large ones are played at a tenth of their size: at the whole they take half a minute of a processor. */
function inSmall(plan: Plan): Plan {
  const events = plan.events.map(({ request, ...event }) => {
    if (request?.kind !== 'create') return { ...event, ...(request && { request }) };
    return { ...event, request: { ...request, wish: { ...request.wish, replicas: request.wish.replicas / 10 } } };
  });
  return { ...plan, events, cluster: { ...plan.cluster, ...(plan.cluster.workers === 2_000 && { workers: 200 }) } };
}

test.each([
  ['join-storm', 'branch node moved to another manager'],
  ['dead-manager', 'branch node down'],
  ['lost-majority', 'branch new epoch'],
  ['restored-backup', 'branch new epoch'],
  ['ghost-nodes', 'branch removed node joins again'],
  ['retained-tasks', 'branch job done'],
  ['two-leaders', 'branch node of a manager that is gone'],
  ['lost-rack', 'log many nodes lost at once: their tasks are not replaced yet'],
])('nothing breaks in the plan %s', async (name, reached) => {
  const plan = namedPlans.find((one) => one.name === name) ?? expect.unreachable('no such plan');
  const { failure, counts } = await runScenario({ scenario: drawScenario(inSmall(plan), 1) });
  expect(failure).toBeUndefined();
  expect([...counts.keys()]).toContain(reached);
});

test('reads that wait for nothing are found to be old', async () => {
  const seams = { ...untouched, readBarrier: () => Promise.resolve() };
  let broken: string | undefined;
  for (let seed = 1; seed <= 10 && broken === undefined; seed++)
    broken = (await runScenario({ scenario: drawScenario(unmixed(clusterPlan(3)), seed), seams })).failure?.invariant;
  expect(broken).toBe('reads-are-current');
});

test('a leader that is killed moves no agent but its own', async () => {
  const opened: (readonly [number, string])[] = [];
  const plan: Plan = {
    ...unmixed(clusterPlan(3)),
    cluster: { ...clusterPlan(3).cluster, workers: 6 },
    turmoilMs: 40_000,
    workload: { everyMs: 5_000, services: 3 },
    faults: [],
    events: [{ atMs: 20_000, fault: { kind: 'crash', node: 'leader', forMs: 5_000 } }],
  };
  const onLine = (line: string) => {
    const [, seconds, host] = /^(\S+) (\S+) info session opened/.exec(line) ?? [];
    if (seconds !== undefined && host !== undefined) opened.push([Number(seconds), host]);
  };
  const { failure } = await runScenario({ scenario: drawScenario(plan, 1), onLine });
  expect(failure).toBeUndefined();
  // Each is told by the manager and by the agent; the leader's own agent speaks on the same machine.
  const [before, after] = [opened.filter(([at]) => at < 23), opened.filter(([at]) => at >= 23)];
  expect(before).toHaveLength(2 * 9);
  const heldByLeader = before.filter(([, host]) => host === 'manager1').length - 1;
  expect(heldByLeader).toBeLessThan(9);
  expect(after).toHaveLength(2 * heldByLeader);
});
