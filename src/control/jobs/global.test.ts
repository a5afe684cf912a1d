import { expect, test } from 'vitest';
import { globalJob, seconds } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { assert } from '../../base/index.ts';
import type { Node, RestartPolicy, ServiceId, ServiceSpec } from '../../model/index.ts';

const policy = (RestartPolicy: RestartPolicy) => ({ TaskTemplate: { RestartPolicy } });
const relabel = (spec: ServiceSpec): ServiceSpec => ({ ...spec, Labels: { ...spec.Labels, n: `${spec.Labels?.n}+` } });

function ending(exitCode = 0, endsAfterMs = 1_000): World {
  const world = new World();
  world.agents.behave('web:1', { endsAfterMs, exitCode });
  return world;
}

const onNodes = (world: World, id: ServiceId) =>
  world.tasks(id).map(({ NodeID, Status, DesiredState }) => {
    const host = world.view.get('node', NodeID ?? '')?.Description?.Hostname;
    return `${host} ${DesiredState} ${Status.State}`;
  });

test('one completion on each node', () => {
  const world = ending();
  world.addNodes(3);
  const { ID } = world.createService(globalJob());
  world.run(60);
  expect(onNodes(world, ID).sort()).toEqual(['host1', 'host2', 'host3'].map((host) => `${host} complete complete`));
  expect(world.tasks(ID).every(({ Slot }) => Slot === 0)).toBe(true);
  world.changeLeader();
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(3);
});

test('a node that comes later gets its task at once', () => {
  const world = ending();
  world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(60);
  world.addNode();
  world.settle();
  expect(onNodes(world, ID)).toEqual(['host1 complete complete', 'host2 complete assigned']);
});

test('nodes that do not meet the constraints, are paused or drained get none until they do', () => {
  const world = ending();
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
  expect(onNodes(world, ID)).toEqual(['host3 complete complete']);
  world.setAvailability(a.ID, 'active');
  world.setAvailability(b.ID, 'active');
  world.run(10);
  expect(onNodes(world, ID).sort()).toEqual(['host1', 'host2', 'host3'].map((host) => `${host} complete complete`));
});

test('a failure is repeated on its node, no more often than MaxAttempts', () => {
  const world = ending(1);
  world.addNode();
  const { ID } = world.createService(globalJob(policy({ Delay: seconds(1), MaxAttempts: 2 })));
  world.run(60);
  expect(onNodes(world, ID)).toEqual(Array(3).fill('host1 shutdown failed'));
});

test('each run has all its attempts', () => {
  const world = ending(1);
  world.addNode();
  const { ID } = world.createService(globalJob(policy({ Delay: seconds(1), MaxAttempts: 2 })));
  for (let run = 0; run < 3; run++) {
    if (run > 0) world.updateService(ID, relabel);
    world.transcript();
    world.run(60);
    expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(3);
  }
});

test('a drained node gives its task up and begins anew when it is back', () => {
  const world = ending(0, 20_000);
  const node = world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(5);
  world.setAvailability(node.ID, 'drain');
  world.run(30);
  expect(onNodes(world, ID)).toEqual(['host1 shutdown shutdown']);
  world.setAvailability(node.ID, 'active');
  world.run(30);
  expect(onNodes(world, ID)).toEqual(['host1 shutdown shutdown', 'host1 complete complete']);
});

test('any accepted spec runs it again everywhere, after what still runs of the run before', () => {
  const world = ending(0, 20_000);
  world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(5);
  const [before] = world.running(ID);
  assert(before !== undefined, 'the first run is under way');
  world.updateService(ID, relabel);
  world.run(0.5);
  expect(onNodes(world, ID)).toEqual(['host1 remove running', 'host1 ready ready']);
  world.run(40);
  expect(onNodes(world, ID)).toEqual(['host1 complete complete']);
  for (let again = 0; again < 10; again++) {
    world.updateService(ID, relabel);
    world.run(30);
  }
  expect(world.tasks(ID)).toHaveLength(5);
});

test('a node that is removed takes its tasks with it', () => {
  const world = ending();
  const node = world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(10);
  world.removeNode(node.ID);
  world.run(10);
  expect(world.tasks(ID)).toEqual([]);
});

test('a task that comes to its end after it was told to stop is not repeated', () => {
  const world = ending(0, 60_000);
  const node = world.addNode();
  const { ID } = world.createService(globalJob());
  world.run(5);
  const [task] = world.running(ID);
  assert(task !== undefined, 'it runs');
  world.setAvailability(node.ID, 'drain');
  world.settle();
  world.agents.end(task, 0);
  world.setAvailability(node.ID, 'active');
  world.run(60);
  expect(onNodes(world, ID)).toEqual(['host1 shutdown complete']);
});

test('a completion that its drained node gave up is begun anew there, though nothing restarts it', () => {
  const world = ending(0, 10_000);
  const node = world.addNode();
  const { ID } = world.createService(globalJob({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } }));
  world.run(5);
  world.setAvailability(node.ID, 'drain');
  world.run(5);
  world.setAvailability(node.ID, 'active');
  world.run(20);
  expect(onNodes(world, ID)).toEqual(['host1 shutdown shutdown', 'host1 complete complete']);
});
