import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { MemoryLog, settle } from '../../../../test/support/replication/fixtures.ts';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import type { NetworkId, Node, NodeId, Task } from '../../../model/index.ts';
import { storeError } from '../../../store/index.ts';
import { Withdrawals } from './drainer.ts';

const demo = 'demo' as NetworkId;

/** Three nodes in a network, of which manager m1 holds two and m2 one; `a` runs on node1. */
function world() {
  const clock = new ManualClock();
  const store = cluster({
    nodes: 3,
    service: {},
    tasks: [
      { id: 'a', node: 'node1', state: 'running' },
      { id: 'b', node: 'node1', state: 'running' },
    ],
  });
  const place = (id: string, more: Partial<Node['Internal']>, State: Node['Status']['State'] = 'ready') => {
    const node = store.get('node', id);
    if (node === undefined) throw new Error('no node');
    const { Holder: _, ...Internal } = node.Internal;
    const Attachments = [{ Network: demo, Addresses: [] }];
    write(store, [
      put('node', { ...node, Status: { ...node.Status, State }, Internal: { ...Internal, Attachments, ...more } }),
    ]);
  };
  const change = (id: string, more: Partial<Task>) => {
    const task = store.get('task', id);
    if (task !== undefined) write(store, [put('task', { ...task, ...more })]);
  };
  for (const id of ['a', 'b']) change(id, { NetworksAttachments: [{ Network: demo, Addresses: ['10.0.1.3/24'] }] });
  const holders: Readonly<Record<string, NodeId>> = { node1: m1, node2: m1, node3: m2 };
  for (const [id, Holder] of Object.entries(holders)) place(id, { Holder });

  /** Up to which entry each node holds what it was told. */
  const applied = new Map(Object.keys(holders).map((id) => [id, store.index]));
  const told: string[] = [];
  const questions: string[] = [];
  const sessionOf = (id: string) => ({
    nodeId: id as NodeId,
    hasConfirmed: (index: number) => (applied.get(id) ?? 0) >= Math.min(index, store.index),
  });
  const held = new Map(Object.entries(holders));
  const reachable = new Set([m1, m2]);
  let listed: readonly NodeId[] = [m1, m2];
  const managers = new Map<NodeId, Withdrawals>();
  for (const nodeId of [m1, m2]) {
    const one = new Withdrawals({
      ...{ nodeId, view: store, clock, log: new MemoryLog() },
      followers: () => [...held].flatMap(([id, holder]) => (holder === nodeId ? [sessionOf(id)] : [])),
      managers: () => listed.map((id) => ({ nodeId: id, address: '' })),
      askManager: async (manager, asked) => {
        questions.push(`${nodeId} asks ${manager}`);
        const other = managers.get(manager);
        if (other === undefined || !reachable.has(manager)) throw storeError('no-leader');
        return other.known(asked);
      },
      tell: (id, tasks) => told.push(`${id}: ${tasks.join(' ')}`),
    });
    managers.set(nodeId, one);
    one.start((id) => held.get(id) === nodeId);
  }
  store.onCommit(({ changes }) => {
    for (const [nodeId, one] of managers) {
      for (const changed of changes) {
        if (changed.table === 'node') one.noteNode(changed.before, changed.after);
        if (changed.table === 'task' && held.get(changed.after?.NodeID ?? '') === nodeId) one.noteTask(changed);
      }
      one.noteCommit();
    }
  });
  /** The kernels of these nodes hold all there is. */
  const confirm = async (...ids: readonly string[]) => {
    for (const id of ids) {
      applied.set(id, store.index);
      managers.get(held.get(id) ?? m1)?.noteApplied(sessionOf(id));
    }
    await settle();
  };
  const pass = async (ms: number) => {
    clock.advance(ms);
    await settle();
  };
  /** These are the managers from now on, and the others answer no more. */
  const list = (...ids: readonly NodeId[]) => {
    listed = ids;
    reachable.clear();
    for (const id of ids) reachable.add(id);
    managers.get(m1)?.noteManagers();
  };
  return { list, store, change, place, confirm, pass, told, questions, managers, held, reachable };
}

const m1 = 'm1' as NodeId;
const m2 = 'm2' as NodeId;

test('a task is withdrawn once the nodes of all managers have confirmed that, and each manager is asked once', async () => {
  const { change, confirm, told, questions } = world();
  change('a', { DesiredState: 'shutdown' });
  change('b', { DesiredState: 'remove' });
  await confirm('node1', 'node2');
  expect(told).toEqual([]);
  await confirm('node3');
  expect(told).toEqual(['node1: a b']);
  expect(questions).toEqual(['m1 asks m2']);
});

test('one that did not run yet is so at once, and one without networks is not told of', async () => {
  const { change, confirm, told, questions } = world();
  change('a', { Status: { Timestamp: '2026-01-01T00:00:00Z', State: 'starting', Message: '' } });
  change('b', { NetworksAttachments: [] });
  change('a', { DesiredState: 'shutdown' });
  change('b', { DesiredState: 'shutdown' });
  await confirm();
  expect([told, questions]).toEqual([['node1: a'], []]);
});

test('one that the leader takes from its node is withdrawn too; one that has ended by itself is not', async () => {
  const { change, confirm, told } = world();
  change('b', { Status: { Timestamp: '2026-01-01T00:00:00Z', State: 'failed', Message: '' } });
  change('b', { DesiredState: 'shutdown' });
  const Status = { Timestamp: '2026-01-01T00:00:00Z', State: 'rejected', Message: '' } as const;
  change('a', { DesiredState: 'shutdown', Status });
  await confirm('node1', 'node2');
  expect(told).toEqual([]);
  await confirm('node3');
  expect(told).toEqual(['node1: a']);
});

test('a node that does not confirm is waited for once, until it does', async () => {
  const { change, confirm, pass, told } = world();
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  await pass(9_999);
  expect(told).toEqual([]);
  await pass(1);
  expect(told).toEqual(['node1: a']);
  change('b', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  expect(told).toEqual(['node1: a', 'node1: b']);
  await confirm('node3');
  change('a', { DesiredState: 'running' });
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  expect(told).toHaveLength(2);
  await confirm('node3');
  expect(told).toHaveLength(3);
});

test('a node on its way to another manager is waited for there', async () => {
  const { change, confirm, held, managers, place, told } = world();
  held.delete('node3');
  managers.get(m2)?.noteLost('node3' as NodeId);
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  expect(told).toEqual([]);
  place('node3', {}, 'unknown');
  await confirm('node1', 'node2');
  expect(told).toEqual([]);
  held.set('node3', m1);
  managers.get(m1)?.noteOpened('node3' as NodeId);
  place('node3', { Holder: m1 });
  await confirm('node1', 'node2');
  expect(told).toEqual([]);
  await confirm('node3');
  expect(told).toEqual(['node1: a']);
});

test('a node that is down, or a manager that did not answer before, holds nothing up', async () => {
  const { change, confirm, held, pass, place, reachable, told } = world();
  held.delete('node3');
  place('node3', {}, 'down');
  reachable.delete(m2);
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  await pass(11_999);
  expect(told).toEqual([]);
  await pass(1);
  expect(told).toEqual(['node1: a']);
  change('b', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  expect(told).toEqual(['node1: a', 'node1: b']);
});

// Found by the simulator, seed 3121 with three managers: it was taken for silent until the next stop, which did not wait for it.
test('a manager that answers again is waited for again, also by the first stop after that', async () => {
  const { change, confirm, pass, questions, reachable, told } = world();
  reachable.delete(m2);
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  await pass(12_000);
  expect(told).toEqual(['node1: a']);
  await pass(60_000);
  reachable.add(m2);
  await pass(5_000);
  questions.length = 0;
  await pass(60_000);
  expect(questions).toEqual([]);
  change('b', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  expect(told).toEqual(['node1: a']);
  await confirm('node3');
  expect(told).toEqual(['node1: a', 'node1: b']);
});

test.each([
  'before',
  'after',
])('a manager that is demoted %s a stop begins is not waited for, but its nodes are until they have another', async (when) => {
  const { change, confirm, held, list, managers, place, told } = world();
  if (when === 'before') list(m1);
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  if (when === 'after') list(m1);
  place('node3', { Holder: m2 });
  await confirm();
  expect(told).toEqual([]);
  held.set('node3', m1);
  managers.get(m1)?.noteOpened('node3' as NodeId);
  place('node3', { Holder: m1 });
  await confirm();
  expect(told).toEqual([]);
  await confirm('node3');
  expect(told).toEqual(['node1: a']);
});

test('a manager that holds nodes before it is listed is asked once it is', async () => {
  const { change, confirm, list, told } = world();
  list(m1);
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2');
  list(m1, m2);
  await confirm();
  expect(told).toEqual([]);
  await confirm('node3');
  expect(told).toEqual(['node1: a']);
});

test('a new session hears again of what is to be stopped', async () => {
  const { change, confirm, managers, told } = world();
  change('a', { DesiredState: 'shutdown' });
  await confirm('node1', 'node2', 'node3');
  managers.get(m1)?.noteOpened('node1' as NodeId);
  await confirm();
  expect(told).toEqual(['node1: a', 'node1: a']);
});
