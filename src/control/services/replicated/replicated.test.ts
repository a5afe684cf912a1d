import { expect, test } from 'vitest';
import { toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { gateOnly } from '../../../../test/support/skip.ts';
import { encodeTransaction } from '../../../store/index.ts';
import { MAX_CHANGES_PER_PASS } from '../../runtime/worklist.ts';

test('creates and assigns the tasks of a new service in one Raft entry', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(3));
  world.settle();
  expect(world.entries).toBe(1);
  const placed = 'scheduler assigned task to node';
  expect(world.tasks(ID).map(({ Slot, Status }) => [Slot, Status.State, Status.Message])).toEqual([
    [1, 'assigned', placed],
    [2, 'assigned', placed],
    [3, 'assigned', placed],
  ]);
});

test('scales up into the lowest free slots', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(2));
  world.run(5);
  world.transcript();
  world.updateService(ID, toReplicas(4));
  world.run(5);
  expect(world.transcript()).toEqual([
    '5 web.3.a created, desired running',
    '5 web.4.a created, desired running',
    '6 web.3.a running',
    '6 web.4.a running',
  ]);
});

test('limits the tasks created per pass, whatever the replica count', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(2));
  world.settle();
  world.updateService(ID, toReplicas(Number.MAX_SAFE_INTEGER));
  const created = world.decide().flatMap(({ changes }) => changes);
  expect(created).toHaveLength(MAX_CHANGES_PER_PASS);
  const slots = created.map((change) => (change.kind === 'put' && change.table === 'task' ? change.object.Slot : 0));
  expect([slots[0], slots.at(-1)]).toEqual([3, MAX_CHANGES_PER_PASS + 2]);
});

test('scales down to one task per node and deletes the removed tasks after they stop', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(5));
  world.run(5);
  world.updateService(ID, toReplicas(2));
  world.run(5);
  expect(world.tasks(ID)).toHaveLength(2);
  expect(new Set(world.running(ID).map(({ NodeID }) => NodeID)).size).toBe(2);
  expect(world.service(ID).UpdateStatus).toBeUndefined();
});

test('scales down tasks that are not running first', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(3));
  world.run(5);
  const [first] = world.running(ID);
  if (first !== undefined) world.agents.exit(first, 1);
  world.settle();
  world.updateService(ID, toReplicas(2));
  world.run(10);
  expect(world.tasks(ID).map(({ Slot, Status }) => [Slot, Status.State])).toEqual([
    [2, 'running'],
    [3, 'running'],
  ]);
});

test('stops and deletes the tasks of a removed service', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(2));
  world.run(5);
  world.transcript();
  world.removeService(ID);
  world.run(5);
  expect(world.transcript()).toEqual([
    '5 web.1.a desired remove',
    '5 web.2.a desired remove',
    '6 web.1.a shutdown',
    '6 web.2.a shutdown',
    '6 web.1.a deleted',
    '6 web.2.a deleted',
  ]);
});

test('a new leader removes the tasks of a service that was deleted while there was no leader', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(2));
  world.run(5);
  world.removeService(ID);
  world.changeLeader();
  world.run(5);
  expect(world.tasks(ID)).toEqual([]);
});

test('recreates a deleted task', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(2));
  world.run(5);
  const [, second] = world.tasks(ID);
  world.apply([{ preconditions: [], changes: [{ kind: 'remove', table: 'task', id: second?.ID ?? '' }] }]);
  world.run(5);
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([1, 2]);
});

test('scales to more than a thousand tasks and back in passes of bounded size', gateOnly, () => {
  const world = new World();
  world.addNodes(3, { cpus: 1_000, memoryMiB: 1_000_000 });
  const { ID } = world.createService(web(0));
  const sizes: number[] = [];
  const scale = (replicas: number) => {
    world.updateService(ID, toReplicas(replicas));
    for (let idlePasses = 0; idlePasses < 2;) {
      const decided = world.decide();
      sizes.push(decided.reduce((sum, { changes }) => sum + changes.length, 0));
      idlePasses = decided.length === 0 ? idlePasses + 1 : 0;
      world.apply(decided);
    }
  };
  scale(1_200);
  expect(world.live(ID)).toHaveLength(1_200);
  scale(7);
  expect(world.live(ID).map(({ Slot }) => Slot)).toEqual([1, 2, 3, 4, 5, 6, 7]);
  world.removeService(ID);
  world.run(20);
  expect(world.tasks(ID)).toEqual([]);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(2 * MAX_CHANGES_PER_PASS);
});

test('creates tasks with many networks in batches that fit in a Raft entry', () => {
  const world = new World(1, { isBare: true });
  world.addNode({ cpus: 1_000, memoryMiB: 1_000_000 });
  const Networks = Array.from({ length: 150 }, (_, index) => {
    const IPAM = { Config: [{ Subnet: `10.${index}.0.0/16` }] };
    return { Target: world.createNetwork({ Name: `net${index}`, IPAM }).ID };
  });
  world.settle();
  const { ID } = world.createService(web(200, { TaskTemplate: { Networks } }));
  for (let decided = world.decide(); decided.length > 0 || world.hasMore(); decided = world.decide()) {
    for (const transaction of decided) expect(encodeTransaction(transaction).length).toBeLessThan(1_000_000);
    world.apply(decided);
  }
  expect(world.live(ID).filter(({ Status }) => Status.State === 'assigned')).toHaveLength(200);
});

test('abandons a multi-pass plan when the replica count changes', () => {
  const world = new World();
  world.addNode({ cpus: 10_000, memoryMiB: 10_000_000 });
  const { ID } = world.createService(web(1_500));
  world.settle();
  world.updateService(ID, toReplicas(0));
  world.apply(world.decide());
  const remaining = world.live(ID).length;
  expect(remaining).toBeGreaterThan(0);
  world.updateService(ID, toReplicas(1_400));
  world.settle();
  expect(world.live(ID)).toHaveLength(1_400);
});

test('removes the current task of a surplus slot, even if it was replaced after planning', () => {
  const world = new World(1, { isBare: true });
  const nodes = world.addNodes(3, { cpus: 10_000, memoryMiB: 10_000_000 });
  const { ID } = world.createService(web(1_200));
  world.settle();
  world.updateService(ID, toReplicas(10));
  world.apply(world.decide());
  world.setState(nodes[1]?.ID ?? ('' as never), 'down');
  world.run(60);
  expect(world.live(ID)).toHaveLength(10);
});
