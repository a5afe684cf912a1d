import { type CopyEvent, copiesAfter, type VolumeRecord } from '../../../src/model/index.ts';

/** A sync has reached the standby. */
export const SYNCED: CopyEvent = { kind: 'synced' };

/** Returns a changed record, with the copies that follow from the change and from the events. */
export function changedRecord(
  record: VolumeRecord,
  change: Partial<VolumeRecord>,
  ...events: CopyEvent[]
): VolumeRecord {
  const after = { ...record, ...change };
  const Copies = copiesAfter(record, after, events, record.UpdatedAt);
  return { ...after, ...((Copies.length > 0 || after.Copies) && { Copies }) };
}

/** Returns a record whose standby is a node with a complete copy. */
export function withSyncedStandby(record: VolumeRecord, NodeID: VolumeRecord['NodeID']): VolumeRecord {
  return changedRecord(changedRecord(record, { Standby: { NodeID } }), {}, SYNCED);
}
