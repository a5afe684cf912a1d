import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { seconds, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import type { Node, NodeId, ServiceId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { runSteps } from '../../runtime/steps.ts';
import { enforceLoop } from './index.ts';

const delayed = { RestartPolicy: { Delay: seconds(1) } };

test('evicts tasks when a label that their constraint requires is removed', () => {
  const world = new World();
  const [a, b] = world.addNodes(2, { labels: { disk: 'ssd' } }) as [Node, Node];
  const Placement = { Constraints: ['node.labels.disk==ssd'] };
  const { ID } = world.createService(web(2, { TaskTemplate: { Placement, ...delayed } }));
  world.run(5);
  world.changeNode(a.ID, (node) => ({ ...node, Spec: { ...node.Spec, Labels: {} } }));
  world.settle();
  expect(world.tasks(ID).find(({ NodeID }) => NodeID === a.ID)?.Status).toMatchObject({
    State: 'rejected',
    Message: 'task rejected by constraint enforcer',
    Err: 'assigned node no longer meets constraints',
  });
  world.run(5);
  expect(world.running(ID).map(({ NodeID }) => NodeID)).toEqual([b.ID, b.ID]);
});

test('does not evict tasks from a paused node', () => {
  const world = new World();
  const node = world.addNode({ labels: { disk: 'ssd' } });
  const Placement = { Constraints: ['node.labels.disk==ssd'] };
  const { ID } = world.createService(web(1, { TaskTemplate: { Placement } }));
  world.run(5);
  world.setAvailability(node.ID, 'pause');
  world.changeNode(node.ID, (before) => ({ ...before, Spec: { ...before.Spec, Labels: {} } }));
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test("evicts the largest and then the newest tasks when a node's resources shrink", () => {
  const world = new World();
  const node = world.addNode({ cpus: 8 });
  const reserving = (Name: string, cpus: number) => ({
    Name,
    TaskTemplate: { Resources: { Reservations: { NanoCPUs: cpus * 1e9 } }, ...delayed },
  });
  const small = world.createService(web(2, reserving('small', 1)));
  world.run(5);
  const large = world.createService(web(1, reserving('large', 4)));
  world.run(5);
  const late = world.createService(web(2, reserving('late', 1)));
  world.run(5);
  world.changeNode(node.ID, (before) => ({
    ...before,
    Description: { ...before.Description, Resources: { ...before.Description?.Resources, NanoCPUs: 3e9 } },
  }));
  world.settle();
  const rejected = (id: ServiceId) => world.tasks(id).filter(({ Status }) => Status.State === 'rejected').length;
  expect([rejected(small.ID), rejected(late.ID), rejected(large.ID)]).toEqual([0, 1, 1]);
});

test('evicts a task whose named resource the node no longer has', () => {
  const world = new World();
  const gpus = (...names: readonly string[]) => names.map((Value) => ({ NamedResourceSpec: { Kind: 'gpu', Value } }));
  const node = world.addNode();
  const setGpus = (...names: readonly string[]) =>
    world.changeNode(node.ID, (before) => ({
      ...before,
      Description: {
        ...before.Description,
        Resources: { ...before.Description?.Resources, GenericResources: gpus(...names) },
      },
    }));
  setGpus('one', 'two');
  const GenericResources = [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }];
  const { ID } = world.createService(web(1, { TaskTemplate: { Resources: { Reservations: { GenericResources } } } }));
  world.run(5);
  setGpus('two', 'three');
  world.settle();
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toContain('rejected');
  world.run(10);
  expect(world.running(ID)[0]?.GenericResources).toEqual(gpus('two'));
});

test('a new leader evicts tasks that do not fit, and scans only the nodes that have such tasks', () => {
  const store = cluster({
    nodes: [{ nanoCpus: 2e9 }, { nanoCpus: 1e9 }, {}, { labels: { disk: 'ssd' } }],
    services: [
      { spec: { TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1e9 } } } } },
      { spec: { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } } },
    ],
    tasks: [
      ...['node1', 'node1', 'node2', 'node2'].map((node) => ({ node, state: 'running' as const })),
      ...['node3', 'node4'].map((node) => ({ service: 'service2', node, state: 'running' as const })),
    ],
  });
  const scannedNodes: string[] = [];
  const view = new Proxy<View>(store, {
    get(target, name) {
      if (name === 'tasksOfNode') return (id: NodeId) => scannedNodes.push(id) && target.tasksOfNode(id);
      const member: unknown = Reflect.get(target, name, target);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  const loop = enforceLoop();
  runSteps(loop.start(view));
  const rejected = loop.reconcile(view, { now: 0, random: new SeededRandom(1) }).flatMap(({ changes }) => changes);
  expect(scannedNodes).toEqual(['node2', 'node3']);
  expect(rejected).toMatchObject([{ object: { ID: 'task4' } }, { object: { ID: 'task5' } }]);
});

test('checks a task that is assigned while the loop is starting', () => {
  const store = cluster({
    nodes: 1,
    service: { spec: { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } } },
    // This fills exactly one step.
    tasks: Array.from({ length: 64 }, () => ({ state: 'pending' as const })),
  });
  const loop = enforceLoop();
  const steps = loop.start(store)?.[Symbol.iterator]();
  const [task] = store.list('task');
  assert(steps !== undefined && task !== undefined, 'the loop must return steps and the store must have a task');
  expect(steps.next().done).toBe(false);
  const placed = { ...task, NodeID: 'node1' as NodeId, Status: { ...task.Status, State: 'assigned' as const } };
  loop.mark(write(store, [put('task', placed)]));
  while (steps.next().done !== true);
  expect(loop.reconcile(store, { now: 0, random: new SeededRandom(1) })).toHaveLength(1);
});
