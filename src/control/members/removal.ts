import type { Instant } from '../../base/index.ts';
import type { Node } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { restOf } from '../allocator/index.ts';
import { controlError } from '../errors.ts';

/**
 * Takes a node off the cluster; its addresses go to rest. Refuses managers, and nodes that are not down unless forced. Its tasks, as
 * many as they are, are the leader's to give up: they name a node that is not there, whenever they are looked at.
 */
export function nodeRemoval(view: View, node: Node, isForced: boolean, now: Instant): Transaction {
  if (node.ManagerStatus !== undefined || node.Internal.Role === 'manager')
    throw controlError('node-is-manager', { id: node.ID });
  if (!isForced && node.Status.State !== 'down') throw controlError('node-not-down', { id: node.ID });
  const rests = restOf(view, node.Internal.Attachments ?? [], now);
  const noted = noteFormerManager(view, node, now);
  const unchanged = { kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision } as const;
  return {
    preconditions: [unchanged, ...rests.preconditions, ...noted.preconditions],
    changes: [{ kind: 'remove', table: 'node', id: node.ID }, ...rests.changes, ...noted.changes],
  };
}

/** Managers without a leader take each other by their certificates: that of a node that was one outlives it. */
function noteFormerManager(view: View, { ID, Internal: { ManagerUntil: Until = 0 } }: Node, now: Instant): Transaction {
  const cluster = view.cluster();
  if (cluster === undefined || Until <= now) return { preconditions: [], changes: [] };
  const { ID: id, Internal } = cluster;
  const others = (Internal.FormerManagers ?? []).filter((former) => former.Until > now && former.ID !== ID);
  const object = { ...cluster, Internal: { ...Internal, FormerManagers: [...others, { ID, Until }] } };
  return {
    preconditions: [{ kind: 'revision', table: 'cluster', id, revision: Internal.Revision }],
    changes: [{ kind: 'put', table: 'cluster', object }],
  };
}
