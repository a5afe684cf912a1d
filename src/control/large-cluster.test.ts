import { expect, test, vi } from 'vitest';
import { globalWeb, toImageWith, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import type { ServiceSpec, Task } from '../model/index.ts';
import { AddressState } from './network/allocator/address-state.ts';
import { MAX_OBJECTS_PER_PASS } from './runtime/loop.ts';
import { StagedView } from './runtime/staged-view.ts';

/** Counts the store queries that the control loops make in one reconciliation, after `change`. */
function countQueries(world: World, change: () => void): number {
  change();
  const spies = (['get', 'tasksOfSlot', 'tasksOfNode'] as const).map((name) => vi.spyOn(world.store, name));
  world.settle();
  const calls = spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
  for (const spy of spies) spy.mockRestore();
  return calls;
}

function setState(world: World, tasks: readonly Task[], State: Task['Status']['State']): void {
  for (const task of tasks) {
    const object = { ...task, Status: { ...task.Status, State } };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
  }
}

/** Counts the queries for a task failure and a node change that have nothing to do with the other tasks. */
function countUnrelatedQueries(world: World): number {
  const { ID: node } = world.addNode({ labels: { pool: 'other' } });
  const TaskTemplate = { Placement: { Constraints: ['node.labels.pool==other'] } };
  const { ID } = world.createService(web(1, { Name: 'other', TaskTemplate }));
  world.settle();
  return countQueries(world, () => {
    setState(world, world.live(ID), 'failed');
    world.setAvailability(node, 'pause');
  });
}

const IN_MAIN_POOL = { Constraints: ['node.labels.pool==main'] };
const MAIN_POOL = { labels: { pool: 'main' } };

test('an unrelated change does not reevaluate the tasks that wait for their volumes', () => {
  const queriesWith = (replicas: number) => {
    const world = new World();
    const { ID: node } = world.addNode(MAIN_POOL);
    const ContainerSpec = { Image: 'web:1', Mounts: [{ Type: 'volume' as const, Source: 'data', Target: '/data' }] };
    const Labels = { 'ruche.volume.affinity': 'require' };
    const { ID } = world.createService(
      web(replicas, { Labels, TaskTemplate: { ContainerSpec, Placement: IN_MAIN_POOL } }),
    );
    world.run(5);
    world.setAvailability(node, 'drain');
    world.run(5);
    expect(world.live(ID).filter(({ Status }) => Status.Err?.startsWith('waiting for host1'))).toHaveLength(replicas);
    const queries = countUnrelatedQueries(world);
    world.setAvailability(node, 'active');
    world.run(5);
    expect(world.running(ID)).toHaveLength(replicas);
    return queries;
  };
  expect(queriesWith(20)).toBe(queriesWith(2));
});

test('an unrelated change does not reevaluate the global tasks that wait for capacity', () => {
  const queriesWith = (nodes: number) => {
    const world = new World(1, { isBare: true });
    world.addNodes(nodes, MAIN_POOL);
    const TaskTemplate = { Placement: IN_MAIN_POOL, Resources: { Reservations: { NanoCPUs: 64e9 } } };
    const { ID } = world.createService(globalWeb({ TaskTemplate }));
    world.settle();
    expect(world.live(ID).filter(({ Status }) => Status.State === 'pending')).toHaveLength(nodes);
    return countUnrelatedQueries(world);
  };
  expect(queriesWith(20)).toBe(queriesWith(2));
});

test('replacing a task on an overlay network does not read the other tasks of its node', () => {
  const world = new World(1, { isBare: true });
  world.addNode();
  const network = world.createNetwork({ Name: 'net' });
  const { ID } = world.createService(web(5, { TaskTemplate: { Networks: [{ Target: network.ID }] } }));
  world.settle();
  setState(world, world.live(ID).slice(0, 1), 'failed');
  const scans = vi.spyOn(world.store, 'tasksOfNode');
  world.settle();
  expect(world.tasks(ID)).toHaveLength(6);
  expect(scans).not.toHaveBeenCalled();
});

test('a start-first update that falls back to stop-first does not scan the service for each slot', () => {
  const world = new World();
  world.addNodes(6);
  const EndpointSpec: ServiceSpec['EndpointSpec'] = {
    Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }],
  };
  const { ID } = world.createService(web(6, { EndpointSpec }));
  world.run(5);
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first' }));
  const scans = vi.spyOn(StagedView.prototype, 'tasksOfService');
  world.run(120);
  expect(world.service(ID).UpdateStatus?.Message).toMatch(/^update completed \(start-first fell back/);
  expect(scans).not.toHaveBeenCalled();
  scans.mockRestore();
});

test('draining nodes one by one rewrites many pending tasks once, with the final reason', () => {
  const world = new World(1, { isBare: true });
  const nodes = world.addNodes(10);
  const { ID } = world.createService(web(300, { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 64e9 } } } }));
  world.settle();
  let writes = 0;
  world.store.onCommit(({ changes }) => {
    writes += changes.filter(({ table }) => table === 'task').length;
  });
  for (const node of nodes.slice(0, 4)) {
    world.setAvailability(node.ID, 'drain');
    world.run(0.1);
  }
  world.run(10);
  expect(writes).toBe(300);
  expect([...new Set(world.live(ID).map(({ Status }) => Status.Err))]).toEqual([
    'no suitable node (insufficient resources on 6 nodes; 4 nodes not available for new tasks)',
  ]);
});

test('releases a backlog of expired address cooldowns in bounded steps', () => {
  const world = new World(1, { isBare: true });
  const { ID } = world.createNetwork({ Name: 'net', IPAM: { Config: [{ Subnet: '10.1.0.0/16' }] } });
  world.settle();
  const addresses = new AddressState();
  addresses.syncNetwork(world.network(ID), ID);
  for (let at = 0; at <= MAX_OBJECTS_PER_PASS; at++)
    addresses.startCooldown(ID, `10.1.${1 + (at >> 8)}.${at & 255}/16`, 0);
  const expire = () => {
    addresses.expireCooldowns(1);
    return addresses.takeFreed().get(ID);
  };
  expect([expire(), expire(), expire()]).toEqual([MAX_OBJECTS_PER_PASS, 1, undefined]);
});
