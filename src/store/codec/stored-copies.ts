/** The stored format spreads the copies of a volume record over seven fields. The conversion loses nothing of a valid record. */
import {
  type CopyState,
  formerPrimariesOf,
  type NodeId,
  nodesWithCopy,
  type RemovedRecord,
  roleOfCopy,
  type StandbyAssignment,
  sortCopies,
  syncedStandbyOf,
  type Timestamp,
  type TrashedObject,
  unmarkedNodesOf,
  type VolumeCopy,
  type VolumeOperation,
  type VolumeRecord,
} from '../../model/index.ts';
import type { TableName } from '../tables.ts';

interface FormerHolder extends Omit<VolumeCopy, 'State'> {
  readonly Role: 'primary' | 'standby';
}

export interface StoredRecord extends Omit<VolumeRecord, 'Copies'> {
  readonly OldCopies?: readonly NodeId[];
  readonly FormerPrimaries?: readonly NodeId[];
  readonly FormerHolders?: readonly FormerHolder[];
  readonly NewerOn?: readonly NodeId[];
  readonly ClaimedBy?: NodeId;
  readonly Standby?: (StandbyAssignment & { readonly HasCopy?: true; readonly FormerNodeID?: NodeId }) | undefined;
}

type StoredRemovedRecord = Omit<RemovedRecord, 'Copies'> & { readonly Holders: readonly FormerHolder[] };

function asHolder(copy: VolumeCopy): FormerHolder {
  const { State: _state, ...fields } = copy;
  return { ...fields, Role: roleOfCopy(copy) === 'standby' ? 'standby' : 'primary' };
}

function asPastCopy({ Role, ...fields }: FormerHolder): VolumeCopy {
  return { ...fields, State: Role === 'standby' ? 'released' : 'retired' };
}

function writeRecord(record: VolumeRecord): StoredRecord {
  const { Copies, Standby, ...fields } = record;
  if (Copies === undefined) return record;
  const lists = Object.entries({
    OldCopies: unmarkedNodesOf(record),
    FormerPrimaries: formerPrimariesOf(record),
    FormerHolders: Copies.filter(({ Until }) => Until !== undefined).map(asHolder),
    NewerOn: nodesWithCopy(record, 'newer'),
  });
  const [ClaimedBy] = nodesWithCopy(record, 'claimed');
  const [FormerNodeID] = nodesWithCopy(record, 'replaced');
  const standbyFields = {
    ...(syncedStandbyOf(record) && { HasCopy: true as const }),
    ...(FormerNodeID && { FormerNodeID }),
  };
  return {
    ...fields,
    ...Object.fromEntries(lists.filter(([, list]) => list.length > 0)),
    ...(ClaimedBy && { ClaimedBy }),
    ...(Standby && { Standby: { ...Standby, ...standbyFields } }),
  };
}

function readRecord(stored: StoredRecord): VolumeRecord {
  const { OldCopies, FormerPrimaries, FormerHolders, NewerOn = [], ClaimedBy, Standby, ...fields } = stored;
  const { HasCopy, FormerNodeID, ...assignment } = Standby ?? {};
  const { Generation, SkippedGeneration = Generation } = stored;
  const current = (NodeID: NodeId | undefined, State: CopyState) => (NodeID ? { NodeID, State, Generation } : []);
  const Copies = sortCopies(
    [
      current(ClaimedBy === stored.NodeID ? ClaimedBy : undefined, 'claimed'),
      current(assignment.NodeID, HasCopy ? 'synced' : 'receiving'),
      current(FormerNodeID, 'replaced'),
      NewerOn.map((NodeID): VolumeCopy => ({ NodeID, State: 'newer', Generation: SkippedGeneration })),
      readFormerPrimaries(stored),
      (FormerHolders ?? []).filter(({ Role }) => Role === 'standby').map(asPastCopy),
    ].flat(),
  );
  return { ...fields, ...(Standby && { Standby: assignment }), ...(Copies.length > 0 && { Copies }) };
}

function readFormerPrimaries(stored: StoredRecord): VolumeCopy[] {
  const { OldCopies = [], FormerPrimaries = [], FormerHolders = [] } = stored;
  const holders = FormerHolders.filter(({ Role }) => Role === 'primary');
  const stateOf = (nodeId: NodeId): CopyState => {
    if (FormerPrimaries.includes(nodeId)) return OldCopies.includes(nodeId) ? 'outdated' : 'superseded';
    return OldCopies.includes(nodeId) ? 'undecided' : 'retired';
  };
  // Format 4 does not say when a node lost the data. Each departure has raised the generation, and with the record's
  // creation as the end, the snapshots on that node stay unverified.
  const unlisted = [...new Set([...OldCopies, ...FormerPrimaries])]
    .filter((nodeId) => !holders.some(({ NodeID }) => NodeID === nodeId))
    .map((NodeID, at, all): { NodeID: NodeId; Generation: number; Until: Timestamp } => ({
      NodeID,
      Generation: stored.Generation - all.length + at,
      Until: stored.CreatedAt,
    }));
  return [...holders.map(asPastCopy), ...unlisted].map((copy) => ({ ...copy, State: stateOf(copy.NodeID) }));
}

interface Conversion {
  readonly record: (record: VolumeRecord) => VolumeRecord;
  readonly removed: (record: RemovedRecord) => RemovedRecord;
}

// Between the two conversions, the records do not have their declared types.
const writing = {
  record: writeRecord,
  removed: ({ Copies, ...fields }: RemovedRecord): StoredRemovedRecord => ({
    ...fields,
    Holders: Copies.map(asHolder),
  }),
} as unknown as Conversion;
const reading = {
  record: readRecord,
  removed: ({ Holders, ...fields }: StoredRemovedRecord) => ({ ...fields, Copies: Holders.map(asPastCopy) }),
} as unknown as Conversion;

/** Converts each record in an object. A decoded object has not been validated yet, so it may lack any field. */
function convert<T>(table: TableName, object: T, { record, removed }: Conversion): T {
  if (!object) return object;
  // The table determines the type of the object.
  if (table === 'volumeRecord') return record(object as unknown as VolumeRecord) as T;
  if (table === 'volumeOperation') {
    const { Status } = object as unknown as VolumeOperation;
    if (Status?.FormerRecords === undefined) return object;
    return { ...object, Status: { ...Status, FormerRecords: Status.FormerRecords.map(record) } };
  }
  if (table !== 'trashedObject') return object;
  const { Internal } = object as unknown as TrashedObject;
  const withItem = (change: object) => ({
    ...object,
    Internal: { ...Internal, Item: { ...Internal.Item, ...change } },
  });
  if (Internal?.Item?.Kind === 'volumeRecord') return withItem({ Object: record(Internal.Item.Object) });
  if (Internal?.Item?.Kind === 'removedRecords') return withItem({ Records: Internal.Item.Records.map(removed) });
  return object;
}

/** The result is only for the encoder. */
export const packCopies = <T>(table: TableName, object: T): T => convert(table, object, writing);

export const unpackCopies = <T>(table: TableName, stored: T): T => convert(table, stored, reading);
