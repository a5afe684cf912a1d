import { afterEach, beforeEach, expect, test } from 'vitest';
import { ownPlace } from '../../../test/support/node/listen-address.ts';
import { initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { Measures } from '../../daemon/metrics/measures.ts';
import { wallClock } from '../../daemon/system.ts';
import type { NodeId } from '../../model/index.ts';
import type { SwarmNode } from './swarm-node.ts';

/** Longer than an election takes, shorter than what a leader may be silent for. */
const BUSY_MS = 2_500;

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.make();
});
afterEach(() => nodes.dispose());

/** Has this thread, on which all stores are, do nothing else. Gives whether `isSo` came true meanwhile. */
function beBusy(isSo: () => boolean): boolean {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS);
  return isSo();
}

const idOf = (node: SwarmNode): NodeId => {
  const membership = node.membership();
  return membership.kind === 'active' ? membership.nodeId : expect.unreachable(membership.kind);
};

test('stores that are busy keep their managers from nothing: what was proposed is written, and nobody stands for an election', async () => {
  const place = ownPlace();
  const measures = [new Measures(), new Measures(), new Measures()] as const;
  const first = await nodes.open('node1', wallClock, measures[0]);
  await first.init(initAt(place), new AbortController().signal);
  const all = [first];
  for (const [at, own] of measures.slice(1).entries()) {
    const next = await nodes.open(`node${at + 2}`, wallClock, own);
    await joinAs('manager', next, first, place.address);
    all.push(next);
  }
  const reachable = () =>
    all.map((node) => first.manager()?.view().get('node', idOf(node))?.ManagerStatus?.Reachability);
  await expect.poll(reachable).toEqual(['reachable', 'reachable', 'reachable']);
  const terms = () => all.map((node) => node.manager()?.leadership().term);
  const before = terms();
  const writes = () => measures.map(({ syncs }) => syncs.taken.samples().at(-1)?.value ?? 0);
  for (const round of [1, 2, 3]) {
    const counts = writes();
    const object = serviceObject({ id: `web${round}`, name: `web${round}`, replicas: 0 });
    const made = first.manager()?.update(() => ({ preconditions: [], changes: [put('service', object)] }));
    // The proposal leaves this thread at the end of the turn.
    await new Promise((resolve) => setImmediate(resolve));
    expect(beBusy(() => writes().every((count, at) => count > (counts[at] ?? 0)))).toBe(true);
    expect((await made)?.applied).toBe(true);
  }
  expect(terms()).toEqual(before);
});
