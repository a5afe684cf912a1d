/** The decisions of restores and imports, whose data comes from a backup, a snapshot or an archive. */

import type { Instant } from '../../../base/index.ts';
import type { VolumeOperation, VolumeRecord } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type SlotKey, slotKey } from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import {
  dataRelocation,
  findVolumeRecord,
  isOfGlobalService,
  oldCopyOf,
  recordsOfSlot,
} from '../../volumes/records/index.ts';
import { directReaders } from './readers.ts';
import { findOriginal } from './restore-plan.ts';
import type { Verdict } from './steps.ts';

export const uploadDeadline = (_view: View, { Status }: VolumeOperation): Instant => Status.UploadDeadline ?? 0;

export function expireUpload(view: View, operation: VolumeOperation, { now }: WriteContext): Verdict {
  if (now < uploadDeadline(view, operation)) return { state: 'waiting' };
  return { state: 'failed', reason: 'the upload was interrupted' };
}

/** An operation that waited for a dead node would keep its locks, and so prevent the failover of the data. */
export function findDownTarget(view: View, { Spec: { Target } }: VolumeOperation): string | undefined {
  return view.get('node', Target.NodeID)?.Status.State === 'down' ? `${Target.Hostname} is down` : undefined;
}

export function movedSlotKeys({ MovedSlots }: VolumeOperation['Spec']): SlotKey[] {
  return MovedSlots.map(({ ServiceID, Slot }) => slotKey(ServiceID, { kind: 'slot', slot: Slot }));
}

/** Ties the tasks to the target in the transaction that releases them, so that none starts anywhere else. */
export function handOver(view: View, { Spec }: VolumeOperation, context: WriteContext): Verdict {
  const relocated = Spec.Volumes.map(({ Volume, RecordID, Hostnames, SavedState, LastGeneration, CopiedFrom }) => {
    const record = continuedRecord(view, Spec, Volume.Name, RecordID);
    // A snapshot from before a reset is not a part of the history of the record that it replaces.
    const isOfOtherRecord = record !== undefined && RecordID !== undefined && RecordID !== record.ID;
    const restored = SavedState === undefined || isOfOtherRecord ? {} : { From: SavedState };
    return {
      volume: Volume,
      record,
      formerId: RecordID,
      formerGeneration: isOfOtherRecord ? undefined : LastGeneration,
      branch: Spec.Source.Kind === 'upgrade' ? ({ IsUpgrade: true } as const) : restored,
      hostnames: Hostnames,
      copiedFrom: CopiedFrom,
    };
  });
  const relocation = dataRelocation(view, { nodeId: Spec.Target.NodeID, relocated, slots: Spec.MovedSlots }, context);
  const ids = relocation.changes.flatMap((change) => {
    if (change.kind === 'put') return change.object.ID;
    return change.kind === 'remove' ? change.id : [];
  });
  const FormerRecords = [...new Set(ids)].flatMap((id) => view.get('volumeRecord', id) ?? []);
  const OldCopies = relocated
    .flatMap(({ record }) => record ?? [])
    .filter(({ NodeID }) => NodeID !== Spec.Target.NodeID && view.get('node', NodeID) !== undefined)
    .map((record) => oldCopyOf(view, record));
  return { state: 'settled', status: { FormerRecords, OldCopies }, writes: [relocation, ...directReaders(view, Spec)] };
}

/** Returns the record whose data a restored volume replaces: that of its replicas, or else the one that a later deployment would use. */
function continuedRecord(
  view: View,
  spec: VolumeOperation['Spec'],
  name: string,
  id: string | undefined,
): VolumeRecord | undefined {
  const { NodeID } = spec.Target;
  const keys = movedSlotKeys(spec);
  const hasName = ({ Name }: VolumeRecord) => Name === name;
  const confirmed = keys.flatMap((key) => recordsOfSlot(view, key)).filter(hasName);
  // A replica that has not run yet, as after a rename, has only a pending claim on its data.
  const pending = keys.flatMap((key) => [...view.find('volumeRecord', 'slot', key)]).filter(hasName);
  const claimed = confirmed.length > 0 ? confirmed : pending;
  const original = findOriginal(view, name, id, spec.Stack);
  // A global service has one volume per node, and no slot that could follow the data to another node.
  if (original !== undefined && isOfGlobalService(original) && view.get('node', original.NodeID) === undefined)
    return original;
  const unclaimed = original?.Claims.length === 0 ? original : undefined;
  return (
    claimed.find((record) => record.NodeID !== NodeID) ??
    claimed[0] ??
    unclaimed ??
    findVolumeRecord(view, NodeID, name)
  );
}
