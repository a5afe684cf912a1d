/**
 * Queries and writes of volume records. A record stands for one volume or host path on one node. Its claims name the
 * replicas that write to it, and a claim is pending until its replica has run there.
 */

import { assert, compareText } from '../../../base/index.ts';
import {
  COMMAND,
  type CopyEvent,
  claimKey,
  copiesAfter,
  copyHolderOf,
  declaredAffinityOf,
  describeVolumes,
  equalCanonical,
  isJob,
  isTerminal,
  type Node,
  type NodeId,
  nameOf,
  newId,
  nodesWithCopy,
  type ServiceSpec,
  type Task,
  type VolumeClaim,
  type VolumeLocation,
  type VolumeRecord,
  type VolumeRelease,
  volumeAffinityOf,
  volumeRecordName,
} from '../../../model/index.ts';
import type { Precondition, Transaction, View } from '../../../store/index.ts';
import { parseSlotKey, type SlotKey, withPrecondition } from '../../replicas/tasks/index.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { initialMeta, timeOfDay, type WriteContext } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import { recordTrashing } from './removed-records.ts';

/**
 * Limits the size of a record, which is rewritten for each new claim. Further replicas use the volume without a claim.
 */
const MAX_CLAIMS = 1_000;

export function findVolumeRecord(view: View, nodeId: NodeId, name: string): VolumeRecord | undefined {
  return view.byName('volumeRecord', volumeRecordName(nodeId, name))[0];
}

export function findClaim(record: VolumeRecord, key: SlotKey): VolumeClaim | undefined {
  const { ServiceID, Slot } = claimOf(key);
  return record.Claims.find((claim) => claim.ServiceID === ServiceID && claim.Slot === Slot);
}

/** Returns the records that have the data of a slot, sorted by name. A pending claim does not count. */
export function recordsOfSlot(view: View, key: SlotKey): VolumeRecord[] {
  const records = [...view.find('volumeRecord', 'slot', key)].filter((record) => !findClaim(record, key)?.IsPending);
  return records.sort((a, b) => compareText(a.Name, b.Name));
}

/** Returns the node of the first record, with the names of all records on that node. */
export function locationOfRecords(records: readonly VolumeRecord[]): VolumeLocation | undefined {
  const [first] = records;
  if (first === undefined) return undefined;
  const { NodeID, Hostname } = first;
  return { NodeID, Hostname, Volumes: records.filter((record) => record.NodeID === NodeID).map(({ Name }) => Name) };
}

/** Returns the current hostname of the node with some data, or the stored one if the node was removed. */
export function hostnameOfData(view: View, { NodeID, Hostname }: Pick<VolumeLocation, 'NodeID' | 'Hostname'>): string {
  return view.get('node', NodeID)?.Description?.Hostname ?? Hostname;
}

/** Returns a phrase such as `volume data on host1`. */
export function describeVolumeRecord(view: View, record: VolumeRecord): string {
  return `${describeVolumes([record.Name])} on ${hostnameOfData(view, record)}`;
}

/** Says how a volume without a stack gets one. An engine cannot change the labels of a volume, so it must be created again. */
export function adviseOnOwner(stack: string): string {
  return `to give it to the stack, export it, run "${COMMAND.volumeRm}" while no service mounts it, and import it with "--stack ${stack}"`;
}

/**
 * Reports whether a record's data is to be restored after the loss of a node or of the cluster. The volumes of a
 * replica are restored one by one, so the replica must keep its claims on those that are still missing.
 */
export function isInRecovery(view: View, { ID }: VolumeRecord): boolean {
  return [...view.find('recovery', 'record', ID)].length > 0;
}

export function isOfGlobalService({ Claims }: VolumeRecord): boolean {
  return Claims.length > 0 && Claims.every(({ Slot }) => Slot === undefined);
}

export function isLeftBehind({ Claims, Released }: VolumeRecord): boolean {
  return Claims.length === 0 && Released?.Reason === 'left-behind';
}

/** Reports whether a record's data is still on the worker whose report has led to its adoption. No data follows it there. */
export function isOnClaimingNode(record: VolumeRecord): boolean {
  return nodesWithCopy(record, 'claimed').length > 0;
}

/** Reports whether the tasks of a service must never start without the data of a record, which may not exist yet. */
export function requiresData(spec: ServiceSpec, record: VolumeRecord | undefined): boolean {
  return (record?.IsShared ? declaredAffinityOf(spec) : volumeAffinityOf(spec)) === 'require';
}

/** Reports whether the cluster may forget a record without a user, once its volume or its node is gone. */
export function isDispensable(record: VolumeRecord): boolean {
  const isNeeded = record.IsRequired || copyHolderOf(record) !== undefined;
  return !isNeeded || record.State === 'new' || isLeftBehind(record);
}

/** Returns the tasks that use a record and have not ended. It scans the tasks of the record's node. */
export function tasksOfRecord(view: View, { NodeID, Name }: VolumeRecord): Task[] {
  const usesIt = ({ Internal }: Task) => Internal.Volumes?.some((expectedVolume) => expectedVolume.Name === Name);
  return [...view.tasksOfNode(NodeID)].filter((task) => !isTerminal(task.Status.State) && usesIt(task));
}

/**
 * Returns the tasks of jobs and of `ruche run` that use one of these records and have not ended. The task of a removed
 * service counts too, because `ruche run` removes its service as soon as the task is told to stop.
 */
export function jobTasksOfRecords(view: View, records: readonly VolumeRecord[]): Task[] {
  const tasks = new Set(records.flatMap((record) => tasksOfRecord(view, record)));
  return [...tasks].filter(({ ServiceID }) => {
    const service = view.get('service', ServiceID);
    return service === undefined || isJob(service.Spec);
  });
}

export function placeOf(node: Node): Pick<VolumeRecord, 'NodeID' | 'Hostname'> {
  return { NodeID: node.ID, Hostname: nameOf('node', node) };
}

function claimOf(key: SlotKey): VolumeClaim {
  const { serviceId, slotRef } = parseSlotKey(key);
  return { ServiceID: serviceId, ...(slotRef.kind === 'slot' && { Slot: slotRef.slot }) };
}

export function slotOfClaim(record: VolumeRecord, claim: VolumeClaim): SlotKey {
  return claimKey(record, claim) as SlotKey; // Both have the same format.
}

type NewRecord = Pick<VolumeRecord, 'Name' | 'NodeID' | 'Hostname' | 'State' | 'IsRequired'> & Partial<VolumeRecord>;

/** Collects changes of records for one transaction, which fails if someone else writes one of them first. */
export class RecordWrites {
  readonly #base: View;
  readonly #staged: StagedView;
  readonly #context: WriteContext;

  constructor(view: View, context: WriteContext) {
    this.#base = view;
    this.#staged = new StagedView(view);
    this.#context = context;
  }

  /** The store with the changes so far. */
  get view(): View {
    return this.#staged;
  }

  /** Creates a record. It replaces one that has the same name on the same node. */
  create(fields: NewRecord, ...events: CopyEvent[]): VolumeRecord {
    const { now, random } = this.#context;
    const defaults = { ID: newId(random), ...initialMeta(this.view, now), Generation: 1, Claims: [] };
    // The copies on other nodes belong to the ID, and so not to a successor that starts from the fields of a record.
    const Copies = fields.Copies?.filter(({ State }) => fields.ID !== undefined || State === 'claimed');
    const record = { ...defaults, ...fields, Copies, Internal: { Revision: 0 } };
    const object = this.#complete(record, record, events);
    const preconditions: Precondition[] = [
      { kind: 'absent', table: 'volumeRecord', id: object.ID },
      this.#takeName(object),
    ];
    this.add({ preconditions, changes: [{ kind: 'put', table: 'volumeRecord', object }] });
    return object;
  }

  /**
   * Changes fields of a record. A field that is set to `undefined` is removed. On another node, it replaces a record of
   * the same name.
   *
   * @param events What has happened to its copies, apart from what follows from its node and its standby.
   */
  update({ ID }: VolumeRecord, change: Partial<VolumeRecord>, ...events: CopyEvent[]): VolumeRecord {
    const before = this.#current(ID);
    const after = this.#complete(before, { ...before, ...change }, events);
    if (equalCanonical(before, after)) return before;
    const write = putIfUnchanged('volumeRecord', after);
    this.add(after.NodeID === before.NodeID ? write : withPrecondition(write, this.#takeName(after)));
    return after;
  }

  remove({ ID }: VolumeRecord): void {
    this.add(recordTrashing(this.view, this.#current(ID), this.#context.now));
  }

  /** Adds the claim of a slot. A pending claim never replaces a confirmed one. */
  claim({ ID }: VolumeRecord, key: SlotKey, state: 'pending' | 'confirmed'): void {
    const record = this.#current(ID);
    const existing = findClaim(record, key);
    if (state === 'confirmed' && record.CopiedFrom !== undefined) this.update(record, { CopiedFrom: undefined });
    if (existing !== undefined && (state === 'pending' || !existing.IsPending)) return;
    const others = record.Claims.filter((claim) => claim !== existing);
    if (others.length >= MAX_CLAIMS) return;
    if (state === 'pending') this.update(record, { Claims: [...others, { ...claimOf(key), IsPending: true }] });
    else this.update(record, { Claims: [...others, claimOf(key)], Released: undefined });
  }

  /**
   * Removes the claim of a slot. If no confirmed claim remains, the reason is stored in `Released`. Removing a pending
   * claim on existing data leaves that field alone, because the replica never used the data.
   */
  release({ ID }: VolumeRecord, key: SlotKey, Reason: VolumeRelease['Reason']): void {
    const record = this.#current(ID);
    const claim = findClaim(record, key);
    if (claim === undefined) return;
    const Claims = record.Claims.filter((other) => other !== claim);
    const wasUser = !claim.IsPending || record.State === 'new';
    const isLastUser = wasUser && Claims.every(({ IsPending }) => IsPending);
    const Released = { Reason, ...(claim.Slot !== undefined && { Slot: claim.Slot }) };
    this.update(record, { Claims, ...(isLastUser && { Released }) });
  }

  /**
   * Confirms that a slot has its data in these records, which are on one node, and releases its data on other nodes.
   * Nothing is left behind in network storage.
   */
  settle(key: SlotKey, records: readonly VolumeRecord[], reason: VolumeRelease['Reason'] = 'left-behind'): void {
    const [first] = records;
    if (first === undefined) return;
    for (const other of recordsOfSlot(this.view, key))
      if (other.NodeID !== first.NodeID && !isInRecovery(this.view, other))
        this.release(other, key, other.IsShared ? 'surplus' : reason);
    for (const record of records) this.claim(record, key, 'confirmed');
  }

  /** Adds a write that must commit together with those of the records. */
  add(transaction: Transaction): void {
    this.#staged.add(transaction);
  }

  /** Returns one transaction, or none if nothing has changed. */
  transactions(): Transaction[] {
    const parts = this.#staged.transactions();
    return parts.length === 0 ? [] : [allOf(parts)];
  }

  /** Brings the copies up to date, and removes the fields without a value. */
  #complete(before: VolumeRecord, after: VolumeRecord, events: readonly CopyEvent[]): VolumeRecord {
    const copies = copiesAfter(before, after, events, timeOfDay(this.view, this.#context.now));
    const fields = Object.entries({ ...after, Copies: copies.length > 0 ? copies : undefined });
    // Only optional fields can be undefined.
    return Object.fromEntries(fields.filter(([, value]) => value !== undefined)) as unknown as VolumeRecord;
  }

  #current(id: string): VolumeRecord {
    const record = this.view.get('volumeRecord', id);
    assert(record !== undefined, 'a volume record that is changed exists', { id });
    return record;
  }

  #takeName({ NodeID, Name }: VolumeRecord): Precondition {
    const occupant = findVolumeRecord(this.view, NodeID, Name);
    if (occupant !== undefined) this.remove(occupant);
    // The store checks the preconditions before it applies the removal.
    const exceptId = findVolumeRecord(this.#base, NodeID, Name)?.ID;
    return {
      kind: 'nameFree',
      table: 'volumeRecord',
      name: volumeRecordName(NodeID, Name),
      ...(exceptId && { exceptId }),
    };
  }
}
