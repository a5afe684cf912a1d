import { expect, test } from 'vitest';
import { globalJob, seconds } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';
import type { Node, RestartPolicy, ServiceId, ServiceSpec } from '../../../model/index.ts';

const policy = (RestartPolicy: RestartPolicy) => ({ TaskTemplate: { RestartPolicy } });
const relabel = (spec: ServiceSpec): ServiceSpec => ({ ...spec, Labels: { ...spec.Labels, n: `${spec.Labels?.n}+` } });

function worldWithExitingTasks(exitCode = 0, exitsAfterMs = 1_000): World {
  const world = new World();
  world.agents.setBehavior('web:1', { exitsAfterMs, exitCode });
  return world;
}

const taskStates = (world: World, id: ServiceId) =>
  world.tasks(id).map(({ NodeID, Status, DesiredState }) => {
    const host = world.view.get('node', NodeID ?? '')?.Description?.Hostname;
    return `${host} ${DesiredState} ${Status.State}`;
  });

test('completes once on each node', () => {
  const world = worldWithExitingTasks();
  world.addNodes(3);
  const { ID } = world.createService(globalJob());
  world.run(60);
  expect(taskStates(world, ID).sort()).toEqual(['host1', 'host2', 'host3'].map((host) => `${host} complete complete`));
  expect(world.tasks(ID).every(({ Slot }) => Slot === 0)).toBe(true);
  world.changeLeader();
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(3);
});

test('immediately creates a task on a node that joins later', () => {
  const world = worldWithExitingTasks();
  world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(60);
  world.addNode();
  world.settle();
  expect(taskStates(world, ID)).toEqual(['host1 complete complete', 'host2 complete assigned']);
});

test('skips paused, drained and non-matching nodes until they become eligible', () => {
  const world = worldWithExitingTasks();
  const [a, b, c] = world.addNodes(3) as [Node, Node, Node];
  world.setAvailability(a.ID, 'pause');
  world.setAvailability(b.ID, 'drain');
  const { ID } = world.createService(
    globalJob({ TaskTemplate: { Placement: { Constraints: ['node.labels.on==yes'] } } }),
  );
  world.run(10);
  expect(world.tasks(ID)).toEqual([]);
  for (const { ID: id } of [a, b, c])
    world.changeNode(id, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { on: 'yes' } } }));
  world.run(10);
  expect(taskStates(world, ID)).toEqual(['host3 complete complete']);
  world.setAvailability(a.ID, 'active');
  world.setAvailability(b.ID, 'active');
  world.run(10);
  expect(taskStates(world, ID).sort()).toEqual(['host1', 'host2', 'host3'].map((host) => `${host} complete complete`));
});

test('retries a failure on the same node up to MaxAttempts times', () => {
  const world = worldWithExitingTasks(1);
  world.addNode();
  const { ID } = world.createService(globalJob(policy({ Delay: seconds(1), MaxAttempts: 2 })));
  world.run(60);
  expect(taskStates(world, ID)).toEqual(Array(3).fill('host1 shutdown failed'));
});

test('resets the restart attempts for each run', () => {
  const world = worldWithExitingTasks(1);
  world.addNode();
  const { ID } = world.createService(globalJob(policy({ Delay: seconds(1), MaxAttempts: 2 })));
  for (let run = 0; run < 3; run++) {
    if (run > 0) world.updateService(ID, relabel);
    world.transcript();
    world.run(60);
    expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(3);
  }
});

test('stops the task of a drained node and starts over when the node returns', () => {
  const world = worldWithExitingTasks(0, 20_000);
  const node = world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(5);
  world.setAvailability(node.ID, 'drain');
  world.run(30);
  expect(taskStates(world, ID)).toEqual(['host1 shutdown shutdown']);
  world.setAvailability(node.ID, 'active');
  world.run(30);
  expect(taskStates(world, ID)).toEqual(['host1 shutdown shutdown', 'host1 complete complete']);
});

test("reruns the job after any spec update, once the previous run's task has stopped", () => {
  const world = worldWithExitingTasks(0, 20_000);
  world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(5);
  const [before] = world.running(ID);
  assert(before !== undefined, 'the first run must be in progress');
  world.updateService(ID, relabel);
  world.run(0.5);
  expect(taskStates(world, ID)).toEqual(['host1 remove running', 'host1 ready ready']);
  world.run(40);
  expect(taskStates(world, ID)).toEqual(['host1 complete complete']);
  for (let round = 0; round < 10; round++) {
    world.updateService(ID, relabel);
    world.run(30);
  }
  expect(world.tasks(ID)).toHaveLength(5);
});

test('deletes the tasks of a removed node', () => {
  const world = worldWithExitingTasks();
  const node = world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(10);
  world.removeNode(node.ID);
  world.run(10);
  expect(world.tasks(ID)).toEqual([]);
});

test('does not repeat a task that completes after it was asked to stop', () => {
  const world = worldWithExitingTasks(0, 60_000);
  const node = world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(5);
  const [task] = world.running(ID);
  assert(task !== undefined, 'the task must be running');
  world.setAvailability(node.ID, 'drain');
  world.settle();
  world.agents.exit(task, 0);
  world.setAvailability(node.ID, 'active');
  world.run(60);
  expect(taskStates(world, ID)).toEqual(['host1 shutdown complete']);
});

test('reruns a drained task when its node returns, even with restart condition none', () => {
  const world = worldWithExitingTasks(0, 10_000);
  const node = world.addNode();
  const { ID } = world.createService(globalJob({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } }));
  world.run(5);
  world.setAvailability(node.ID, 'drain');
  world.run(5);
  world.setAvailability(node.ID, 'active');
  world.run(20);
  expect(taskStates(world, ID)).toEqual(['host1 shutdown shutdown', 'host1 complete complete']);
});
