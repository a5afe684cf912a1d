/**
 * Decides which reports of nodes about data the cluster acts on. See "What a node can claim" in docs/design/copies.md.
 *
 * A worker can report any volume, snapshot or trash entry, with any name, stack, generation and time. A report is
 * verified if the store shows that the cluster has put that data on that node. Any other report is only listed, and is
 * used only after a person has named it or has confirmed a warning. It may still be true, as after an older state of the
 * cluster has been restored.
 */
import {
  asRemovedRecord,
  type Branch,
  isSetAside,
  type NodeId,
  pinnedHostname,
  type RemovedRecord,
  type ReportedSnapshot,
  roleOfCopy,
  type Service,
  type ServiceSpec,
  type Timestamp,
  type VolumeCopy,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { satisfiesConstraints } from './placement.ts';
import { findVolumeRecord, hostnameOfData, isLeftBehind } from './records.ts';

/** The time of a snapshot is that of its node's clock, which may be ahead of the managers' clocks. */
const CLOCK_TOLERANCE_MS = 60_000;

/** Returns what the trash has of a record. It can have several entries, because a restored record keeps its ID. */
function removedRecords(view: View, recordId: string): RemovedRecord[] {
  return [...view.find('trashedObject', 'record', recordId)].flatMap(({ Spec, Internal: { Item } }) => {
    if (Item.Kind === 'volumeRecord') return asRemovedRecord(Item.Object, timeOfDay(view, Spec.TrashedAt));
    return Item.Kind === 'removedRecords' ? Item.Records.filter(({ ID }) => ID === recordId) : [];
  });
}

/** Returns the branches of a record, also after its removal, or `undefined` if the store no longer has them. */
export function findBranches(view: View, recordId: string): readonly Branch[] | undefined {
  const record = view.get('volumeRecord', recordId);
  if (record !== undefined) return record.Branches ?? [];
  const known = removedRecords(view, recordId).flatMap(({ Branches }) => (Branches === undefined ? [] : [Branches]));
  // A record that has come back from the trash only gains branches.
  return known.toSorted((a, b) => a.length - b.length).at(-1);
}

/** Returns when a record was last removed, if the trash still has it. */
export function findRemovalTime(view: View, recordId: string): Timestamp | undefined {
  const ends = removedRecords(view, recordId).flatMap(({ Copies }) => Copies.flatMap(({ Until }) => Until ?? []));
  return ends.toSorted((a, b) => Date.parse(a) - Date.parse(b)).at(-1);
}

/** Returns the highest generation that the store knows of a record, also after its removal, or else 0. */
export function highestGeneration(view: View, recordId: string): number {
  const ofHolders = removedRecords(view, recordId).flatMap(({ Copies }) => Copies.map(({ Generation }) => Generation));
  return Math.max(view.get('volumeRecord', recordId)?.Generation ?? 0, ...ofHolders);
}

/**
 * Reports whether a volume's mark shows that its data was continued elsewhere. A node learns that only while the record
 * exists, and under the node ID that it had then. A forged mark can discredit only the volume that carries it.
 */
export function isOutdatedMark(view: View, mark: Pick<VolumeRecord, 'ID' | 'Generation'> | undefined): boolean {
  return mark !== undefined && mark.Generation < highestGeneration(view, mark.ID);
}

export interface CopyVerdict {
  /** The volume that the copy belongs to, according to the store. It is undefined if the store knows of none. */
  readonly owner: Pick<VolumeRecord, 'Name' | 'Stack'> | undefined;
  readonly isVerified: boolean;
}

/** Compares a snapshot, a standby's copy or a volume in the trash that a node has reported with the store. */
export function verifyCopy(view: View, nodeId: NodeId, copy: ReportedSnapshot): CopyVerdict {
  const record = view.get('volumeRecord', copy.recordId);
  const removed = removedRecords(view, copy.recordId);
  const owner = record ?? removed[0];
  if (owner === undefined) {
    // An import can replace data that had no record. The node has the volume that has taken its place.
    const successor = findVolumeRecord(view, nodeId, copy.volume);
    const hasData = successor !== undefined && successor.State !== 'new' && !isLeftBehind(successor);
    return { owner: undefined, isVerified: hasData && successor.Stack === copy.stack };
  }

  const known = [record, ...removed].flatMap((each) => each?.Copies ?? []).filter(({ NodeID }) => NodeID === nodeId);
  return { owner, isVerified: record?.NodeID === nodeId || known.some((entry) => canHaveCopy(entry, copy)) };
}

/**
 * Reports whether a holder can have got a copy in its role. Without these limits, a standby or a former primary could
 * report a snapshot that is a little newer than the real one, and `ruche restore --at` would choose it.
 */
function canHaveCopy(entry: VolumeCopy, copy: ReportedSnapshot): boolean {
  const { State, Generation, Until } = entry;
  if (State === 'newer') return false;
  const isWholeVolume = isSetAside({ Local: { Reason: copy.reason } });
  if (roleOfCopy(entry) === 'standby' && (isWholeVolume || !copy.isReceived)) return false;
  // A current holder can be ahead of the store, if an older state of the cluster has been restored.
  if (Until === undefined) return true;
  if ((copy.generation ?? 0) > Generation) return false;
  // A node sets its volume aside only when it is back online, which can be much later.
  return isWholeVolume || Math.max(copy.takenAt, copy.unchangedUntil) <= Date.parse(Until) + CLOCK_TOLERANCE_MS;
}

/**
 * Reports whether a deployment can believe a node that reports a volume under a name that a service mounts. That is so
 * if the store has it there, or if the report cannot change where the service runs. Managers are trusted.
 *
 * @param live The service, if it exists already.
 */
export function isVolumeVerified(
  view: View,
  spec: ServiceSpec,
  live: Service | undefined,
  { NodeID, Name }: Pick<VolumeRecord, 'NodeID' | 'Name'>,
): boolean {
  if (findVolumeRecord(view, NodeID, Name) !== undefined || view.get('node', NodeID)?.Internal.Role === 'manager')
    return true;
  if (live !== undefined && [...view.tasksOfService(live.ID)].some((task) => task.NodeID === NodeID)) return true;
  const named = [pinnedHostname(spec), ...(spec.Labels?.['ruche.volume.nodes']?.split(',') ?? [])];
  const hostname = hostnameOfData(view, { NodeID, Hostname: '' });
  if (named.some((name) => name?.trim() === hostname)) return true;
  return [...view.list('node')].every(({ ID }) => ID === NodeID || !satisfiesConstraints(view, spec, { NodeID: ID }));
}
