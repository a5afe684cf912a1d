import { expect, test } from 'vitest';
import { only } from '../../../test/support/control/drain-scenario.ts';
import { settledWorld } from '../../../test/support/control/settled.ts';
import { globalWeb, seconds, toImage, toImageWith, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { NodeId, ServiceSpec, Task } from '../../model/index.ts';

test('stop-first, one by one', () => {
  const { world, ID } = settledWorld(2);
  world.updateService(ID, toImage('web:2'));
  world.run(20);
  expect(world.transcript()).toEqual([
    '10 updating: update in progress',
    '10 web.1.a desired shutdown',
    '10 web.1.b created, desired ready',
    '11 web.1.a shutdown',
    '11 web.1.b desired running',
    '11.5 web.1.b running',
    '11.5 web.2.a desired shutdown',
    '11.5 web.2.b created, desired ready',
    '12.5 web.2.a shutdown',
    '12.5 web.2.b desired running',
    '13 web.2.b running',
    '18 completed: update completed',
  ]);
});

test('two at a time with a delay between slots', () => {
  const { world, ID } = settledWorld(4);
  world.updateService(ID, toImageWith('web:2', { Parallelism: 2, Delay: seconds(10) }));
  world.run(60);
  const lines = world.transcript().filter((line) => /created|completed|[.]b running/.test(line));
  expect(lines).toEqual([
    '10 web.1.b created, desired ready',
    '10 web.2.b created, desired ready',
    '11.5 web.1.b running',
    '11.5 web.2.b running',
    '21.5 web.3.b created, desired ready',
    '21.5 web.4.b created, desired ready',
    '23 web.3.b running',
    '23 web.4.b running',
    '34 completed: update completed',
  ]);
});

test('settings without parallelism change all slots at once', () => {
  const { world, ID } = settledWorld(5);
  world.updateService(ID, toImageWith('web:2', {}));
  world.settle();
  expect(world.live(ID).every(({ DesiredState }) => DesiredState === 'ready')).toBe(true);
  expect(world.live(ID)).toHaveLength(5);
});

test('a failure pauses the roll-out and leaves the other slots alone', () => {
  const { world, ID } = settledWorld(2);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.run(3);
  expect(world.transcript()).toEqual([
    '10 updating: update in progress',
    '10 web.1.a desired shutdown',
    '10 web.1.b created, desired ready',
    '11 web.1.a shutdown',
    '11 web.1.b desired running',
    '11.5 web.1.b failed',
    '11.5 web.1.b desired shutdown',
    '11.5 web.1.c created, desired ready',
    '11.5 paused: update paused due to failure or early termination of task web.1.b',
  ]);
  world.run(30);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([2]);
});

test('any new spec takes a paused roll-out up again, even the old image', () => {
  const { world, ID } = settledWorld(2);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.run(10);
  world.updateService(ID, toImage('web:1'));
  world.run(20);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.running(ID).map(({ Slot, Status }) => [Slot, Status.State])).toEqual([
    [1, 'running'],
    [2, 'running'],
  ]);
});

test('a failure within the monitor period after running counts', () => {
  const { world, ID } = settledWorld(2);
  world.agents.behave('web:2', { endsAfterMs: 4_000, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
});

test('a failure after the monitor period does not', () => {
  const { world, ID } = settledWorld(1);
  world.agents.behave('web:2', { endsAfterMs: 6_000, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('failures up to the ratio are borne', () => {
  const { world, ID } = settledWorld(4, 1);
  world.agents.behave('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, MaxFailureRatio: 0.5 }));
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(3);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([4]);
});

test('where all failures are borne none is written down', () => {
  const { world, ID } = settledWorld(2);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 2, MaxFailureRatio: 1 }));
  world.run(20);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.service(ID).Internal.Rollout?.Failed).toEqual([]);
});

test('action continue goes on to the end', () => {
  const { world, ID } = settledWorld(2);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, FailureAction: 'continue' }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('an update that changed ports is rolled back with them', () => {
  const world = new World();
  world.addNodes(2);
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const publishing = (PublishedPort: number): Partial<ServiceSpec> => ({
    EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort, PublishMode: 'ingress' }] },
  });
  const { ID } = world.createService(web(2, publishing(8080)));
  world.run(10);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  const toSecond = toImageWith('web:2', { Parallelism: 1, FailureAction: 'rollback' });
  world.updateService(ID, (spec) => ({ ...toSecond(spec), ...publishing(9090) }));
  world.run(30);
  const service = world.service(ID);
  expect(service.UpdateStatus?.State).toBe('rollback_completed');
  expect(service.Endpoint?.Ports?.map(({ PublishedPort }) => PublishedPort)).toEqual([8080]);
  expect(world.running(ID).map((task) => [task.Slot, task.Internal.SpecVersion])).toEqual([
    [1, service.Internal.SpecVersion],
    [2, service.Internal.SpecVersion],
  ]);
  expect(world.view.template(ID, service.Internal.SpecVersion)?.Spec.ContainerSpec?.Image).toBe('web:1');
});

test('action rollback puts the previous spec back, and there is none before it then', () => {
  const { world, ID } = settledWorld(2);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, FailureAction: 'rollback' }));
  world.run(30);
  const statuses = world.transcript().filter((line) => /: /.test(line));
  expect(statuses).toEqual([
    '10 updating: update in progress',
    '11.5 rollback_started: update rolled back due to failure or early termination of task web.1.b',
    '17.5 rollback_completed: rollback completed',
  ]);
  expect(world.service(ID).PreviousSpec).toBeUndefined();
  expect(world.service(ID).Spec.TaskTemplate?.ContainerSpec?.Image).toBe('web:1');
  expect(world.running(ID)).toHaveLength(2);
});

test('a roll-back that fails as well pauses', () => {
  const { world, ID } = settledWorld(2);
  world.updateService(ID, (spec) => ({ ...spec, RollbackConfig: { FailureAction: 'rollback', Parallelism: 1 } }));
  world.agents.behave('web:1', { endsAfterMs: 0, exitCode: 1 });
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, FailureAction: 'rollback' }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_paused');
  expect(world.service(ID).UpdateStatus?.Message).toMatch(
    /^rollback paused due to failure or early termination of task /,
  );
});

test('a manual roll-back with nothing to roll completes at once', () => {
  const { world, ID } = settledWorld(2);
  world.updateService(ID, toReplicas(3));
  world.run(5);
  world.rollBackService(ID);
  world.settle();
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_completed');
  world.run(5);
  expect(world.tasks(ID)).toHaveLength(2);
});

test.each([
  ['labels', (spec: object) => ({ ...spec, Labels: { a: 'b' } })],
  ['update settings', (spec: object) => ({ ...spec, UpdateConfig: { Parallelism: 2 } })],
  ['roll-back settings', (spec: object) => ({ ...spec, RollbackConfig: { Parallelism: 2 } })],
])('changed %s restart nothing', (_what, change) => {
  const { world, ID } = settledWorld(2);
  world.updateService(ID, change);
  world.run(10);
  expect(world.transcript()).toEqual([]);
  expect(world.service(ID).UpdateStatus).toBeUndefined();
});

test('a constraint that the nodes meet already restarts nothing, one that they do not moves the task', () => {
  const world = new World();
  const a = world.addNode({ labels: { disk: 'ssd' } });
  world.addNode({ labels: { disk: 'hdd' } });
  const { ID } = world.createService(web(2));
  world.run(10);
  world.transcript();
  world.updateService(ID, (spec) => ({
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, Placement: { Constraints: ['node.labels.disk==ssd'] } },
  }));
  world.run(20);
  expect(world.transcript().filter((line) => line.includes('created'))).toEqual(['10 web.2.b created, desired ready']);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([a.ID, a.ID]);
});

test('a task that ran to its end is no failed update', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }));
  world.run(10);
  world.agents.behave('web:2', { endsAfterMs: 1_000, exitCode: 0 });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('a new leader goes on with the roll-out and the failures so far', () => {
  const { world, ID } = settledWorld(4, 1);
  world.agents.behave('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, MaxFailureRatio: 0.5 }));
  for (let second = 0; second < 60; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(3);
});

test('a new leader in every second changes nothing in the roll-out', () => {
  const { world, ID } = settledWorld(3);
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, Delay: seconds(2) }));
  for (let second = 0; second < 30; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(world.transcript().filter((line) => /created|completed/.test(line))).toEqual([
    '10 web.1.b created, desired ready',
    '13.5 web.2.b created, desired ready',
    '17 web.3.b created, desired ready',
    '23.5 completed: update completed',
  ]);
});

test('a third spec in the middle of a roll-out replaces what the second began', () => {
  const { world, ID } = settledWorld(3);
  world.updateService(ID, toImage('web:2'));
  world.run(2);
  world.updateService(ID, toImage('web:3'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  const version = world.service(ID).Internal.SpecVersion;
  expect(world.running(ID).map((task) => task.Internal.SpecVersion)).toEqual([version, version, version]);
});

test('scaling during a roll-out', () => {
  const { world, ID } = settledWorld(3);
  world.updateService(ID, toImage('web:2'));
  world.run(2);
  world.updateService(ID, toReplicas(5));
  world.run(30);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1, 2, 3, 4, 5]);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('a global service rolls node by node; a paused node catches up when it is active', () => {
  const world = new World();
  const [a, b] = world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.setAvailability(b?.ID ?? ('' as never), 'pause');
  world.transcript();
  world.updateService(ID, toImage('web:2'));
  world.run(20);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  const dirty = world
    .running(ID)
    .filter((task) => task.Internal.SpecVersion !== world.service(ID).Internal.SpecVersion);
  expect(dirty.map(({ NodeID }) => NodeID)).toEqual([b?.ID]);
  world.setAvailability(b?.ID ?? ('' as never), 'active');
  world.run(20);
  expect(
    world
      .running(ID)
      .map(({ NodeID }) => NodeID)
      .sort(),
  ).toEqual([a?.ID, b?.ID].sort());
  expect(world.running(ID).every((t) => t.Internal.SpecVersion === world.service(ID).Internal.SpecVersion)).toBe(true);
});

// Found by the simulator, seed 542.
test('nodes that come back in the moment of an update wait for their turn in its roll-out', () => {
  const world = new World();
  const nodes = world.addNodes(3);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  for (const node of nodes) world.setState(node.ID, 'unknown');
  world.settle();
  world.updateService(ID, toImage('web:2'));
  for (const node of nodes) world.setState(node.ID, 'ready');
  world.settle();
  expect(world.running(ID).filter(({ DesiredState }) => DesiredState === 'running')).toHaveLength(2);
});

test.each([
  'the update',
  'one more change of a label',
])('a node that was paused during %s catches up though no roll-out came of it', (what) => {
  const world = new World();
  const { ID: node } = world.addNode();
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.setAvailability(node, 'pause');
  world.updateService(ID, toImage('web:2'));
  world.run(5);
  if (what !== 'the update') world.updateService(ID, (spec) => ({ ...spec, Labels: { some: 'label' } }));
  world.changeLeader();
  world.run(5);
  world.transcript();
  world.setAvailability(node, 'active');
  world.run(5);
  expect(world.transcript()).toEqual([
    '20 web.host1.a desired shutdown',
    '20 web.host1.b created, desired ready',
    '21 web.host1.a shutdown',
    '21 web.host1.b desired running',
    '21.5 web.host1.b running',
  ]);
});

// Found by the simulator, seed 60.
test('a new task that runs after all, though its node was lost when that was told, is watched for the whole monitor period', () => {
  const { world, ID } = settledWorld(1, 1);
  world.agents.behave('web:2', { startMs: 8_000 });
  world.updateService(ID, (spec) => {
    const { TaskTemplate, ...rest } = toImage('web:2')(spec);
    return { ...rest, TaskTemplate: { ...TaskTemplate, RestartPolicy: { Condition: 'none' } } };
  });
  world.run(8);
  const task = only(world.live(ID));
  world.setState(task.NodeID as NodeId, 'down');
  const decidedWhenLost = world.decide();
  const running: Task = {
    ...task,
    Status: { ...task.Status, State: 'running', Message: 'started' },
    Internal: { ...task.Internal, AppliedAt: world.clock.now() },
  };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object: running }] }]);
  world.apply(decidedWhenLost);
  world.setState(task.NodeID as NodeId, 'ready');
  world.run(30);
  expect(world.transcript().filter((line) => /completed|[.]b /.test(line))).toEqual([
    '10 web.1.b created, desired ready',
    '11 web.1.b desired running',
    '18 web.1.b running',
    '23 completed: update completed',
  ]);
});
