import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { BusyRecords } from '../../../test/support/network/busy-records.ts';
import { nodeIdOf, RandomNetworks } from '../../../test/support/random-networks.ts';
import { randomCases } from '../../../test/support/tier.ts';
import type { EndpointRecord } from '../../model/index.ts';
import { buildDesiredState } from './build-desired-state.ts';
import { flushStaleConnections } from './conntrack.ts';
import type { DesiredNetworks } from './desired-state.ts';
import { diffPlan } from './diff.ts';
import { changedElements } from './memoize.ts';
import { planNode } from './plan.ts';

test('finds the elements that only one of two lists has, in any order', async () => {
  const objects = Array.from({ length: 12 }, (_, number) => ({ number }));
  await fc.assert(
    fc.property(fc.shuffledSubarray(objects), fc.shuffledSubarray(objects), (one, other) => {
      expect(changedElements(one, other)).toEqual([
        one.filter((element) => !other.includes(element)),
        other.filter((element) => !one.includes(element)),
      ]);
    }),
  );
});

test('an incremental plan, its diff and its stale flows equal those that are computed from scratch', () => {
  const cluster = new RandomNetworks(new SeededRandom(1), [1, 2, 3]);
  const allocations = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };
  const known = new Map<string, EndpointRecord>();
  const changesBetween = (before: DesiredNetworks, after: DesiredNetworks) => [
    diffPlan(planNode(after), planNode(before), (name) => name.startsWith('r-net-')),
    flushStaleConnections(before, after),
  ];
  let previous: DesiredNetworks | undefined;
  for (let step = 0; step < randomCases(300); step++) {
    cluster.change();
    // As in the agent, a record keeps its identity until it changes.
    const records = cluster.recordsFor(1).map((record) => {
      const text = JSON.stringify(record);
      return known.get(text) ?? known.set(text, record).get(text) ?? record;
    });
    const self = { owner: 'r', nodeId: nodeIdOf(1), unreachableNodes: new Set(step % 7 < 2 ? [nodeIdOf(2)] : []) };
    const desired = buildDesiredState(records, self, allocations);
    const fresh = buildDesiredState(structuredClone(records), self, allocations);
    expect(desired).toEqual(fresh);
    expect(planNode(desired)).toEqual(planNode(fresh));
    if (previous !== undefined)
      expect(changesBetween(previous, desired)).toEqual(changesBetween(structuredClone(previous), fresh));
    previous = desired;
  }
});

test('a change of one task reuses the plans of the other tasks and the items of the other endpoints', () => {
  const records = new BusyRecords({ owner: 'r', localTasks: 50, services: 20 });
  const before = planNode(records.desired());
  records.setTask(60, 'draining');
  const after = planNode(records.desired());
  for (const namespace of records.namespaces) expect(after.get(namespace)).toBe(before.get(namespace));
  const [, rebuilt] = changedElements(before.get('r-net-backend') ?? [], after.get('r-net-backend') ?? []);
  expect(after.get('r-net-backend')?.length).toBeGreaterThan(400);
  expect(rebuilt.length).toBeLessThan(20);
});
