import { expect, test } from 'vitest';
import { cluster, write } from '../../../test/support/store/fixtures.ts';
import type { FormerManager, NodeId } from '../../model/index.ts';
import { encodeTransaction } from '../../store/index.ts';
import { nodeRemoval } from './removal.ts';

/** A worker with so many tasks, the first of which came to its end. */
function worker(tasks: number) {
  const list = Array.from(
    { length: tasks },
    (_, at) => ({ node: 'node1', state: at === 0 ? 'complete' : 'running' }) as const,
  );
  const view = cluster({ nodes: [{ state: 'ready', role: 'worker' }], service: {}, tasks: list });
  const node = view.get('node', 'node1' as NodeId);
  if (node === undefined) throw new Error('it was made');
  return { view, node };
}

test('one that was a manager is remembered as long as its certificate may be good', () => {
  const removed = (ManagerUntil: number, FormerManagers: readonly FormerManager[] = []) => {
    const view = cluster({ nodes: [{ state: 'down', internal: { ManagerUntil } }] });
    const found = view.cluster() ?? expect.unreachable('no cluster');
    write(view, [
      { kind: 'put', table: 'cluster', object: { ...found, Internal: { ...found.Internal, FormerManagers } } },
    ]);
    const node = view.get('node', 'node1' as NodeId) ?? expect.unreachable('no node');
    const transaction = nodeRemoval(view, node, false, 1_000);
    write(view, transaction.changes);
    return view.cluster()?.Internal.FormerManagers;
  };
  const [over, other] = [
    { ID: 'node7' as NodeId, Until: 900 },
    { ID: 'node8' as NodeId, Until: 3_000 },
  ];
  expect(removed(2_000, [over, other])).toEqual([other, { ID: 'node1', Until: 2_000 }]);
  expect(removed(1_000, [over])).toEqual([over]);
});

test('a node with more tasks than a transaction has changes can be removed', () => {
  const { view, node } = worker(500);
  expect(() => encodeTransaction(nodeRemoval(view, node, true, 1_000))).not.toThrow();
});

test('nothing is said of tasks: what one came to stays, and what changes meanwhile is not overwritten', () => {
  const { view, node } = worker(2);
  expect(nodeRemoval(view, node, true, 1_000)).toEqual({
    preconditions: [{ kind: 'revision', table: 'node', id: 'node1', revision: node.Internal.Revision }],
    changes: [{ kind: 'remove', table: 'node', id: 'node1' }],
  });
});

test('one that is up goes by force alone, a manager not even so', () => {
  const { view, node } = worker(0);
  expect(() => nodeRemoval(view, node, false, 1_000)).toThrow('is not down');
  const manager = { ...node, Internal: { ...node.Internal, Role: 'manager' } } as const;
  expect(() => nodeRemoval(view, manager, true, 1_000)).toThrow('is a cluster manager');
});
