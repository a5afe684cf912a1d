/**
 * The holders of a volume are the nodes to which the cluster has given its data: its primary and its standby. Only what
 * they report about that volume is acted on. See "What a node can claim" in docs/design/copies.md.
 */
import type { Timestamp } from '../meta.ts';
import type { Holder, VolumeRecord } from './volume-record.ts';

/** A record keeps this many former holders. The copies on an earlier one must be named by their IDs. */
const MAX_FORMER_HOLDERS = 32;

/** What the cluster remembers of a volume record that has been removed, while the nodes have its data in their trash. */
export interface RemovedRecord extends Pick<VolumeRecord, 'ID' | 'Name' | 'Stack'> {
  readonly Holders: readonly Holder[];
}

function currentHolders({ NodeID, Generation, Standby }: VolumeRecord): Holder[] {
  const standbys = [Standby?.NodeID, Standby?.FormerNodeID].filter((id) => id !== undefined);
  return [
    { NodeID, Role: 'primary', Generation },
    ...standbys.map((id): Holder => ({ NodeID: id, Role: 'standby', Generation })),
  ];
}

const isSameRole = (a: Holder, b: Holder) => a.NodeID === b.NodeID && a.Role === b.Role;

/** Returns the former and the current holders of a record. */
export function holdersOf(record: VolumeRecord): Holder[] {
  return [...(record.FormerHolders ?? []), ...currentHolders(record)];
}

/**
 * Returns the former holders of a record after a change, oldest first.
 *
 * @param after It is undefined if the change removes the record.
 */
export function formerHoldersAfter(before: VolumeRecord, after: VolumeRecord | undefined, now: Timestamp): Holder[] {
  const remaining = after === undefined ? [] : currentHolders(after);
  return holdersOf(before)
    .filter((holder) => !remaining.some((other) => isSameRole(holder, other)))
    .map((holder) => ({ ...holder, Until: holder.Until ?? now }))
    .slice(-MAX_FORMER_HOLDERS);
}

export function asRemovedRecord(record: VolumeRecord, removedAt: Timestamp): RemovedRecord {
  const { ID, Name, Stack } = record;
  return { ID, Name, ...(Stack !== undefined && { Stack }), Holders: formerHoldersAfter(record, undefined, removedAt) };
}
