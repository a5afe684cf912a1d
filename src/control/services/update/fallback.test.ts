import { describe, expect, test } from 'vitest';
import { globalWeb, toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceId, ServiceSpec } from '../../../model/index.ts';

const startFirst = { Parallelism: 1, Order: 'start-first' } as const;
const gpu = [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }];
const onePerNode: ServiceSpec = { TaskTemplate: { Placement: { MaxReplicas: 1 } } };

/** With each of these settings, a node can run only one task of the service. */
const limits: ReadonlyArray<readonly [string, ServiceSpec]> = [
  ['a host port', { EndpointSpec: { Ports: [{ PublishMode: 'host', PublishedPort: 80, TargetPort: 80 }] } }],
  ['max replicas per node', onePerNode],
  ['a CPU reservation', { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 3e9 } } } }],
  ['a memory reservation', { TaskTemplate: { Resources: { Reservations: { MemoryBytes: 3 * 2 ** 30 } } } }],
  ['a generic resource', { TaskTemplate: { Resources: { Reservations: { GenericResources: gpu } } } }],
];

function setup(nodes: number, spec: ServiceSpec) {
  const world = new World();
  world.addNodes(nodes, { generic: gpu });
  const { ID } = world.createService({ UpdateConfig: startFirst, RollbackConfig: startFirst, ...spec });
  world.run(10);
  return { world, ID };
}

/** Runs an update, and returns the lowest and highest number of running tasks during it. */
function update(world: World, id: ServiceId, change: (spec: ServiceSpec) => ServiceSpec = toImage('web:2')) {
  const counts: number[] = [];
  world.store.onCommit(() => counts.push(world.running(id).length));
  world.updateService(id, change);
  world.run(60);
  return [Math.min(...counts), Math.max(...counts)];
}

const FELL_BACK = 'update completed (start-first fell back to stop-first, because an old task blocked its replacement)';

describe.each(limits)('start-first with %s', (_limit, limit) => {
  test.each([
    ['replicated', web(2, limit)],
    ['global', globalWeb(limit)],
  ])('falls back to stop-first for a %s service without a spare node', (_mode, spec) => {
    const { world, ID } = setup(2, spec);
    expect(update(world, ID)).toEqual([1, 2]);
    const { UpdateStatus, Internal } = world.service(ID);
    expect(UpdateStatus?.Message).toBe(FELL_BACK);
    expect(world.running(ID).map((task) => task.Internal.SpecVersion)).toEqual(Array(2).fill(Internal.SpecVersion));
    expect(world.tasks(ID).filter(({ Status }) => Status.Err?.startsWith('fell back to stop-first'))).toHaveLength(2);
  });

  test.each([1, 0])('keeps all replicas running with one spare node and parallelism %i', (Parallelism) => {
    const { world, ID } = setup(4, web(3, { ...limit, UpdateConfig: { ...startFirst, Parallelism } }));
    expect(update(world, ID)[0]).toBe(3);
    expect(world.service(ID).UpdateStatus?.Message).toBe('update completed');
  });
});

const specVersions = (world: World, id: ServiceId) =>
  new Set(world.live(id).map(({ Internal }) => Internal.SpecVersion));

describe.each(['start-first', 'stop-first'] as const)('%s with more replicas than capacity', (Order) => {
  const UpdateConfig = { Parallelism: 1, Order };

  test.each(limits)('updates every slot, one running task at a time, with %s', (_limit, limit) => {
    const { world, ID } = setup(3, web(5, { ...limit, UpdateConfig }));
    expect(update(world, ID)).toEqual([2, 3]);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    expect(specVersions(world, ID)).toEqual(new Set([world.service(ID).Internal.SpecVersion]));
    expect(world.running(ID)).toHaveLength(3);
  });

  test('updates every slot of a service whose network is full, across a leader change', () => {
    const world = new World();
    world.addNode();
    const network = world.createNetwork({ Name: 'small', IPAM: { Config: [{ Subnet: '10.9.0.0/29' }] } });
    const { ID } = world.createService(web(4, { UpdateConfig, TaskTemplate: { Networks: [{ Target: network.ID }] } }));
    world.run(10);
    world.updateService(ID, toImage('web:2'));
    world.run(3);
    world.changeLeader();
    expect(update(world, ID, (spec) => spec)).toEqual([2, 3]);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    expect(specVersions(world, ID)).toEqual(new Set([world.service(ID).Internal.SpecVersion]));
  });

  test('repeated updates to specs that fit nowhere stop at most one task', () => {
    const { world, ID } = setup(3, web(4, { ...onePerNode, UpdateConfig }));
    for (const disk of ['a', 'b', 'c']) {
      const Placement = { MaxReplicas: 1, Constraints: [`node.labels.disk==${disk}`] };
      world.updateService(ID, (spec) => toImage(`web:${disk}`)({ ...spec, TaskTemplate: { Placement } }));
      world.run(60);
      expect(world.running(ID).length).toBeGreaterThanOrEqual(2);
      expect(world.service(ID).UpdateStatus?.State).toBe('updating');
    }
  });
});

test('start-first falls back to stop-first when the old task has the last address of a network', () => {
  const world = new World();
  world.addNode();
  const network = world.createNetwork({ Name: 'small', IPAM: { Config: [{ Subnet: '10.9.0.0/29' }] } });
  const { ID } = world.createService(
    web(3, { UpdateConfig: startFirst, TaskTemplate: { Networks: [{ Target: network.ID }] } }),
  );
  world.run(10);
  expect(update(world, ID)).toEqual([2, 3]);
  expect(world.service(ID).UpdateStatus?.Message).toBe(FELL_BACK);
});

test('keeps the old task while its address would only be reserved for another node', () => {
  const world = new World();
  world.addNode();
  const network = world.createNetwork({ Name: 'small', IPAM: { Config: [{ Subnet: '10.9.0.0/29' }] } });
  const { ID } = world.createService(
    web(3, { UpdateConfig: startFirst, TaskTemplate: { Networks: [{ Target: network.ID }] } }),
  );
  world.run(10);
  const spare = world.addNode();
  expect(update(world, ID)).toEqual([3, 3]);
  expect(world.live(ID).filter(({ Status }) => Status.Err?.includes('a network with a larger'))).toHaveLength(1);
  world.removeNode(spare.ID);
  world.run(60);
  expect(world.service(ID).UpdateStatus?.Message).toBe(FELL_BACK);
});

test('keeps the old task while the new one could not start without it either', () => {
  const { world, ID } = setup(1, web(1, onePerNode));
  const old = world.assignedTask(ID);
  const Placement = { MaxReplicas: 1, Constraints: ['node.labels.disk==ssd'] };
  expect(update(world, ID, (spec) => toImage('web:2')({ ...spec, TaskTemplate: { Placement } }))).toEqual([1, 1]);
  expect(world.running(ID)).toEqual([old]);
  world.changeLeader();
  world.changeNode(old.NodeID, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { disk: 'ssd' } } }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.Message).toBe(FELL_BACK);
});

test('slots that missed the update deadline still fall back one at a time', () => {
  const Labels = { 'ruche.update.deadline': '5s' };
  const UpdateConfig = { ...startFirst, FailureAction: 'continue' } as const;
  const { world, ID } = setup(3, web(3, { ...onePerNode, Labels, UpdateConfig }));
  const Placement = { MaxReplicas: 1, Constraints: ['node.labels.disk==ssd'] };
  const counts: number[] = [];
  world.store.onCommit(() => counts.push(world.running(ID).length));
  world.updateService(ID, (spec) => toImage('web:2')({ ...spec, TaskTemplate: { Placement } }));
  world.run(12);
  for (const NodeID of world.running(ID).flatMap((task) => task.NodeID ?? []))
    world.changeNode(NodeID, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { disk: 'ssd' } } }));
  world.run(90);
  expect(Math.min(...counts)).toBe(2);
  const { SpecVersion } = world.service(ID).Internal;
  expect(world.running(ID).map((task) => task.Internal.SpecVersion)).toEqual(Array(3).fill(SpecVersion));
});

test('a task that fails after a fallback triggers the rollback', () => {
  const { world, ID } = setup(1, web(1, { ...onePerNode, UpdateConfig: { ...startFirst, FailureAction: 'rollback' } }));
  world.agents.setBehavior('web:2', { exitsAfterMs: 2_000, exitCode: 1 });
  update(world, ID);
  expect(world.service(ID).UpdateStatus?.State).toBe('rollback_completed');
  expect(world.running(ID)).toHaveLength(1);
});

test('a pending global task is replaced when an update corrects its platform', () => {
  const placed = (OS: string) => globalWeb({ TaskTemplate: { Placement: { Platforms: [{ OS }] } } });
  const { world, ID } = setup(1, placed('windows'));
  expect(update(world, ID, () => placed('linux'))).toEqual([0, 1]);
});

test('falls back to stop-first if the node keeps a second server from opening the files of the old one', () => {
  const { world, ID } = setup(1, web(1));
  const [old] = world.running(ID);
  world.updateService(ID, toImage('web:2'));
  world.settle();
  const next = world.live(ID).find((task) => task.ID !== old?.ID) ?? expect.unreachable();
  const waiting = {
    State: 'starting',
    Err: 'waiting for the previous task',
    ErrReason: 'predecessor-running',
  } as const;
  const object = { ...next, Status: { ...next.Status, ...waiting } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
  world.settle();
  expect(world.live(ID)).toMatchObject([{ DesiredState: 'ready', Internal: { StartAfter: old?.ID } }]);
  world.run(60);
  expect(world.service(ID).UpdateStatus?.Message).toBe(FELL_BACK);
});
