import { assert, expect, onTestFinished, test, vi } from 'vitest';
import { applyFault } from './faults/apply.ts';
import type { ServiceParams } from './plan/index.ts';
import { startCluster } from './scripted-cluster.ts';
import { ManagerCalls } from './world/manager-calls.ts';

const FOREVER_MS = 3_600_000;
const MANAGERS = 'manager1,manager2,manager3';

const SERVICE: ServiceParams = {
  mode: 'replicated',
  replicas: 60,
  image: 'steady:1',
  order: 'stop-first',
  parallelism: 20,
  updateDelayMs: 0,
  monitorMs: 5_000,
  failureAction: 'pause',
  condition: 'any',
  restartDelayMs: 5_000,
  maxAttempts: 0,
  graceMs: 3_000,
  milliCpus: 0,
};

test.each([
  { agents: 'many agents', workers: 190, messageMs: 8 },
  { agents: 'a few agents', workers: 30, messageMs: 40 },
])(
  'slow managers with $agents lose their leader during a rollout, and mark only the dead nodes as down',
  {
    timeout: 300_000,
  },
  async ({ workers, messageMs }) => {
    const { world, markedDown, run, inject } = await startCluster(workers);
    await run(5, () => world.submit({ kind: 'create', service: 'web', defaultSpec: SERVICE }));
    await inject(3, { kind: 'throttle', node: MANAGERS, byMs: messageMs, forMs: FOREVER_MS });
    await run(2, () => world.submit({ kind: 'update', service: 'web', defaultSpec: { image: 'steady:2' } }));
    const leader = world.leader()?.name;
    const updateState = () => [...(world.view()?.list('service') ?? [])][0]?.UpdateStatus?.State;
    expect(updateState()).toBe('updating');

    await inject(5, { kind: 'crash', node: 'leader', forMs: FOREVER_MS });
    await inject(180, { kind: 'powerLoss', node: 'worker7', forMs: FOREVER_MS });

    expect(markedDown.toSorted()).toEqual([leader, 'worker7']);
    const nodes = [...(world.view()?.list('node') ?? [])];
    expect(nodes.filter(({ Status }) => Status.State === 'ready')).toHaveLength(workers + 1);
    expect(world.counts.get('log node lost')).toBe(2);
    expect(updateState()).toBe('completed');
  },
);

test('sessions spread out gradually after a manager returns', { timeout: 300_000 }, async () => {
  const { world, markedDown, run, inject, sessionCounts } = await startCluster(90);
  await inject(9, { kind: 'restart', node: 'manager2', forMs: 5_000 });
  expect(Math.min(...sessionCounts())).toBeLessThan(12);

  await run(40);
  expect(Math.min(...sessionCounts())).toBeGreaterThanOrEqual(20);

  const opened = world.counts.get('message openSession');
  await run(20);
  expect(world.counts.get('message openSession')).toBe(opened);
  expect(markedDown).toEqual([]);
});

test('a small cluster detects a dead node in the usual time soon after one pause of a manager', async () => {
  const { markedDown, inject } = await startCluster(2);
  await inject(10, { kind: 'pause', node: 'manager2', forMs: 2_000 });
  await inject(3.5, { kind: 'powerLoss', node: 'worker2', forMs: FOREVER_MS });
  expect(markedDown).toEqual(['worker2']);
});

test('a small cluster detects a dead node although another node is always expected to return', async () => {
  const { world, markedDown, inject } = await startCluster(2);
  for (const { manager } of world.managers())
    vi.spyOn(manager, 'loadReport').mockReturnValue({ ...manager.loadReport(), deferredNodes: 1 });
  await inject(10, { kind: 'powerLoss', node: 'worker2', forMs: FOREVER_MS });
  expect(markedDown).toEqual(['worker2']);
});

test('a manager that is cut off releases its nodes in time, although their statuses queue up', async () => {
  const { world, markedDown, run } = await startCluster(6);
  // No load reports reach the leader, as in a partition that affects more than Raft.
  const calls = vi.spyOn(ManagerCalls.prototype, 'call').mockRejectedValue(new Error('unreachable'));
  onTestFinished(() => calls.mockRestore());
  await run(25, () => {
    for (const by of ['manager2', 'manager3'])
      applyFault(world, { kind: 'managerPartition', node: 'manager1', by, isBidirectional: true, forMs: FOREVER_MS });
    const [cutOff] = world.managers();
    assert(cutOff !== undefined && cutOff.manager.dispatcher.sessionCount > 1);
    Object.defineProperty(cutOff.manager.dispatcher, 'hasBacklog', { value: true });
  });
  expect(markedDown.filter((name) => name !== 'manager1')).toEqual([]);
});

test('the managers name the slowest of them while overload lasts', async () => {
  const { world, run, inject } = await startCluster(0);
  const named = () => [...world.managers()].map(({ manager }) => manager.stats().overloadedManager);
  await inject(100, { kind: 'slow', node: 'manager2', byMs: 400, forMs: 140_000 });
  expect(named()).toEqual(Array(3).fill(undefined));
  await run(40);
  expect(named()).toEqual(Array(3).fill(world.host('manager2')?.nodeId));
  await run(35);
  expect(named()).toEqual(Array(3).fill(undefined));
});
