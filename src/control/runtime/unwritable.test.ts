import { expect, test } from 'vitest';
import { job, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { Transaction } from '../../store/index.ts';
import { QUARANTINE_MS } from './worklist.ts';

const createsTasks = ({ changes }: Transaction) =>
  changes.some((change) => change.kind === 'put' && change.table === 'task' && change.object.Version.Index === 0);

/** The next transaction that creates tasks is refused for good. */
function refuseOnce(world: World): void {
  let left = 1;
  world.refuses = (transaction) => createsTasks(transaction) && left-- > 0;
}

test('tasks that failed while nothing could be written about their service are followed up afterwards', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(4));
  world.run(5);
  refuseOnce(world);
  const tasks = world.running(ID);
  for (const task of tasks.slice(0, 1)) world.agents.end(task, 1);
  world.settle();
  for (const task of tasks.slice(1)) world.agents.end(task, 1);
  world.run(QUARANTINE_MS / 1000 - 5);
  expect(world.running(ID)).toEqual([]);
  world.run(15);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1, 2, 3, 4]);
});

test('a service that is wanted otherwise does not wait for the end of its rest', () => {
  const world = new World();
  world.addNode();
  refuseOnce(world);
  const { ID } = world.createService(web(2));
  world.run(5);
  expect(world.live(ID)).toEqual([]);
  world.updateService(ID, toReplicas(1));
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('a job of which no task can be written keeps nobody busy', () => {
  const world = new World(1, { isBare: true });
  world.refuses = createsTasks;
  const { ID } = world.createService(job(2_000, 2_000));
  let acts = 0;
  while (world.act()) acts++;
  expect(acts).toBeLessThan(20);
  expect(world.live(ID)).toEqual([]);
});
