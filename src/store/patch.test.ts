import { expect, test } from 'vitest';
import { cluster, clusterObject, put, write } from '../../test/support/store/fixtures.ts';
import { LEVEL_0_7, type NetworkId, type NodeId, type Task } from '../model/index.ts';
import type { Change, LoggedTransaction, Transaction } from './change.ts';
import { decodeEntry, encodeEntry } from './codec/entry.ts';
import { checkEntry } from './codec/entry-check.ts';
import { withTaskPatches } from './patch.ts';
import type { Store } from './store.ts';

function setUp() {
  const store = cluster({ nodes: 2, service: {}, tasks: [{ id: 'a', node: 'node1', state: 'assigned' }] });
  const object = clusterObject();
  write(store, [put('cluster', { ...object, Internal: { ...object.Internal, FeatureLevel: LEVEL_0_7 } })]);
  return { store, task: store.get('task', 'a') ?? expect.unreachable('no task') };
}

function ifUnchanged({ ID, Internal }: Task, ...changes: Change[]): Transaction {
  return { preconditions: [{ kind: 'revision', table: 'task', id: ID, revision: Internal.Revision }], changes };
}

function commit(store: Store, ...transactions: LoggedTransaction[]) {
  const entry = decodeEntry(encodeEntry({ version: 1, epoch: 1, storeTime: 10, transactions }));
  checkEntry(entry);
  return store.apply(store.index + 1, entry);
}

const stop = (task: Task) => put('task', { ...task, DesiredState: 'shutdown' });
const attachments = [{ Network: 'network1' as NetworkId, Addresses: ['10.0.0.2/24'] }];
const ports = { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] } as const;

test.each<{ name: string; logged: string; changes: (task: Task) => Change[] }>([
  { name: 'a desired state', logged: 'patch', changes: (task) => [stop(task)] },
  { name: 'no difference', logged: 'patch', changes: (task) => [put('task', task)] },
  {
    name: 'a status',
    logged: 'patch',
    changes: (task) => {
      const Internal = { ...task.Internal, AppliedAt: 20, RanSince: 5 };
      return [put('task', { ...task, Status: { ...task.Status, State: 'running' }, Internal })];
    },
  },
  {
    name: 'a node and addresses',
    logged: 'patch',
    changes: (task) => [put('task', { ...task, NodeID: 'node2' as NodeId, NetworksAttachments: attachments })],
  },
  {
    name: 'two writes of one task',
    logged: 'patch,patch',
    changes: (task) => [stop(task), put('task', { ...task, NodeID: 'node2' as NodeId })],
  },
  {
    name: 'a write after a removal',
    logged: 'remove,patch',
    changes: (task) => [{ kind: 'remove', table: 'task', id: task.ID }, stop(task)],
  },
  { name: 'a removed field', logged: 'put', changes: ({ NodeID: _nodeId, ...task }) => [put('task', task)] },
  { name: 'another slot', logged: 'put', changes: (task) => [put('task', { ...task, Slot: 7 })] },
  {
    name: 'a list of ports',
    logged: 'put',
    changes: (task) => [put('task', { ...task, Status: { ...task.Status, PortStatus: ports } })],
  },
  {
    name: 'a new version',
    logged: 'put',
    changes: (object) => [{ kind: 'put', table: 'task', object, newVersion: true }],
  },
])('logs $name as $logged, with the effect of the original transaction', ({ logged, changes }) => {
  const { store, task } = setUp();
  const transaction = ifUnchanged(task, ...changes(task));
  const shortened = withTaskPatches(store, transaction);
  expect(shortened.changes.map(({ kind }) => kind).join()).toBe(logged);
  const applied = commit(store, shortened);
  expect(applied.outcomes).toMatchObject([{ applied: true }]);
  expect(applied).toStrictEqual(commit(setUp().store, transaction));
});

test('a patch holds only the changed fields, and replaces the precondition', () => {
  const { store, task } = setUp();
  const { Revision: revision } = task.Internal;
  expect(withTaskPatches(store, ifUnchanged(task, stop(task)))).toEqual({
    preconditions: [],
    changes: [{ kind: 'patch', table: 'task', id: 'a', revision, fields: { DesiredState: 'shutdown' } }],
  });
});

test.each<[string, (task: Task) => Change]>([
  ['changed', (task) => put('task', { ...task, NodeID: 'node2' as NodeId })],
  ['removed', (task) => ({ kind: 'remove', table: 'task', id: task.ID })],
])('a patch fails its whole transaction if the task was %s earlier in the entry', (_how, earlier) => {
  const { store, task } = setUp();
  const transaction = ifUnchanged(task, { kind: 'remove', table: 'node', id: 'node1' }, stop(task));
  const shortened = withTaskPatches(store, transaction);
  const { outcomes } = commit(store, { preconditions: [], changes: [earlier(task)] }, shortened);
  expect(outcomes[1]).toMatchObject({ applied: false, failed: transaction.preconditions[0] });
  expect(store.get('node', 'node1')).toBeDefined();
});

test('keeps a put without a precondition, or with a revision that the view does not have', () => {
  const { store, task } = setUp();
  const unconditional = { preconditions: [], changes: [stop(task)] };
  expect(withTaskPatches(store, unconditional)).toEqual(unconditional);
  write(store, [stop(task)]);
  const stale = ifUnchanged(task, stop(task));
  expect(withTaskPatches(store, stale)).toEqual(stale);
});
