import { expect, test } from 'vitest';
import { only } from '../../../test/support/control/drain-scenario.ts';
import { globalWeb, toImageWith, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { NodeId, ServiceSpec, Task } from '../../model/index.ts';
import { replaceTask } from '../tasks/index.ts';

const NO_SPACE = 'no space left on device (will try again)';
const withVolume = {
  TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
} satisfies Partial<ServiceSpec>;

function setPressure(world: World, id: NodeId, hasPressure: boolean): void {
  const Internal = hasPressure ? { DiskPressure: { Path: '/var/lib/ruche', Resource: 'space' as const } } : {};
  world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal } }));
}

function reportBlocked(world: World, task: Task, Err: string): void {
  world.apply([replaceTask(task, { ...task, Status: { ...task.Status, Err } })]);
}

/** Creates a service whose task is assigned to a node that does not start it, and a second node. */
function blockedTask(Err: string) {
  const world = new World();
  const full = world.addNode().ID;
  world.agents.powerOff(full);
  const { ID } = world.createService(web(1));
  world.run(1);
  const other = world.addNode().ID;
  reportBlocked(world, only(world.live(ID)), Err);
  world.run(10);
  return { world, ID, full, other };
}

test('assigns no new tasks to a node under disk pressure, and keeps its running tasks', () => {
  const world = new World();
  const node = world.addNode().ID;
  const running = world.createService(web(1)).ID;
  world.run(5);
  setPressure(world, node, true);
  const late = world.createService(web(1, { Name: 'late' })).ID;
  world.run(5);
  expect(world.running(running)).toHaveLength(1);
  expect(only(world.live(late)).Status.Err).toBe('no suitable node (disk pressure on 1 node)');
  setPressure(world, node, false);
  world.run(5);
  expect(world.running(late)).toHaveLength(1);
});

test.each([
  false,
  true,
])('replaces a task that is out of space on another node (leader change: %s)', (changesLeader) => {
  const { world, ID, full, other } = blockedTask(NO_SPACE);
  expect(only(world.live(ID)).NodeID).toBe(full);
  setPressure(world, full, true);
  if (changesLeader) world.changeLeader();
  world.run(10);
  expect(only(world.running(ID)).NodeID).toBe(other);
  expect(world.tasks(ID)[0]?.Status).toMatchObject({
    State: 'rejected',
    Err: expect.stringContaining('disk pressure'),
  });
});

test('keeps a task that is blocked for another reason', () => {
  const { world, ID, full } = blockedTask('the engine is not responding');
  setPressure(world, full, true);
  world.run(10);
  expect(only(world.tasks(ID)).Status.State).toBe('assigned');
});

test('keeps a task on the node that has its volume', () => {
  const world = new World();
  const home = world.addNode().ID;
  const { ID } = world.createService(web(1, withVolume));
  world.run(5);
  world.addNode();
  setPressure(world, home, true);
  world.agents.powerOff(home);
  world.agents.exit(only(world.live(ID)), 1);
  world.run(1);
  reportBlocked(world, only(world.live(ID)), NO_SPACE);
  world.run(60);
  expect(world.tasks(ID)).toHaveLength(2);
  expect(only(world.live(ID))).toMatchObject({ NodeID: home, Status: { State: 'assigned' } });
});

test.each([
  'stop-first',
  'start-first',
] as const)('a %s update of a global service skips a node until its disk pressure ends', (Order) => {
  const world = new World();
  const full = world.addNode().ID;
  world.addNodes(2);
  const { ID } = world.createService(globalWeb());
  world.run(5);
  const runningOnFull = () => only(world.running(ID).filter(({ NodeID }) => NodeID === full));
  const old = runningOnFull().ID;
  const countUpdated = () =>
    world.running(ID).filter(({ Internal }) => Internal.SpecVersion === world.service(ID).Internal.SpecVersion).length;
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
});
