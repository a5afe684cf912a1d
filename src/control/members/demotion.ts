import type { Node, NodeId } from '../../model/index.ts';
import type { Precondition, Transaction, View } from '../../store/index.ts';
import { controlError } from '../errors.ts';

/**
 * What must hold for a manager to become a worker: the managers that the others rest on are what they are now. Refuses for the last one, and
 * where too few of the others can be reached to go on without it, as Swarm does. Walks all nodes.
 */
export function demotionConditions(view: View, node: Node): readonly Precondition[] {
  const others = [...view.list('node')].filter(({ ID, Spec }) => ID !== node.ID && Spec.Role === 'manager');
  if (others.length === 0) throw controlError('node-demote-last-manager');
  // Who joins has no say yet.
  const voters = others.filter(({ ManagerStatus }) => (ManagerStatus?.Reachability ?? 'unknown') !== 'unknown');
  const reachable = voters.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable').length;
  if (reachable < Math.floor(voters.length / 2) + 1) throw controlError('node-demote-loses-quorum');
  return voters.map(({ ID, Internal }) => ({
    kind: 'revision',
    table: 'node',
    id: ID,
    revision: Internal.Revision,
  }));
}

/** Makes a manager a worker, as a client would. Nothing where it is one, or is gone. */
export function demotion(view: View, id: NodeId): Transaction {
  const node = view.get('node', id);
  if (node === undefined || node.Spec.Role !== 'manager') return { preconditions: [], changes: [] };
  const conditions = demotionConditions(view, node);
  return {
    preconditions: [{ kind: 'revision', table: 'node', id, revision: node.Internal.Revision }, ...conditions],
    changes: [
      { kind: 'put', table: 'node', object: { ...node, Spec: { ...node.Spec, Role: 'worker' } }, newVersion: true },
    ],
  };
}
