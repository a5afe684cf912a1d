import { expect, test } from 'vitest';
import { toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { Task, TaskId } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';

const FULL = { Resources: { Reservations: { NanoCPUs: 1e9 } } };

/** Drops the writes to a task, as if a status update from its agent had committed first. */
function dropsWritesTo(id: TaskId | undefined) {
  return ({ changes }: Transaction) =>
    changes.some((change) => change.kind === 'put' && change.table === 'task' && change.object.ID === id);
}

const isPlaced = ({ NodeID, DesiredState, Status }: Task) =>
  NodeID !== undefined && DesiredState !== 'shutdown' && Status.State !== 'rejected' && Status.State !== 'shutdown';

test('does not exceed MaxReplicas when the shutdown of another task of the service is dropped', () => {
  const world = new World();
  const { ID: nodeId } = world.addNode({ cpus: 1 });
  const Placement = { MaxReplicas: 1 };
  const { ID } = world.createService(
    web(1, { TaskTemplate: { ...FULL, Placement }, UpdateConfig: { Order: 'start-first' } }),
  );
  world.run(5);
  world.updateService(ID, (spec) => ({
    ...spec,
    TaskTemplate: { ...toImage('web:2')(spec).TaskTemplate, Resources: {} },
  }));
  world.run(5);
  const [old] = world.running(ID);
  world.shouldDrop = dropsWritesTo(old?.ID);
  world.changeNode(nodeId, (node) => ({ ...node, Description: { ...node.Description, Resources: { NanoCPUs: 5e8 } } }));
  // The shutdown is retried immediately and may be dropped again.
  for (let lost = 1; lost <= 3; lost++) {
    world.reconcile();
    expect(world.tasks(ID).filter(isPlaced)).toEqual([old]);
  }
  world.shouldDrop = () => false;
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test("does not reassign a task's reservation when its shutdown is dropped", () => {
  const world = new World();
  const { ID: nodeId } = world.addNode({ cpus: 1, labels: { disk: 'ssd' } });
  const first = world.createService(
    web(1, { Name: 'first', TaskTemplate: { ...FULL, Placement: { Constraints: ['node.labels.disk == ssd'] } } }),
  );
  world.run(5);
  const second = world.createService(web(1, { Name: 'second', TaskTemplate: FULL }));
  world.run(5);
  const [old] = world.running(first.ID);
  world.shouldDrop = dropsWritesTo(old?.ID);
  world.changeNode(nodeId, (node) => ({ ...node, Spec: { ...node.Spec, Labels: {} } }));
  for (let lost = 1; lost <= 3; lost++) {
    world.reconcile();
    expect(world.running(first.ID)).toEqual([old]);
    expect(world.tasks(second.ID).filter(isPlaced)).toEqual([]);
  }
  world.shouldDrop = () => false;
  world.run(5);
  expect(world.running(second.ID)).toHaveLength(1);
});
