import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../../../test/support/store/fixtures.ts';
import type { ManagerPort } from '../../ports.ts';
import { clusterStatus } from './routes.ts';

const inputs = { own: undefined, permissions: undefined, standbyResponses: new Map() };

test('does not count a manager that is still joining toward the quorum', async () => {
  const store = cluster();
  const managers = (['reachable', 'reachable', 'reachable', 'unknown'] as const).map((Reachability, index) => ({
    ...nodeObject({ role: 'manager' }, index + 1),
    ManagerStatus: { Reachability, Addr: `192.0.2.${index + 1}:2377` },
  }));
  write(
    store,
    managers.map((node) => put('node', node)),
  );
  const port: Partial<ManagerPort> = {
    view: () => store,
    leader: () => managers[0]?.ID,
    storeNow: () => store.storeTime,
  };
  // With a quorum, the status uses no other method.
  const { Quorum, Health } = await clusterStatus(port as ManagerPort, true, new AbortController().signal, inputs);
  expect(Quorum).toMatchObject({ Required: 2, FailuresTolerated: 1 });
  expect(Health).toBe('degraded');
});

test.each([
  [69, []],
  [70, [expect.stringContaining('uses 70% of the memory')]],
])('reports a manager whose heap is %i percent full only near the limit', async (percent, expected) => {
  const store = cluster();
  const node = nodeObject({ role: 'manager' }, 1);
  write(store, [put('node', node)]);
  const port: Partial<ManagerPort> = {
    view: () => store,
    leader: () => node.ID,
    storeNow: () => store.storeTime,
    stats: () => ({ log: { lastIndex: 1, others: [] }, heapPercents: new Map([[node.ID, percent]]) }),
  };
  const { Warnings } = await clusterStatus(port as ManagerPort, true, new AbortController().signal, inputs);
  const problems = Warnings.filter(({ Key }) => Key === `manager-memory/${node.ID}`);
  expect(problems.map(({ Message }) => Message)).toEqual(expected);
});

test('reports an overloaded manager as a problem', async () => {
  const store = cluster();
  const node = nodeObject({ role: 'manager' }, 1);
  write(store, [put('node', node)]);
  const port: Partial<ManagerPort> = {
    view: () => store,
    leader: () => node.ID,
    storeNow: () => store.storeTime,
    stats: () => ({ log: { lastIndex: 1, others: [] }, overloadedManager: node.ID }),
  };
  const { Warnings, Health } = await clusterStatus(port as ManagerPort, true, new AbortController().signal, inputs);
  const Message = expect.stringContaining(`manager ${node.Description?.Hostname} is overloaded`);
  const Remedies = [
    { Kind: 'inspect-node', NodeID: node.ID },
    { Kind: 'check-host', RunsOn: 'node1' },
  ];
  expect(Warnings).toContainEqual({ Code: 'overload', Subject: 'cluster', Key: 'overload', Message, Remedies });
  expect(Health).toBe('degraded');
});
