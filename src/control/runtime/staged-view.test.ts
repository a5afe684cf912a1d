import { expect, test } from 'vitest';
import { web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { assert } from '../../base/index.ts';
import type { Task } from '../../model/index.ts';
import { MAX_CHANGES, type Transaction } from '../../store/index.ts';
import { createTask, desire, replaceTask, specUnchanged } from '../tasks/index.ts';
import { StagedView } from './staged-view.ts';

function fixture() {
  const world = new World();
  world.addNode();
  const service = world.createService(web(2));
  world.run(5);
  const context = { now: world.clock.now(), random: world.random };
  const create = (slot: number): { task: Task; transaction: Transaction } => {
    const change = createTask(service, { place: { kind: 'slot', slot } }, context);
    assert(change.kind === 'put' && change.table === 'task', 'a task is created');
    return { task: change.object, transaction: { preconditions: [specUnchanged(service)], changes: [change] } };
  };
  return { world, service, create, staged: new StagedView(world.view) };
}

test('a task that is created and changed is one put, without a precondition on what is not there yet', () => {
  const { staged, create, service } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  staged.add(replaceTask(task, desire(task, 'shutdown')));
  expect(staged.get('task', task.ID)?.DesiredState).toBe('shutdown');
  expect(staged.transactions()).toEqual([
    {
      preconditions: [specUnchanged(service)],
      changes: [{ kind: 'put', table: 'task', object: desire(task, 'shutdown') }],
    },
  ]);
});

test('a task that is created and removed leaves nothing', () => {
  const { staged, create } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  staged.add({ preconditions: [], changes: [{ kind: 'remove', table: 'task', id: task.ID }] });
  expect(staged.transactions()).toEqual([]);
  expect(staged.get('task', task.ID)).toBeUndefined();
});

test('it shows what is written over what is stored, by every way of asking', () => {
  const { staged, create, world, service } = fixture();
  const [first, second] = world.tasks(service.ID);
  assert(first !== undefined && second !== undefined, 'two tasks run');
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

test('a transaction that builds on two others joins them, so that all are applied or none', () => {
  const { staged, create } = fixture();
  const a = create(3);
  const b = create(4);
  staged.add(a.transaction);
  staged.add(b.transaction);
  expect(staged.transactions()).toHaveLength(2);
  staged.add({
    preconditions: [],
    changes: [a.task, b.task].map((task) => ({ kind: 'put', table: 'task', object: desire(task, 'remove') })),
  });
  expect(staged.transactions()).toHaveLength(1);
});

test('what would make a transaction too large is put off', () => {
  const { staged, create } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  const changes = Array.from({ length: MAX_CHANGES }, (_, at) => create(at + 10).transaction.changes).flat();
  const large = { preconditions: [], changes: [...changes, ...replaceTask(task, desire(task, 'remove')).changes] };
  expect(staged.add(large)).toBeUndefined();
  expect(staged.get('task', task.ID)?.DesiredState).toBe('running');
});

test('tasks that are committed are placed by one transaction; one that is written here is placed by its own', () => {
  const { world, staged, create, service } = fixture();
  const { task, transaction } = create(3);
  staged.add(transaction);
  const [known] = world.tasks(service.ID);
  const nodeId = [...world.view.list('node')][0]?.ID;
  assert(known !== undefined && nodeId !== undefined, 'a task and a node');
  const place = ({ ID, Internal }: Task) => ({ taskId: ID, revision: Internal.Revision, nodeId });
  const assign = {
    kind: 'assign',
    table: 'task',
    message: 'placed',
    at: 1_000,
    places: [place(known), place(task)],
  } as const;
  const changes = staged.add({ preconditions: [], changes: [assign] });
  // Of the other one its commit tells.
  expect(changes?.map(({ id }) => id)).toEqual([task.ID]);
  for (const { ID } of [known, task]) {
    expect(staged.get('task', ID)).toMatchObject({ NodeID: nodeId, Status: { State: 'assigned', Message: 'placed' } });
    expect([...staged.tasksOfNode(nodeId)].map((one) => one.ID)).toContain(ID);
  }
  expect(staged.transactions()).toMatchObject([
    {
      preconditions: [specUnchanged(service), { kind: 'exists', table: 'node', id: nodeId }],
      changes: [{ kind: 'put', object: { ID: task.ID, NodeID: nodeId } }],
    },
    { preconditions: [], changes: [{ kind: 'assign', places: [{ taskId: known.ID }] }] },
  ]);
  const placed = staged.get('task', known.ID);
  assert(placed !== undefined, 'it is there');
  expect(staged.add(replaceTask(placed, desire(placed, 'shutdown')))).toBeUndefined();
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
