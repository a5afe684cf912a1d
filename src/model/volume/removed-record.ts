import type { Timestamp } from '../timestamp.ts';
import type { Branch } from './branches.ts';
import { type CopyEvent, copiesAfter, type VolumeCopy } from './copies.ts';
import type { VolumeRecord } from './volume-record.ts';

/** What the cluster remembers of a volume record that has been removed, while the nodes have its data in their trash. */
export interface RemovedRecord extends Pick<VolumeRecord, 'ID' | 'Name' | 'Stack'> {
  /** Each is `retired` or `released`. */
  readonly Copies: readonly VolumeCopy[];
  /** Version 0.6 has not kept them. */
  readonly Branches?: readonly Branch[];
}

export function asRemovedRecord(record: VolumeRecord, removedAt: Timestamp): RemovedRecord {
  const { ID, Name, Stack, Branches = [], NodeID: nodeId } = record;
  const events: CopyEvent[] = [{ kind: 'left', nodeId }, { kind: 'abandoned' }, { kind: 'reported-older' }];
  const Copies = copiesAfter(record, { ...record, Standby: undefined }, events, removedAt);
  return { ID, Name, ...(Stack !== undefined && { Stack }), Copies, Branches };
}
