// @slow

import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { Metrics } from '../../daemon/metrics/metrics.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import type { SwarmNode } from './swarm-node.ts';

/** Longer than an election timeout, but shorter than the time for which a leader's store may be unresponsive. */
const BUSY_MS = 2_500;

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.create();
});
afterEach(() => nodes.dispose());

/** Blocks this thread, which runs all the stores. Returns whether `condition` became true in the meantime. */
function blockThread(condition: () => boolean): boolean {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS);
  return condition();
}

const idOf = (node: SwarmNode): NodeId => {
  const membership = node.membership();
  return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
};

test('a blocked store thread neither delays Raft writes nor causes an election', async () => {
  const listen = uniqueListenAddress();
  const metrics = [new Metrics(), new Metrics(), new Metrics()] as const;
  const first = await nodes.open('node1', wallClock, metrics[0]);
  await first.init(initAt(listen), new AbortController().signal);
  const all = [first];
  for (const [index, nodeMetrics] of metrics.slice(1).entries()) {
    const next = await nodes.open(`node${index + 2}`, wallClock, nodeMetrics);
    await joinAs('manager', next, first, listen.address);
    all.push(next);
  }
  const reachable = () =>
    all.map((node) => first.manager()?.view().get('node', idOf(node))?.ManagerStatus?.Reachability);
  await expect.poll(reachable).toEqual(['reachable', 'reachable', 'reachable']);
  const terms = () => all.map((node) => node.manager()?.leadership().term);
  const before = terms();
  const writes = () => metrics.map(({ syncs }) => syncs.latency.samples().at(-1)?.value ?? 0);
  for (const round of [1, 2, 3]) {
    const counts = writes();
    const object = serviceObject({ id: `web${round}`, name: `web${round}`, replicas: 0 });
    const updating = first.manager()?.update(() => ({ preconditions: [], changes: [put('service', object)] }));
    // The proposal is sent to the Raft thread at the end of this event loop iteration.
    await new Promise((resolve) => setImmediate(resolve));
    expect(blockThread(() => writes().every((count, index) => count > (counts[index] ?? 0)))).toBe(true);
    expect((await updating)?.applied).toBe(true);
  }
  expect(terms()).toEqual(before);
});
