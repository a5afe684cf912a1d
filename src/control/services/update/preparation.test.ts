import { describe, expect, test } from 'vitest';
import { settledWorld } from '../../../../test/support/control/settled.ts';
import { globalWeb, toImage, toImageWith, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { isAwaitedReplacement, type ServiceId, type ServiceSpec } from '../../../model/index.ts';
import { describePreparation } from '../../replicas/state/index.ts';
import { describeFailedUpdate } from './failure.ts';

const ROUTE = { 'ruche.http.host': 'a.test', 'ruche.http.port': '80' };
const DATA = { Type: 'volume', Source: 'data', Target: '/data' } as const;
const HOST_PORT = { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' as const }] };

function running(spec: ServiceSpec, nodes = 2) {
  const world = new World();
  world.addNodes(nodes);
  if (spec.Labels === ROUTE) world.createNetwork({ Name: 'ingress', Ingress: true });
  const { ID } = world.createService(spec);
  world.run(10);
  world.transcript();
  return { world, ID, old: world.live(ID).map((task) => task.ID) };
}

const servingIds = (world: World, id: ServiceId) =>
  world.running(id).flatMap(({ ID, DesiredState }) => (DesiredState === 'running' ? ID : []));

const withData = web(1, { TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts: [DATA] } } });
const startFirst = { Parallelism: 1, Order: 'start-first' } as const;
const toNextImage = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, Image: 'web:2' } },
});

describe.each<[string, ServiceSpec, number]>([
  ['a replica', web(1), 2],
  ['a replica with data', withData, 2],
  ['a global service', globalWeb(), 2],
  ['a start-first replica that needs its host port', web(1, { EndpointSpec: HOST_PORT, UpdateConfig: startFirst }), 1],
  [
    'a start-first replica with data and a host port',
    { ...withData, EndpointSpec: HOST_PORT, UpdateConfig: startFirst },
    2,
  ],
])('the update of %s', (_name, spec, nodes) => {
  test('stops nothing until the download has ended, also across a change of the leader', () => {
    const { world, ID, old } = running(spec, nodes);
    world.agents.setBehavior('web:2', { fetchMs: 40_000 });
    world.updateService(ID, toNextImage);
    world.run(20);
    world.changeLeader();
    world.run(19);
    expect(servingIds(world, ID)).toEqual(old);
    expect(describePreparation(world.view, world.service(ID))?.message).toContain('is fetching the new version');
    world.run(60);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    expect(servingIds(world, ID).filter((id) => !old.includes(id))).toHaveLength(old.length);
  });

  test('fails if the download fails, and the old tasks keep running', () => {
    const { world, ID, old } = running(spec, nodes);
    world.agents.setBehavior('web:2', { failsToFetch: true });
    world.updateService(ID, toNextImage);
    world.run(120);
    expect(world.service(ID).UpdateStatus?.State).toBe('paused');
    expect(describeFailedUpdate(world.view, world.service(ID)).message).toBe('No such image: web:2');
    expect(servingIds(world, ID)).toEqual(old);
    world.rollBackService(ID);
    world.run(60);
    expect(world.live(ID).map((task) => task.ID)).toEqual(old);
  });
});

test('a rollback is prepared too', () => {
  const { world, ID } = settledWorld(1);
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  const current = servingIds(world, ID);
  world.agents.setBehavior('web:1', { failsToFetch: true });
  world.rollBackService(ID);
  world.run(30);
  expect([world.service(ID).UpdateStatus?.State, servingIds(world, ID)]).toEqual(['rollback_paused', current]);
});

test('a download that exceeds the deadline fails the update', () => {
  const { world, ID, old } = running(web(1, { Labels: { 'ruche.update.deadline': '1m' } }));
  world.agents.setBehavior('web:2', { fetchMs: 3_600_000 });
  world.updateService(ID, toImage('web:2'));
  world.run(59);
  expect(world.service(ID).UpdateStatus?.State).toBe('updating');
  world.run(2);
  expect(describeFailedUpdate(world.view, world.service(ID)).message).toContain('did not arrive within 60 s');
  expect(servingIds(world, ID)).toEqual(old);
});

test('the parallelism limits the slots that are being prepared', () => {
  const { world, ID } = settledWorld(6);
  world.agents.setBehavior('web:2', { fetchMs: 5_000 });
  world.updateService(ID, toImageWith('web:2', { Parallelism: 2 }));
  world.run(1);
  expect(world.live(ID).filter(({ Internal }) => Internal.Preparation !== undefined)).toHaveLength(2);
});

test('the replacement goes to the node that was prepared, and the preparation of a canceled update is removed', () => {
  const { world, ID } = settledWorld(1, 3);
  world.agents.setBehavior('web:2', { fetchMs: 5_000 });
  const elsewhere = { Constraints: [`node.id!=${world.assignedTask(ID).NodeID}`] };
  const move = (spec: ServiceSpec) => ({
    ...spec,
    TaskTemplate: { ...toNextImage(spec).TaskTemplate, Placement: elsewhere },
  });
  world.updateService(ID, move);
  world.run(1);
  world.rollBackService(ID);
  world.run(10);
  expect(world.assignedTask(ID).Internal.Preparation).toBeUndefined();

  world.updateService(ID, move);
  world.run(1);
  const { Preparation } = world.assignedTask(ID).Internal;
  const prepared = Preparation?.State === 'fetching' ? Preparation.NodeID : expect.unreachable('nothing is fetched');
  // The other node would now be the better choice.
  world.createService({
    ...web(2, { TaskTemplate: { Placement: { Constraints: [`node.id==${prepared}`] } } }),
    Name: 'other',
  });
  world.run(20);
  expect(world.assignedTask(ID).NodeID).toBe(prepared);
});

describe('a drain', () => {
  test('stops its tasks once other nodes have the image, and spreads them', () => {
    const { world, ID, old } = running(web(4), 1);
    const drained = world.assignedTask(ID).NodeID;
    world.addNodes(2);
    world.agents.setBehavior('web:1', { fetchMs: 40_000 });
    world.setAvailability(drained, 'drain');
    world.run(39);
    expect(servingIds(world, ID)).toEqual(old);
    world.run(10);
    const byNode = Map.groupBy(world.running(ID), ({ NodeID }) => NodeID);
    expect([byNode.has(drained), ...Array.from(byNode.values(), ({ length }) => length)]).toEqual([false, 2, 2]);
  });

  test('repeats a failed download, and gives up after its timeout', () => {
    const { world, ID, old } = running(web(1, { Labels: { 'ruche.drain.timeout': '2m' } }));
    world.agents.setBehavior('web:1', { failsToFetch: true });
    world.setAvailability(world.assignedTask(ID).NodeID, 'drain');
    world.run(100);
    expect(servingIds(world, ID)).toEqual(old);
    world.agents.setBehavior('web:1', {});
    world.run(18);
    const [moved] = servingIds(world, ID);
    expect(old).not.toContain(moved);

    world.addNode();
    world.agents.setBehavior('web:1', { failsToFetch: true });
    world.setAvailability(world.assignedTask(ID).NodeID, 'drain');
    world.run(119);
    expect(servingIds(world, ID)).toEqual([moved]);
    world.run(2);
    expect(servingIds(world, ID)).not.toContain(moved);
  });
});

describe('requests wait for the replacement', () => {
  const changes: Record<string, [isAwaited: boolean, (world: World, id: ServiceId) => void]> = {
    'an update': [true, (world, id) => world.updateService(id, toImage('web:2'))],
    'a drain': [true, (world, id) => world.setAvailability(world.assignedTask(id).NodeID, 'drain')],
    'a crash': [false, (world, id) => world.agents.exit(world.assignedTask(id), 1)],
    'the loss of a node': [false, (world, id) => world.loseNode(world.assignedTask(id).NodeID)],
  };

  test.each(Object.entries(changes))('only if it is planned: %s', (_name, [isAwaited, change]) => {
    const { world, ID } = running(web(1, { Labels: ROUTE }));
    change(world, ID);
    world.settle();
    expect(world.live(ID).map(isAwaitedReplacement)).toEqual([isAwaited]);
    world.run(30);
    expect(world.tasks(ID).filter(isAwaitedReplacement)).toEqual([]);
  });
});

test('a task with data keeps running if its node is under disk pressure and cannot download the new image', () => {
  const { world, ID, old } = running(withData, 3);
  const nodeId = world.running(ID)[0]?.NodeID ?? expect.unreachable();
  const Internal = { DiskPressure: { Path: '/', Resource: 'space' } } as const;
  world.changeNode(nodeId, (node) => ({ ...node, Description: { ...node.Description, Internal } }));
  world.agents.setBehavior('web:2', { failsToFetch: true });
  world.updateService(ID, toNextImage);
  world.run(1);
  expect(world.live(ID).map((task) => task.ID)).toEqual(old);
  world.run(120);
  expect(servingIds(world, ID)).toEqual(old);
  const failed = [...world.view.tasksOfService(ID)].filter(({ Status }) => Status.State === 'rejected');
  expect(failed.map(({ NodeID }) => NodeID)).toEqual([nodeId]);
});
