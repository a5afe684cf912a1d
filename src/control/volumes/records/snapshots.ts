import {
  type NodeId,
  type ReportedSnapshot,
  type Service,
  type SnapshotReason,
  type VolumeRecord,
  volumeLock,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findLockHolder } from './operations.ts';

/** Has a node take snapshots of some volumes at one instant. */
export type TakeSnapshots = (
  nodeId: NodeId,
  names: readonly string[],
  reason: SnapshotReason,
  signal: AbortSignal,
) => Promise<ReadonlyArray<Pick<ReportedSnapshot, 'id' | 'recordId'>>>;

/** Reports whether the data of a record is known to be in its node's pool. */
export function canSnapshot({ IsPooled, State, Problem }: VolumeRecord): boolean {
  return IsPooled === true && State !== 'new' && Problem === undefined;
}

/** Returns the services whose replicas have claimed a volume. */
export function writersOfRecord(view: View, { Claims }: VolumeRecord): Service[] {
  return Claims.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
}

/** From the stop on, an operation may have replaced only some volumes of a group, or loaded half of a dump. */
export function isBeingReplaced(view: View, { NodeID, Name }: VolumeRecord): boolean {
  const operation = findLockHolder(view, [volumeLock(NodeID, Name)]);
  return operation !== undefined && operation.Status.Phase !== 'staging';
}
