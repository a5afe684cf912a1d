// @slow

import { expect, test } from 'vitest';
import { toReplicas, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { MAX_CHANGES } from '../store/index.ts';

const REPLICAS = 10_000;
const NODES = 10;

/** Runs the loops until they are idle and counts their writes. Counting is deterministic, unlike timing. */
function countWrites(world: World): { changes: number; entries: number; largest: number } {
  const counted = { changes: 0, entries: 0, largest: 0 };
  for (let decided = world.decide(); decided.length > 0 || world.hasMore(); decided = world.decide()) {
    if (decided.length === 0) continue;
    const sizes = decided.map(({ changes }) => changes.length);
    counted.changes += sizes.reduce((sum, size) => sum + size, 0);
    counted.largest = Math.max(counted.largest, ...sizes);
    counted.entries++;
    world.apply(decided);
  }
  return counted;
}

test(`creating ${REPLICAS} replicas takes one write per task in bounded transactions, and a small change takes few writes`, () => {
  const world = new World(1, { isBare: true });
  const nodes = world.addNodes(NODES, { cpus: 1e6, memoryMiB: 1e6 });
  const { ID } = world.createService(web(REPLICAS));

  const created = countWrites(world);
  const tasks = world.tasks(ID);
  expect(tasks).toHaveLength(REPLICAS);
  expect(tasks.every(({ Status }) => Status.State === 'assigned')).toBe(true);
  expect(created.changes).toBe(REPLICAS);
  expect(created.largest).toBeLessThanOrEqual(MAX_CHANGES);
  expect(world.dropped).toBe(0);
  for (const { ID: node } of nodes) expect([...world.view.tasksOfNode(node)]).toHaveLength(REPLICAS / NODES);

  world.updateService(ID, toReplicas(REPLICAS + 1));
  expect(countWrites(world).changes).toBe(1);
  const [failed] = world.tasks(ID);
  if (failed !== undefined) world.agents.exit(failed, 1);
  // Only the failed task and its replacement are written.
  expect(countWrites(world).changes).toBeLessThanOrEqual(3);
  expect(world.live(ID)).toHaveLength(REPLICAS + 1);
  world.updateService(ID, toReplicas(1));
  // Each surplus task is marked for removal once.
  expect(countWrites(world).changes).toBeLessThanOrEqual(REPLICAS + 2);
});
