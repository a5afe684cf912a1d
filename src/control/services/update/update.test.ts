import { expect, test } from 'vitest';
import { only } from '../../../../test/support/control/drain-scenario.ts';
import { settledWorld } from '../../../../test/support/control/settled.ts';
import { globalWeb, seconds, toImage, toImageWith, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { NodeId, ServiceSpec, Task } from '../../../model/index.ts';

test('stop-first replaces one slot at a time', () => {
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

test('replaces two slots at a time with a delay between batches', () => {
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

test('replaces all slots together if no parallelism is set', () => {
  const { world, ID } = settledWorld(5);
  world.updateService(ID, toImageWith('web:2', {}));
  world.settle();
  expect(world.live(ID).every(({ DesiredState }) => DesiredState === 'ready')).toBe(true);
  expect(world.live(ID)).toHaveLength(5);
});

test('a failure pauses the update and leaves the other slots unchanged', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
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

test('any new spec resumes a paused update, even one with the old image', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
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

test('counts a failure within the monitor period', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { exitsAfterMs: 4_000, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
});

test('ignores a failure after the monitor period', () => {
  const { world, ID } = settledWorld(1);
  world.agents.setBehavior('web:2', { exitsAfterMs: 6_000, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('tolerates failures up to the maximum failure ratio', () => {
  const { world, ID } = settledWorld(4, 1);
  world.agents.setBehavior('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, MaxFailureRatio: 0.5 }));
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(3);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([4]);
});

test('records no failures if all failures are tolerated', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 2, MaxFailureRatio: 1 }));
  world.run(20);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.service(ID).Internal.Rollout?.Failed).toEqual([]);
});

test('failure action continue completes the update despite failures', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, FailureAction: 'continue' }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('a rollback also restores the published ports', () => {
  const world = new World();
  world.addNodes(2);
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const publishing = (PublishedPort: number): Partial<ServiceSpec> => ({
    EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort, PublishMode: 'ingress' }] },
  });
  const { ID } = world.createService(web(2, publishing(8080)));
  world.run(10);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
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

test('failure action rollback restores the previous spec and clears PreviousSpec', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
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

test('pauses a rollback that also fails', () => {
  const { world, ID } = settledWorld(2);
  world.updateService(ID, (spec) => ({ ...spec, RollbackConfig: { FailureAction: 'rollback', Parallelism: 1 } }));
  world.agents.setBehavior('web:1', { exitsAfterMs: 0, exitCode: 1 });
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, FailureAction: 'rollback' }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_paused');
  expect(world.service(ID).UpdateStatus?.Message).toMatch(
    /^rollback paused due to failure or early termination of task /,
  );
});

test('a manual rollback with no tasks to replace completes immediately', () => {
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
  ['rollback settings', (spec: object) => ({ ...spec, RollbackConfig: { Parallelism: 2 } })],
])('changing %s restarts no tasks', (_what, change) => {
  const { world, ID } = settledWorld(2);
  world.updateService(ID, change);
  world.run(10);
  expect(world.transcript()).toEqual([]);
  expect(world.service(ID).UpdateStatus).toBeUndefined();
});

test('a new constraint moves only the tasks whose nodes do not meet it', () => {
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

test('a task that exits successfully does not fail the update', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }));
  world.run(10);
  world.agents.setBehavior('web:2', { exitsAfterMs: 1_000, exitCode: 0 });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('a new leader continues the update with the failures recorded so far', () => {
  const { world, ID } = settledWorld(4, 1);
  world.agents.setBehavior('web:2', { missing: true });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 1, MaxFailureRatio: 0.5 }));
  for (let second = 0; second < 60; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(3);
});

test('a leader change every second does not affect the update', () => {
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

test('a spec change during an update also replaces the tasks that were already updated', () => {
  const { world, ID } = settledWorld(3);
  world.updateService(ID, toImage('web:2'));
  world.run(2);
  world.updateService(ID, toImage('web:3'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  const version = world.service(ID).Internal.SpecVersion;
  expect(world.running(ID).map((task) => task.Internal.SpecVersion)).toEqual([version, version, version]);
});

test('an update completes when the service is scaled during it', () => {
  const { world, ID } = settledWorld(3);
  world.updateService(ID, toImage('web:2'));
  world.run(2);
  world.updateService(ID, toReplicas(5));
  world.run(30);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1, 2, 3, 4, 5]);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('updates a global service node by node, and updates a paused node when it becomes active', () => {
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
test('nodes that come back as an update starts still respect its parallelism', () => {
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

test.each(['the update', 'a later label change'])(
  'a node that was paused during %s is updated later although no rollout started',
  (what) => {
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
  },
);

// Found by the simulator, seed 60.
test('monitors a new task for the full monitor period if it starts while its node is considered down', () => {
  const { world, ID } = settledWorld(1, 1);
  world.agents.setBehavior('web:2', { startMs: 8_000 });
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

test.each([
  { Parallelism: 6, replaced: 2 },
  { Parallelism: 1, replaced: 1 },
  { Parallelism: 0, replaced: 8 },
])(
  'replaces $replaced slots with parallelism $Parallelism while the managers are behind',
  ({ Parallelism, replaced }) => {
    const { world, ID } = settledWorld(8);
    world.rolloutSlowdown = 4;
    world.updateService(ID, toImageWith('web:2', { Parallelism }));
    world.settle();
    expect(world.live(ID).filter(({ DesiredState }) => DesiredState === 'ready')).toHaveLength(replaced);
  },
);
