import { expect, test } from 'vitest';
import { job, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { Transaction } from '../../store/index.ts';
import { QUARANTINE_MS } from './worklist.ts';

const createsTasks = ({ changes }: Transaction) =>
  changes.some((change) => change.kind === 'put' && change.table === 'task' && change.object.Version.Index === 0);

/** Makes the Raft log permanently reject the next transaction that creates tasks. */
function rejectOnce(world: World): void {
  let remaining = 1;
  world.shouldReject = (transaction) => createsTasks(transaction) && remaining-- > 0;
}

test("replaces tasks that failed during their service's quarantine once it ends", () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(4));
  world.run(5);
  rejectOnce(world);
  const tasks = world.running(ID);
  for (const task of tasks.slice(0, 1)) world.agents.exit(task, 1);
  world.settle();
  for (const task of tasks.slice(1)) world.agents.exit(task, 1);
  world.run(QUARANTINE_MS / 1000 - 5);
  expect(world.running(ID)).toEqual([]);
  world.run(15);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1, 2, 3, 4]);
});

test("ends a service's quarantine early when its spec changes", () => {
  const world = new World();
  world.addNode();
  rejectOnce(world);
  const { ID } = world.createService(web(2));
  world.run(5);
  expect(world.live(ID)).toEqual([]);
  world.updateService(ID, toReplicas(1));
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('does not busy-loop on a job whose tasks cannot be written', () => {
  const world = new World(1, { isBare: true });
  world.shouldReject = createsTasks;
  const { ID } = world.createService(job(2_000, 2_000));
  let passes = 0;
  while (world.reconcile()) passes++;
  expect(passes).toBeLessThan(20);
  expect(world.live(ID)).toEqual([]);
});
