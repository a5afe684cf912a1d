import { expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import { cluster, write } from '../../../../test/support/store/fixtures.ts';
import type { FormerManager, Node, NodeId } from '../../../model/index.ts';
import { encodeTransaction } from '../../../store/index.ts';
import { nodeRemoval, rejectUninformedWorkers } from './removal.ts';

/** Creates a worker with the given number of tasks, the first of which is complete. */
function worker(tasks: number) {
  const list = Array.from(
    { length: tasks },
    (_, index) => ({ node: 'node1', state: index === 0 ? 'complete' : 'running' }) as const,
  );
  const view = cluster({ nodes: [{ state: 'ready', role: 'worker' }], service: {}, tasks: list });
  const node = view.get('node', 'node1' as NodeId);
  if (node === undefined) throw new Error('node1 is missing from the fixture');
  return { view, node };
}

test('remembers a former manager while its certificate may be valid', () => {
  const removed = (ManagerCertExpiry: number, FormerManagers: readonly FormerManager[] = []) => {
    const view = cluster({ nodes: [{ state: 'down', internal: { ManagerCertExpiry } }] });
    const found = view.cluster() ?? expect.unreachable('no cluster');
    write(view, [
      { kind: 'put', table: 'cluster', object: { ...found, Internal: { ...found.Internal, FormerManagers } } },
    ]);
    const node = view.get('node', 'node1' as NodeId) ?? expect.unreachable('no node');
    const transaction = nodeRemoval(view, node, false, 1_000);
    write(view, transaction.changes);
    return view.cluster()?.Internal.FormerManagers;
  };
  const [expired, other] = [
    { ID: 'node7' as NodeId, Until: 900 },
    { ID: 'node8' as NodeId, Until: 3_000 },
  ];
  expect(removed(2_000, [expired, other])).toEqual([other, { ID: 'node1', Until: 2_000 }]);
  expect(removed(1_000, [expired])).toEqual([expired]);
});

test('removes a node that has more tasks than fit in a transaction', () => {
  const { view, node } = worker(500);
  expect(() => encodeTransaction(nodeRemoval(view, node, true, 1_000))).not.toThrow();
});

test("does not modify the node's tasks", () => {
  const { view, node } = worker(2);
  expect(nodeRemoval(view, node, true, 1_000)).toEqual({
    preconditions: [{ kind: 'revision', table: 'node', id: 'node1', revision: node.Internal.Revision }],
    changes: [{ kind: 'remove', table: 'node', id: 'node1' }],
  });
});

test('removes a running worker only with force, and never removes a manager', () => {
  const { view, node } = worker(0);
  expect(() => nodeRemoval(view, node, false, 1_000)).toThrow('is not down');
  const manager = { ...node, Internal: { ...node.Internal, Role: 'manager' } } as const;
  expect(() => nodeRemoval(view, manager, true, 1_000)).toThrow('is a cluster manager');
});

test('refuses to remove a former manager while a worker is down', () => {
  const world = new World();
  const [former, worker] = world.addNodes(2) as [Node, Node];
  const asFormerManager = { ...former, Internal: { ...former.Internal, ManagerCertExpiry: 1 } };
  expect(() => rejectUninformedWorkers(world.view, asFormerManager)).not.toThrow();
  world.setState(worker.ID, 'down');
  expect(() => rejectUninformedWorkers(world.view, former)).not.toThrow();
  expect(() => rejectUninformedWorkers(world.view, asFormerManager)).toThrow(/could take control .* add --force/);
});

test('removes one lost manager while another is down, unless that one has run as a worker since', () => {
  const removeBeside = (ValidUntil: number) => {
    const Certificates = [{ Fingerprint: 'a', ValidFrom: 0, ValidUntil }];
    const lost = { state: 'down', internal: { ManagerCertExpiry: 5_000, Certificates } } as const;
    const view = cluster({ nodes: [lost, lost] });
    const [node] = [...view.list('node')].filter(({ Status }) => Status.State === 'down');
    rejectUninformedWorkers(view, node as Node);
  };
  expect(() => removeBeside(5_000)).not.toThrow();
  expect(() => removeBeside(9_000)).toThrow('could take control');
});
