/**
 * Remembers removed volume records for as long as their data stays in the trash of the nodes. Without them, only a node
 * could say that it ever had a volume. See "What a node can claim" in docs/design/copies.md.
 */
import type { Instant } from '../../../base/index.ts';
import {
  asRemovedRecord,
  isHostPath,
  parentStackOf,
  type TrashedObject,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta, timeOfDay } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';

/**
 * The trash keeps this many records for one name on one node. A worker can have the record of its cache replaced again
 * and again, which must not fill the memory of the managers.
 */
const MAX_RECORDS_PER_PLACE = 16;

/** Returns the transaction that removes a record, and leaves its name, its stack and its holders in the trash. */
export function recordTrashing(view: View, record: VolumeRecord, now: Instant): Transaction {
  const { ID, Name, NodeID, Stack, State } = record;
  const preconditions = [unchanged('volumeRecord', record)];
  const removal = { kind: 'remove', table: 'volumeRecord', id: ID } as const;
  const leavesTrash = State !== 'new' && !isHostPath(Name) && parentStackOf(Stack) === undefined;
  if (!leavesTrash) return { preconditions, changes: [removal] };

  const id = `trash:volume:${NodeID}:${Name}`;
  const stored = view.get('trashedObject', id)?.Internal.Item;
  const RemovedAt = timeOfDay(view, now);
  const records = [...(stored?.Kind === 'removedRecords' ? stored.Records : []), asRemovedRecord(record, RemovedAt)];
  const Item = { Kind: 'removedRecords', NodeID, Records: records.slice(-MAX_RECORDS_PER_PLACE) } as const;
  const object: TrashedObject = {
    ID: id,
    ...initialMeta(view, now),
    Spec: { RemovedAt, TrashedAt: now },
    Internal: { Revision: 0, Item },
  };
  return { preconditions, changes: [removal, { kind: 'put', table: 'trashedObject', object }] };
}
