import { expect, test } from 'vitest';
import { web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { assert } from '../../base/index.ts';
import type { Task } from '../../model/index.ts';
import { MAX_CHANGES, type Transaction } from '../../store/index.ts';
import { createTask, replaceTask, specUnchanged, withDesiredState } from '../replicas/tasks/index.ts';
import { StagedView } from './staged-view.ts';

function fixture() {
  const world = new World();
  world.addNode();
  const service = world.createService(web(2));
  world.run(5);
  const context = { now: world.clock.now(), random: world.random };
  const create = (slot: number): { task: Task; transaction: Transaction } => {
    const change = createTask(service, { slotRef: { kind: 'slot', slot } }, context);
    assert(change.kind === 'put' && change.table === 'task', 'the change must create a task');
    return { task: change.object, transaction: { preconditions: [specUnchanged(service)], changes: [change] } };
  };
  return { world, service, create, staged: new StagedView(world.view) };
}

test('merges the creation and update of a task into one put, without a precondition on the new task', () => {
  const { staged, create, service } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  staged.add(replaceTask(task, withDesiredState(task, 'shutdown')));
  expect(staged.get('task', task.ID)?.DesiredState).toBe('shutdown');
  expect(staged.transactions()).toEqual([
    {
      preconditions: [specUnchanged(service)],
      changes: [{ kind: 'put', table: 'task', object: withDesiredState(task, 'shutdown') }],
    },
  ]);
});

test('writes nothing for a task that is created and removed', () => {
  const { staged, create } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  staged.add({ preconditions: [], changes: [{ kind: 'remove', table: 'task', id: task.ID }] });
  expect(staged.transactions()).toEqual([]);
  expect(staged.get('task', task.ID)).toBeUndefined();
});

test('reflects staged writes in every task query', () => {
  const { staged, create, world, service } = fixture();
  const [first, second] = world.tasks(service.ID);
  assert(first !== undefined && second !== undefined, 'two tasks must be running');
  const { task, transaction } = create(3);
  staged.add(transaction);
  staged.add({ preconditions: [], changes: [{ kind: 'remove', table: 'task', id: first.ID }] });
  const ids = [second.ID, task.ID];
  expect([...staged.tasksOfService(service.ID)].map(({ ID }) => ID)).toEqual(ids);
  expect([...staged.list('task')].map(({ ID }) => ID)).toEqual(ids);
  expect([...staged.tasksOfSlot(service.ID, 1)]).toEqual([]);
  expect([...staged.tasksOfSlot(service.ID, 3)].map(({ ID }) => ID)).toEqual([task.ID]);
  expect([...staged.tasksOfNode(second.NodeID ?? ('' as never))].map(({ ID }) => ID)).toEqual([second.ID]);
  expect(staged.count('task')).toBe(2);
});

test('merges two transactions when a third depends on both', () => {
  const { staged, create } = fixture();
  const a = create(3);
  const b = create(4);
  staged.add(a.transaction);
  staged.add(b.transaction);
  expect(staged.transactions()).toHaveLength(2);
  staged.add({
    preconditions: [],
    changes: [a.task, b.task].map((task) => ({ kind: 'put', table: 'task', object: withDesiredState(task, 'remove') })),
  });
  expect(staged.transactions()).toHaveLength(1);
});

test('defers a change that would make a merged transaction too large', () => {
  const { staged, create } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  const changes = Array.from({ length: MAX_CHANGES }, (_, index) => create(index + 10).transaction.changes).flat();
  const large = {
    preconditions: [],
    changes: [...changes, ...replaceTask(task, withDesiredState(task, 'remove')).changes],
  };
  expect(staged.add(large)).toBeUndefined();
  expect(staged.get('task', task.ID)?.DesiredState).toBe('running');
});

test('assigns committed tasks in one transaction, and a staged task in the transaction that creates it', () => {
  const { world, staged, create, service } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  const [committed] = world.tasks(service.ID);
  const nodeId = [...world.view.list('node')][0]?.ID;
  assert(committed !== undefined && nodeId !== undefined, 'the fixture must have a task and a node');
  const assignment = ({ ID, Internal }: Task) => ({ taskId: ID, revision: Internal.Revision, nodeId });
  const assign = {
    kind: 'assign',
    table: 'task',
    message: 'placed',
    at: 1_000,
    placements: [assignment(committed), assignment(task)],
  } as const;
  const changes = staged.add({ preconditions: [], changes: [assign] });
  // The committed task's assignment is reported by its commit.
  expect(changes?.map(({ id }) => id)).toEqual([task.ID]);
  for (const { ID } of [committed, task]) {
    expect(staged.get('task', ID)).toMatchObject({ NodeID: nodeId, Status: { State: 'assigned', Message: 'placed' } });
    expect([...staged.tasksOfNode(nodeId)].map((nodeTask) => nodeTask.ID)).toContain(ID);
  }
  expect(staged.transactions()).toMatchObject([
    {
      preconditions: [specUnchanged(service), { kind: 'exists', table: 'node', id: nodeId }],
      changes: [{ kind: 'put', object: { ID: task.ID, NodeID: nodeId } }],
    },
    { preconditions: [], changes: [{ kind: 'assign', placements: [{ taskId: committed.ID }] }] },
  ]);
  const placed = staged.get('task', committed.ID);
  assert(placed !== undefined, 'the assigned task must exist');
  expect(staged.add(replaceTask(placed, withDesiredState(placed, 'shutdown')))).toBeUndefined();
});

test('index queries reflect staged writes and leave the store unchanged', () => {
  const { staged, service, world } = fixture();
  const EndpointSpec = { Ports: [{ PublishedPort: 8080, TargetPort: 80 }] };
  const object = { ...service, Spec: { ...service.Spec, Name: 'renamed', EndpointSpec } };
  staged.add({ preconditions: [], changes: [{ kind: 'put', table: 'service', object, newVersion: true }] });
  expect(staged.byName('service', service.Spec.Name ?? '')).toEqual([]);
  expect(staged.byName('service', 'RENAMED')).toEqual([object]);
  expect([...staged.find('service', 'port', 'tcp/8080')]).toEqual([object]);
  expect([...world.view.find('service', 'port', 'tcp/8080')]).toEqual([]);

  staged.add({ preconditions: [], changes: [{ kind: 'remove', table: 'service', id: service.ID }] });
  expect([...staged.find('service', 'port', 'tcp/8080')]).toEqual([]);
});
