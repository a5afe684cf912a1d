import { formatList, formatMs, type Instant } from '../../../base/index.ts';
import {
  clockOffsetMs,
  copyHolderOf,
  modelError,
  type Node,
  type NodeId,
  nameOf,
  type Remedy,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { findRepository } from '../../data/backups/index.ts';
import { controlError } from '../../errors.ts';
import { cooldownWrites } from '../../network/allocator/index.ts';
import { findUnstoppedWriter } from '../../replicas/tasks/index.ts';
import { allOf, putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { canRebuild, findRejoinedNode, isOfGlobalService, mayHaveData } from '../../volumes/records/index.ts';
import { endpointNameRemoval } from './endpoint-name.ts';

/**
 * Returns the transaction that removes a node and starts the cooldown of its addresses.
 *
 * It does not touch the node's tasks, because there may be too many for one transaction. The control loops clean up
 * tasks whose node no longer exists.
 *
 * @throws If the node is a manager, or, unless `isForced` is set, if it is neither down nor has left, or may run an exclusive task.
 */
export function nodeRemoval(view: View, node: Node, isForced: boolean, now: Instant): Transaction {
  if (node.ManagerStatus !== undefined || node.Internal.Role === 'manager')
    throw controlError('node-is-manager', { id: node.ID });
  if (!isForced && node.Internal.HasLeft !== true) {
    if (node.Status.State !== 'down') throw controlError('node-not-down', { id: node.ID });
    rejectUnstoppedWriter(view, node, now);
  }
  const cooldowns = cooldownWrites(view, node.Internal.Attachments ?? [], now);
  // A manager can also have lost its role without a demotion, as in a forced new cluster.
  const nameRemoval = node.Internal.ManagerCertExpiry === undefined ? [] : [endpointNameRemoval(view, node)];
  const formerManager = allOf([recordFormerManager(view, node, now + clockOffsetMs(view)), ...nameRemoval]);
  return {
    preconditions: [unchanged('node', node), ...cooldowns.preconditions, ...formerManager.preconditions],
    changes: [{ kind: 'remove', table: 'node', id: node.ID }, ...cooldowns.changes, ...formerManager.changes],
  };
}

/** Records that the node leaves. It is not marked down yet, because its tasks must stop before they are replaced. */
export function nodeDeparture(view: View, nodeId: NodeId): readonly Transaction[] {
  const node = view.get('node', nodeId);
  if (node === undefined || node.Internal.HasLeft === true) return [];
  return [putIfUnchanged('node', { ...node, Internal: { ...node.Internal, HasLeft: true } })];
}

/**
 * Guards a removal that neither is forced nor restores the node's data. Data without required affinity does not count, as in Swarm.
 *
 * @throws {RucheError} `node-has-data`
 */
export function rejectAbandonedData(view: View, node: Node): void {
  const isOnOtherNodes = ({ Name }: VolumeRecord) => [...view.find('volumeRecord', 'volume', Name)].length > 1;
  const isDispensable = (record: VolumeRecord) =>
    isOfGlobalService(record) ? isOnOtherNodes(record) : canRebuild(view, record);
  const records = [...view.find('volumeRecord', 'node', node.ID)].filter(
    (record) => record.IsRequired && mayHaveData(view, record) && !isDispensable(record),
  );
  if (records.length === 0) return;
  const data = formatList(records.map(({ Name }) => Name).sort());
  const hasStandby = records.some((record) => copyHolderOf(record) !== undefined);
  const mayHaveCopy = hasStandby || findRepository(view) !== undefined || findRejoinedNode(view, node) !== undefined;
  const replacement: Remedy | undefined = mayHaveCopy ? { Kind: 'replace-node', NodeID: node.ID } : undefined;
  throw controlError('node-has-data', { node: nameOf('node', node), data, replacement });
}

/**
 * Guards the removal of a former manager, unless that is forced. Its disk may still have the CA key. A worker that is down learns of no
 * demotion, so it would follow that machine if it could not reach the other managers.
 *
 * @throws {RucheError} `node-may-control-workers`
 */
export function rejectUninformedWorkers(view: View, node: Node): void {
  if (node.Internal.ManagerCertExpiry === undefined || node.Internal.HasLeft === true) return;
  const absent = [...view.list('node')].filter(
    (other) => other.ID !== node.ID && runsAsWorker(other) && other.Status.State !== 'ready' && !other.Internal.HasLeft,
  );
  if (absent.length === 0) return;
  const workers = formatList(absent.map((worker) => nameOf('node', worker)).sort());
  throw modelError('node-may-control-workers', { node: nameOf('node', node), workers });
}

/** A lost manager is listed as a worker after a recovery, but it has never learned that, and still has its manager certificate. */
function runsAsWorker({ Internal: { Role, Certificates: [inUse] = [], ManagerCertExpiry } }: Node): boolean {
  const isLostManager = inUse !== undefined && inUse.ValidUntil === ManagerCertExpiry;
  return Role === 'worker' && !isLostManager;
}

/** The removal gives up the node's tasks, so their replacements would start at once, beside containers that may still write. */
export function rejectUnstoppedWriter(view: View, node: Node, now: Instant): void {
  const writer = findUnstoppedWriter(view, node, now);
  if (writer === undefined) return;
  const { service, stoppedBy } = writer;
  const advice = stoppedBy === undefined ? 'start its daemon' : `try again in ${formatMs(stoppedBy - now)}`;
  throw controlError('node-may-write', { node: nameOf('node', node), service: nameOf('service', service), advice });
}

/**
 * Records a former manager whose certificate is still valid. Without a leader, managers authenticate each other by
 * certificate alone, and the certificate outlives the node.
 */
function recordFormerManager(
  view: View,
  { ID, Internal: { ManagerCertExpiry: Until = 0 } }: Node,
  now: Instant,
): Transaction {
  const cluster = view.cluster();
  if (cluster === undefined || Until <= now) return { preconditions: [], changes: [] };
  const { Internal } = cluster;
  const others = (Internal.FormerManagers ?? []).filter((former) => former.Until > now && former.ID !== ID);
  return putIfUnchanged('cluster', {
    ...cluster,
    Internal: { ...Internal, FormerManagers: [...others, { ID, Until }] },
  });
}
