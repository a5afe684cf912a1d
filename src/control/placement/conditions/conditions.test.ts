import { describe, expect, test } from 'vitest';
import { only } from '../../../../test/support/control/drain-scenario.ts';
import { globalWeb, toImageWith, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import {
  type ConditionType,
  conditionsOf,
  conditionTypes,
  type NodeDescription,
  type NodeId,
  type ServiceSpec,
  type Task,
  type TaskStatus,
} from '../../../model/index.ts';
import { replaceTask } from '../../replicas/tasks/index.ts';
import { STUCK_TASK_MS } from './stuck-tasks.ts';

const STUCK_SECONDS = STUCK_TASK_MS / 1000;
const typesForAllTasks = conditionTypes.filter((type) => type !== 'data-path-unreachable');
const withVolume = {
  TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
} satisfies Partial<ServiceSpec>;
const neverRestarted = {
  TaskTemplate: { ContainerSpec: { Image: 'web:1' }, RestartPolicy: { Condition: 'none' } },
} satisfies Partial<ServiceSpec>;

function report(world: World, id: NodeId, Internal: NonNullable<NodeDescription['Internal']>): void {
  world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal } }));
}

function setConditions(world: World, id: NodeId, ...types: readonly ConditionType[]): void {
  report(world, id, { Conditions: types.map((Type) => ({ Type, Message: 'the cause' })) });
}

function setPressure(world: World, id: NodeId, hasPressure: boolean): void {
  report(world, id, hasPressure ? { DiskPressure: { Path: '/var/lib/ruche', Resource: 'space' } } : {});
}

function reportStatus(world: World, task: Task, status: Partial<TaskStatus>): void {
  world.apply([replaceTask(task, { ...task, Status: { ...task.Status, ...status } })]);
}

function threeNodes() {
  const world = new World();
  return { world, a: world.addNode().ID, b: world.addNode().ID, c: world.addNode().ID };
}

const nodesOf = (tasks: readonly Task[]) => new Set(tasks.map(({ NodeID }) => NodeID));

describe('scheduling', () => {
  test.each(typesForAllTasks)('avoids a node with %s, and keeps its running tasks', (type) => {
    const { world, a, b, c } = threeNodes();
    const early = world.createService(web(3)).ID;
    world.run(5);
    const before = world.running(early).map(({ ID }) => ID);
    setConditions(world, a, type);
    const late = world.createService(web(4, { Name: 'late' })).ID;
    world.run(60);
    expect(world.tasks(early).map(({ ID }) => ID)).toEqual(before);
    expect(world.running(early)).toHaveLength(3);
    expect(nodesOf(world.running(late))).toEqual(new Set([b, c]));
  });

  test('keeps a task pending with the reason until the condition of its only node ends', () => {
    const { world, a } = threeNodes();
    setPressure(world, a, true);
    const TaskTemplate = { ContainerSpec: { Image: 'web:1' }, Placement: { Constraints: [`node.id==${a}`] } };
    const { ID } = world.createService(web(1, { TaskTemplate }));
    world.run(5);
    expect(only(world.live(ID)).Status.Err).toContain('disk pressure on 1 node');
    setPressure(world, a, false);
    world.run(5);
    expect(world.running(ID)).toHaveLength(1);
  });

  test('avoids a broken data path only for tasks that use it', () => {
    const { world, a, b, c } = threeNodes();
    const Target = world.createNetwork({ Name: 'backend', Driver: 'overlay' }).ID;
    setConditions(world, a, 'data-path-unreachable');
    const plain = world.createService(web(3)).ID;
    const TaskTemplate = { ContainerSpec: { Image: 'web:1' }, Networks: [{ Target }] };
    const attached = world.createService(web(3, { Name: 'attached', TaskTemplate })).ID;
    world.run(5);
    expect(nodesOf(world.running(plain))).toEqual(new Set([a, b, c]));
    expect(nodesOf(world.running(attached))).toEqual(new Set([b, c]));
  });

  test('prefers the healthy node if most nodes have a condition, and uses the others once it is full', () => {
    const { world, a, b, c } = threeNodes();
    for (const id of [a, b]) setConditions(world, id, 'disk-stalled');
    const free = world.createService(web(3)).ID;
    const TaskTemplate = { ContainerSpec: { Image: 'web:1' }, Placement: { MaxReplicas: 1 } };
    const spread = world.createService(web(3, { Name: 'spread', TaskTemplate })).ID;
    world.run(5);
    expect(nodesOf(world.running(free))).toEqual(new Set([c]));
    expect(nodesOf(world.running(spread))).toEqual(new Set([a, b, c]));
  });

  test('never tolerates the rare condition of a node that cannot start tasks', () => {
    const { world, a, b, c } = threeNodes();
    setConditions(world, a, 'disk-pressure', 'disk-unwritable');
    for (const id of [b, c]) setPressure(world, id, true);
    const { ID } = world.createService(web(6));
    world.run(5);
    expect(world.running(ID)).toHaveLength(6);
    expect(nodesOf(world.running(ID))).toEqual(new Set([b, c]));
  });

  test('starts and updates a global service once most nodes have the condition', () => {
    const { world, a, b } = threeNodes();
    setPressure(world, a, true);
    const { ID } = world.createService(globalWeb());
    world.run(5);
    expect(world.running(ID)).toHaveLength(2);
    setPressure(world, b, true);
    world.run(5);
    expect(world.running(ID)).toHaveLength(3);
    world.updateService(ID, toImageWith('web:2', { Parallelism: 1 }));
    world.run(60);
    const versions = world.running(ID).map(({ Internal }) => Internal.SpecVersion);
    expect(versions).toEqual(Array(3).fill(world.service(ID).Internal.SpecVersion));
  });
});

describe('a task that its node does not start', () => {
  function stuckTask(spec: Partial<ServiceSpec> = {}) {
    const world = new World();
    const broken = world.addNode().ID;
    world.agents.powerOff(broken);
    const { ID } = world.createService(web(1, spec));
    world.run(1);
    const other = world.addNode().ID;
    world.run(60);
    expect(only(world.live(ID)).NodeID).toBe(broken);
    return { world, ID, broken, other };
  }

  test.each([false, true])('is replaced on another node after a while (leader change: %s)', (changesLeader) => {
    const { world, ID, broken, other } = stuckTask();
    const stuck = only(world.live(ID)).ID;
    setConditions(world, broken, 'engine-unresponsive');
    world.run(STUCK_SECONDS / 2);
    expect(only(world.live(ID)).ID).toBe(stuck);
    if (changesLeader) world.changeLeader();
    world.run(STUCK_SECONDS + 5);
    expect(only(world.running(ID)).NodeID).toBe(other);
    expect(world.view.get('task', stuck)?.Status).toMatchObject({
      State: 'shutdown',
      Err: 'unresponsive engine: the cause',
    });
  });

  test('stays if the condition ends soon', () => {
    const { world, ID, broken } = stuckTask();
    setConditions(world, broken, 'engine-unresponsive');
    world.run(STUCK_SECONDS / 2);
    setConditions(world, broken);
    world.run(60);
    expect(world.tasks(ID)).toHaveLength(1);
  });

  test('stays until a better node exists', () => {
    const { world, ID, broken, other } = stuckTask();
    for (const id of [broken, other]) setConditions(world, id, 'disk-stalled');
    world.run(60);
    expect(world.tasks(ID)).toHaveLength(1);
    setConditions(world, other);
    world.run(STUCK_SECONDS + 5);
    expect(only(world.running(ID)).NodeID).toBe(other);
  });

  test('stays while its container runs and waits for a health check', () => {
    const { world, ID, broken } = stuckTask();
    const ContainerStatus = { ContainerID: 'c1', PID: 42 } as NonNullable<TaskStatus['ContainerStatus']>;
    reportStatus(world, only(world.live(ID)), { State: 'starting', ContainerStatus });
    setConditions(world, broken, 'disk-unwritable');
    world.run(60);
    expect(world.tasks(ID)).toHaveLength(1);
  });

  test.each([
    ['preparing', 1],
    ['starting', 0],
  ] as const)('without restarts, is replaced only if it cannot have run (%s)', (State, running) => {
    const { world, ID, broken } = stuckTask(neverRestarted);
    reportStatus(world, only(world.live(ID)), { State });
    setConditions(world, broken, 'starts-stalled');
    world.run(60);
    expect(world.running(ID)).toHaveLength(running);
  });

  test('does not fail the update that created it', () => {
    const world = new World();
    const first = world.addNode().ID;
    const { ID } = world.createService(web(1));
    world.run(5);
    const broken = world.addNode().ID;
    world.agents.powerOff(broken);
    world.changeNode(first, (node) => ({ ...node, Spec: { ...node.Spec, Availability: 'pause' } }));
    world.updateService(ID, toImageWith('web:2', { Order: 'start-first', FailureAction: 'pause' }));
    world.run(5);
    expect(nodesOf(world.live(ID))).toEqual(new Set([first, broken]));
    const healthy = world.addNode().ID;
    setConditions(world, broken, 'network-failing');
    world.run(60);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    expect(only(world.running(ID)).NodeID).toBe(healthy);
  });
});

describe('a task with a local volume', () => {
  function failAtHome(type: ConditionType) {
    const world = new World();
    const home = world.addNode().ID;
    const { ID } = world.createService(web(1, withVolume));
    world.run(5);
    world.addNodes(2);
    setConditions(world, home, type);
    world.agents.powerOff(home);
    world.agents.exit(only(world.live(ID)), 1);
    world.run(300);
    expect(world.tasks(ID)).toHaveLength(2);
    return { world, ID, home };
  }

  test.each(['disk-pressure', 'starts-stalled'] as const)('keeps trying on its node despite %s', (type) => {
    const { world, ID, home } = failAtHome(type);
    expect(only(world.live(ID))).toMatchObject({ NodeID: home, Status: { State: 'assigned' } });
  });

  test('waits with the reason until its node can start it', () => {
    const { world, ID, home } = failAtHome('disk-unwritable');
    expect(only(world.live(ID)).Status).toMatchObject({
      State: 'pending',
      Err: expect.stringMatching(/^waiting for .* which has the data .*\(unwritable disk: the cause\)$/),
    });
    setConditions(world, home);
    world.run(5);
    expect(only(world.live(ID)).NodeID).toBe(home);
  });
});

describe('reports of unreachable peers', () => {
  const isolated = (world: World) =>
    [...world.view.list('node')].filter((node) => conditionsOf(node).length > 0).map(({ ID }) => ID);
  const reachNone = (world: World, id: NodeId, ...Nodes: NodeId[]) =>
    report(world, id, { UnreachablePeers: { Nodes, ReachesNone: true } });

  test('count only against the node that reaches none of several peers, until it reaches one', () => {
    const { world, a, b, c } = threeNodes();
    reachNone(world, a, b, c);
    reachNone(world, b, a);
    reachNone(world, c, a, a);
    world.run(1);
    expect(isolated(world)).toEqual([a]);
    report(world, a, { UnreachablePeers: { Nodes: [b], ReachesNone: false } });
    world.run(1);
    expect(isolated(world)).toEqual([]);
  });

  test('do not count peers that are down', () => {
    const { world, a, b, c } = threeNodes();
    reachNone(world, a, b, c);
    world.run(1);
    world.changeNode(b, (node) => ({ ...node, Status: { State: 'down' } }));
    world.run(1);
    expect(isolated(world)).toEqual([]);
  });

  test('blame no node if none reaches another', () => {
    const { world, a, b, c } = threeNodes();
    reachNone(world, a, b, c);
    reachNone(world, b, a, c);
    reachNone(world, c, a, b);
    world.run(1);
    expect(isolated(world)).toEqual([]);
  });
});

test.each(['stop-first', 'start-first'] as const)(
  'a %s update of a global service skips a node until its disk pressure ends',
  (Order) => {
    const world = new World();
    const full = world.addNode().ID;
    world.addNodes(2);
    const { ID } = world.createService(globalWeb());
    world.run(5);
    const runningOnFull = () => only(world.running(ID).filter(({ NodeID }) => NodeID === full));
    const old = runningOnFull().ID;
    const countUpdated = () =>
      world.running(ID).filter(({ Internal }) => Internal.SpecVersion === world.service(ID).Internal.SpecVersion)
        .length;
    setPressure(world, full, true);
    world.updateService(ID, toImageWith('web:2', { Order, Parallelism: 1 }));
    world.run(60);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    expect(countUpdated()).toBe(2);
    // Any change to the node makes the global loop check it again.
    world.changeNode(full, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { zone: 'a' } } }));
    world.run(10);
    expect(runningOnFull().ID).toBe(old);
    setPressure(world, full, false);
    world.run(10);
    expect(countUpdated()).toBe(3);
  },
);
