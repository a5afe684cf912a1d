/**
 * Manages the snapshots and the trash of one node.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. In a
 * review, the managers tell the node which records still exist, and whether their data is reachable. A hold on a
 * snapshot keeps it from being deleted.
 *
 * A mark is a small file in which a node notes the record and the generation of one of its volumes. Store time is the
 * clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */

import type { Log } from '../../base/index.ts';
import {
  type CopyReview,
  commandOf,
  isChainHolder,
  isStandbyHolder,
  keptCopyId,
  MIN_TRASH_MS,
  type ReportedSnapshot,
  TRASH_MS,
} from '../../model/index.ts';
import { refused } from '../errors.ts';
import {
  dataGenerationOf,
  skipRefusedMark,
  type TrashedVolume,
  type TrashStart,
  type VolumeMark,
  type VolumeMarks,
} from '../host/marks.ts';
import {
  findObsolete,
  findObsoleteByLeap,
  intoTrash,
  type LocalSnapshot,
  lastActivityBefore,
} from '../pool/retention.ts';
import type { PoolUsage } from '../pool/usage.ts';
import { type Copy, type DeletionRequest, decideDeletion, disposeOf, isNewerState } from './deletion.ts';
import { chooseForSpace, orderHistories } from './space.ts';
import type { Replacement, VolumeStorage, VolumeTrash } from './volume-trash.ts';

/** The snapshots in a node's pool. Each callback runs under the lock that guards the holds. */
export interface SnapshotStorage {
  /**
   * Lists the snapshots, including a hold on each one that is being read. The list is empty while the pool is not
   * mounted.
   */
  list(): readonly LocalSnapshot[];
  /** Changes the record of a snapshot durably, unless the snapshot is gone. */
  change(id: string, update: (snapshot: LocalSnapshot) => LocalSnapshot): Promise<void>;
  /** Deletes a snapshot if `isAllowed` returns true. Returns whether the snapshot is gone. */
  deleteIf(id: string, isAllowed: (snapshot: LocalSnapshot) => boolean): Promise<boolean>;
}

export interface NodeCopiesOptions {
  readonly marks: VolumeMarks;
  readonly trash: VolumeTrash;
  readonly volumes: Pick<VolumeStorage, 'deleteVolume'>;
  readonly snapshots: SnapshotStorage;
  /** Returns the wall time in milliseconds. */
  readonly wall: () => number;
  /** Returns an ID in the format of a local snapshot. */
  readonly newId: () => string;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

/** A snapshot, or a volume in the trash. */
interface StoredCopy extends Copy {
  readonly id: string;
  /** The name of the volume whose data it has. */
  readonly volume: string;
  readonly place: 'pool' | 'disk';
  readonly trashedAt: number | undefined;
  readonly trashStart: TrashStart | undefined;
}

/**
 * How long the status reports that data was deleted early for lack of space. This is long enough for a notification to
 * be sent.
 */
const EARLY_DELETION_REPORT_MS = 3_600_000;

const never = new AbortController().signal;

/**
 * Keeps the copies on one node: it lists them, moves them to the trash, and deletes those for which `decideDeletion`
 * allows that. The simulator runs it too. See docs/design/copies.md.
 */
export class NodeCopies {
  readonly #options: NodeCopiesOptions;
  /**
   * The IDs of the volume records whose current data the managers last reported as unreachable. Their copies do not
   * expire.
   */
  #unreachableIds: ReadonlySet<string> = new Set();
  /** The volumes in the trash that are being read. */
  readonly #readers = new Set<{ readonly id: string }>();
  /** The wall times of the last deletions for space. */
  readonly #deletedEarlyAt = new Map<'snapshots' | 'trash', number>();
  /** The wall time at which the daemon started. */
  readonly #startedAt: number;
  /** The wall time at which the retention was last applied. */
  #retentionAppliedAt: number | undefined;

  constructor(options: NodeCopiesOptions) {
    this.#options = options;
    this.#startedAt = options.wall();
  }

  /** Whether the trash has a volume. The managers must then review this node's copies, even if it has no btrfs pool. */
  get hasTrashedVolumes(): boolean {
    return this.#options.trash.list().length > 0;
  }

  /** The marks of the volumes in the trash. */
  get trashedVolumes(): readonly TrashedVolume[] {
    return this.#options.trash.list();
  }

  /** Names a mark that is damaged or too new. Its volume gets no snapshots, and is not listed in the trash. */
  get warning(): string | undefined {
    return this.#options.marks.warning;
  }

  /** What the node has recently deleted for lack of space. */
  get earlyDeletion(): 'snapshots' | 'trash' | undefined {
    const now = this.#options.wall();
    return (['trash', 'snapshots'] as const).find((kind) => {
      const at = this.#deletedEarlyAt.get(kind);
      return at !== undefined && Math.abs(now - at) < EARLY_DELETION_REPORT_MS;
    });
  }

  /** Lists the volumes in the trash as snapshots, because they are exported and restored in the same way. */
  async listTrashedVolumes(signal: AbortSignal): Promise<ReportedSnapshot[]> {
    const { trash } = this.#options;
    if (trash.list().some(({ Trash }) => Trash.IsPending)) await trash.settle(signal);
    return trash.list().map(({ ID, Generation, Hostnames, Trash }) => ({
      id: Trash.ID,
      volume: Trash.Volume,
      recordId: ID,
      ...(Trash.Stack !== undefined && { stack: Trash.Stack }),
      ...(Generation > 0 && { generation: Generation }),
      ...(Hostnames && { hostnames: Hostnames }),
      ...(!Trash.IsPooled && { isOutsidePool: true }),
      reason: Trash.IsReplaced ? 'replaced' : 'removed',
      takenAt: Trash.At,
      unchangedUntil: Trash.At,
      trashedAt: Trash.At,
      expiresAt: Trash.At + TRASH_MS,
    }));
  }

  /** Holds a volume in the trash until the result is disposed of. Returns `undefined` if no such volume has this ID. */
  openTrashedVolume(id: string): (Disposable & { readonly name: string }) | undefined {
    const mark = this.#options.trash.find(id);
    if (mark === undefined) return undefined;
    const reader = { id };
    this.#readers.add(reader);
    return { name: mark.Name, [Symbol.dispose]: () => void this.#readers.delete(reader) };
  }

  /** Returns the IDs of the records of which this node has a snapshot, or a volume in the trash. */
  listRecordIds(): string[] {
    return [...new Set(this.#stored().map(({ recordId }) => recordId))];
  }

  /**
   * Removes a volume for a user, and moves its data to the trash. Its snapshots stay, because they belong to its record.
   *
   * @param isKnown The caller knows that it is the cluster's data, although the node may not have marked it yet.
   * @returns False if the volume is not the cluster's data, or is not a plain local one. The engine's rules then apply.
   * @throws {RucheError} `volume-in-use`, or `volume-operation-refused` for a volume that is in the trash already.
   */
  async trashVolume(name: string, isKnown: boolean, signal: AbortSignal): Promise<boolean> {
    const { marks, trash, newId, wall, log } = this.#options;
    const mark = await marks.markOf(name, signal);
    if (mark?.Trash !== undefined)
      throw refused(
        `volume ${name} is in the trash; to delete it now, run: ${commandOf({ Kind: 'purge-volumes', Volumes: [mark.Trash.Volume] })}`,
      );
    if (decideDeletion({ cause: 'removal', hasRecord: isKnown || mark !== undefined }) !== 'trash') return false;

    const id = newId();
    const isRemoved = await trash.add(name, { id, at: wall() }, signal);
    if (trash.find(id) !== undefined) log.info({ volume: name, id }, 'moved a volume to the trash');
    return isRemoved;
  }

  /**
   * Removes a volume. The cluster's data goes to the trash, and the engine removes any other volume, such as that of a
   * plugin.
   */
  async removeVolume(name: string, isKnown: boolean, signal: AbortSignal): Promise<void> {
    if (!(await this.trashVolume(name, isKnown, signal))) await this.#options.volumes.deleteVolume(name);
  }

  /** Moves a volume to the trash that has just got the data of an anonymous one. */
  async trashAnonymous(name: string, signal: AbortSignal): Promise<void> {
    const { trash, newId, wall, log } = this.#options;
    const id = newId();
    await trash.add(name, { id, at: wall(), isAnonymous: true }, signal);
    if (trash.find(id) !== undefined) log.info({ volume: name, id }, 'moved an anonymous volume to the trash');
  }

  /** Moves a superseded volume to the trash, unless it has been put back into use since it got this mark. */
  async trashSuperseded(mark: VolumeMark, signal: AbortSignal): Promise<void> {
    const { trash, newId, wall } = this.#options;
    await trash.add(mark.Name, { id: newId(), at: wall() }, signal, mark);
  }

  /**
   * Returns the function with which one swap moves the data that it replaces to the trash. All volumes of the swap get
   * the same removal time.
   */
  startReplacement(operationId: string): (name: string, replacement: Replacement) => Promise<void> {
    const { trash, wall } = this.#options;
    const at = wall();
    return (name, replacement) => trash.addReplaced(name, { id: keptCopyId(name, operationId), at }, replacement);
  }

  /** Takes a volume out of the trash, because an operation has put its data back. */
  releaseReplaced(keptName: string): Promise<void> {
    return this.#options.trash.release(keptName);
  }

  /** Deletes a volume of a preview, with its snapshots and the data that restores have replaced. */
  async deletePreviewVolume(name: string, signal: AbortSignal): Promise<void> {
    const { marks, snapshots, trash, volumes } = this.#options;
    const mark = await marks.markOf(name, signal);
    // Holds are ignored here. Only the restore of a dump holds a trashed volume, and a preview cannot be removed while
    // one is running.
    for (const { Trash } of trash.list().filter(({ Trash }) => Trash.Volume === name))
      await disposeOf('preview', () => trash.deleteIf(Trash.ID, () => !this.#isBeingRead(Trash.ID)));
    for (const { id } of snapshots.list().filter(({ recordId }) => recordId === mark?.ID))
      await disposeOf('preview', () => snapshots.deleteIf(id, ({ holds }) => holds.every(isChainHolder)));
    await disposeOf('preview', () => volumes.deleteVolume(name));
  }

  /** Moves a snapshot to the trash. It keeps its holds. */
  trashSnapshot(id: string): Promise<void> {
    const { snapshots, wall } = this.#options;
    return snapshots.change(id, (snapshot) => intoTrash(snapshot, wall()));
  }

  /**
   * Deletes the snapshots that the retention no longer keeps. The last state of any data goes to the trash instead, and
   * so does a snapshot that has aged through a leap of the clock.
   */
  async applyRetention(): Promise<void> {
    const { snapshots, wall } = this.#options;
    const now = wall();
    const stored = snapshots.list();
    const previous = this.#retentionAppliedAt ?? lastActivityBefore(stored, this.#startedAt);
    const doubtful = new Set(findObsoleteByLeap(stored, previous, now));
    for (const snapshot of findObsolete(stored, now)) {
      const live = await this.#liveCopyOf(snapshot).catch(skipRefusedMark);
      // A volume with an unreadable mark keeps its snapshots, and those of the other volumes still expire.
      if (live === undefined) continue;
      // The request is built again under the lock, because the newer snapshot can be deleted meanwhile.
      const requestFor = (copy: Copy): DeletionRequest => {
        const others = [...this.#stored(copy.recordId), ...live];
        return { cause: 'retention', copy, others, isAgeInDoubt: doubtful.has(snapshot) };
      };
      const copy = this.#ofSnapshot(snapshot);
      if (decideDeletion(requestFor(copy)) === 'trash') await this.trashSnapshot(snapshot.id);
      else await this.#delete(copy, requestFor);
    }
    this.#retentionAppliedAt = now;
  }

  /**
   * Applies the managers' report on the volume records of which this node has copies. The snapshots of a removed record
   * go to the trash, and copies that have been there for seven days are deleted. A node without managers therefore
   * never empties its trash, unless its disk fills.
   */
  async review(
    { clusterId, now, removedIds, unreachableIds, revertibleIds }: CopyReview,
    signal: AbortSignal,
  ): Promise<void> {
    const { snapshots, trash, wall, log } = this.#options;
    this.#unreachableIds = new Set(unreachableIds);
    const removed = new Set(removedIds);
    for (const { id, recordId, trashedAt, holds } of snapshots.list()) {
      if (!removed.has(recordId) || (trashedAt !== undefined && !holds.some(isStandbyHolder))) continue;
      await snapshots.change(id, (snapshot) => ({
        ...intoTrash(snapshot, wall()),
        holds: snapshot.holds.filter((holder) => !isStandbyHolder(holder)),
      }));
    }

    await trash.settle(signal);
    await trash.releaseHolds(revertibleIds);
    for (const stored of this.#stored().filter(({ isInTrash }) => isInTrash)) {
      // Restart the seven days if they began in another cluster, because the store times of two clusters cannot be
      // compared.
      const start = stored.trashStart?.ClusterID === clusterId ? stored.trashStart : undefined;
      if (start === undefined || start.At > now) await this.#setTrashStart(stored, { ClusterID: clusterId, At: now });
      else if (await this.#delete(stored, (copy) => ({ cause: 'expiry', copy, ageMs: now - start.At })))
        log.info({ volume: stored.volume, id: stored.id }, 'deleted a copy that has expired in the trash');
    }
  }

  /** Deletes copies that are in the trash. Returns the IDs of those that remain, because they are held or not there. */
  async purge(ids: readonly string[]): Promise<string[]> {
    const requested = new Set(ids);
    const remaining: string[] = [];
    for (const stored of this.#stored().filter(({ id }) => requested.has(id)))
      if (!(await this.#delete(stored, (copy) => ({ cause: 'purge', copy })))) remaining.push(stored.id);
    return remaining;
  }

  /**
   * Purges the volume in the trash that the engine knows by this name, and the snapshots of its record. It serves a node
   * outside a cluster, which no manager can purge. Returns false for any other volume.
   */
  async purgeByEngineName(name: string): Promise<boolean> {
    const { trash, snapshots } = this.#options;
    const mark = trash.list().find(({ Name }) => Name === name);
    if (mark === undefined) return false;
    const snapshotIds = snapshots.list().flatMap(({ id, recordId }) => (recordId === mark.ID ? id : []));
    for (const id of snapshotIds) await this.trashSnapshot(id);
    await this.purge([...snapshotIds, mark.Trash.ID]);
    return true;
  }

  /** Whether the pool has a copy that may be deleted for space. */
  get hasDeletableCopiesInPool(): boolean {
    return this.#deletableForSpace('pool').length > 0;
  }

  /** Deletes the oldest volume in the trash that is outside the pool. Returns false if there is none to delete. */
  freeDiskSpace(): Promise<boolean> {
    const now = this.#options.wall();
    const deletable = this.#deletableForSpace('disk');
    const anonymous = deletable.filter(({ id }) => this.#options.trash.find(id)?.Trash.IsAnonymous);
    const candidates = anonymous.length > 0 ? anonymous : deletable.filter(({ time }) => now - time >= MIN_TRASH_MS);
    return this.#deleteForSpace(orderTrash(candidates).slice(0, 1));
  }

  /**
   * Deletes the copies that free `missingBytes` in a nearly full pool: first the snapshots of the volume that grows, then
   * those of others, and then the oldest trash. Returns false if no deletion would free space.
   */
  async freePoolSpace(usage: PoolUsage, missingBytes: number): Promise<boolean> {
    const { snapshots, trash, wall } = this.#options;
    const deletable = new Map(this.#deletableForSpace('pool').map((copy) => [copy.id, copy]));
    const histories = orderHistories(snapshots.list(), usage, wall()).flatMap(({ id }) => deletable.get(id) ?? []);
    const candidates = await Array.fromAsync([...histories, ...orderTrash([...deletable.values()])], async (copy) => {
      const subvolume = copy.form === 'volume' ? await trash.subvolumeOf(copy.id) : undefined;
      return { ...copy, userId: subvolume ?? copy.id };
    });
    return await this.#deleteForSpace(chooseForSpace(candidates, usage, missingBytes));
  }

  #deletableForSpace(place: StoredCopy['place']): StoredCopy[] {
    const isDeletable = (copy: Copy) => decideDeletion({ cause: 'space', copy }) === 'delete';
    return this.#stored().filter((copy) => copy.place === place && isDeletable(copy));
  }

  /**
   * Returns whether any copies were chosen. It stops at one that has got a hold meanwhile, because the others may free
   * nothing without it. The caller then chooses again.
   */
  async #deleteForSpace(chosen: readonly StoredCopy[]): Promise<boolean> {
    for (const stored of chosen) {
      if (!(await this.#delete(stored, (copy) => ({ cause: 'space', copy })))) break;
      this.#deletedEarlyAt.set(stored.isInTrash ? 'trash' : 'snapshots', this.#options.wall());
      const fields = { volume: stored.volume, id: stored.id, wasInTrash: stored.isInTrash, place: stored.place };
      this.#options.log.warn(fields, 'deleted a copy early to free space');
    }
    return chosen.length > 0;
  }

  /**
   * Deletes a copy if `decideDeletion` allows it. The decision is made under the lock of the copy's storage, because a
   * copy can get a hold at any time.
   */
  #delete({ id, form }: StoredCopy, requestFor: (copy: Copy) => DeletionRequest): Promise<boolean> {
    const { snapshots, trash } = this.#options;
    const isAllowed = (copy: Copy) => decideDeletion(requestFor(copy)) === 'delete';
    if (form === 'volume') return trash.deleteIf(id, (mark) => isAllowed(this.#ofTrashedVolume(mark)));
    return snapshots.deleteIf(id, (snapshot) => isAllowed(this.#ofSnapshot(snapshot)));
  }

  #setTrashStart({ id, form }: StoredCopy, trashStart: TrashStart): Promise<void> {
    const { snapshots, trash } = this.#options;
    if (form === 'volume') return trash.setStart(id, trashStart);
    return snapshots.change(id, (snapshot) =>
      snapshot.trashedAt === undefined ? snapshot : { ...snapshot, trashStart },
    );
  }

  /** Returns the snapshots and the volumes in the trash, of one record or of all. */
  #stored(recordId?: string): StoredCopy[] {
    const { snapshots, trash } = this.#options;
    const isRequested = (id: string) => recordId === undefined || id === recordId;
    return [
      ...snapshots.list().flatMap((snapshot) => (isRequested(snapshot.recordId) ? this.#ofSnapshot(snapshot) : [])),
      ...trash.list().flatMap((mark) => (isRequested(mark.ID) ? this.#ofTrashedVolume(mark) : [])),
    ];
  }

  /**
   * Returns the live volume that has the same name as a snapshot's volume, as a copy. The result is empty if that
   * volume has no mark. It can belong to another record than the snapshot.
   */
  async #liveCopyOf({ volume }: LocalSnapshot): Promise<Copy[]> {
    const mark = await this.#options.marks.markOf(volume, never);
    if (mark === undefined) return [];
    const state = { isHeld: false, isInTrash: false, hasLostWrites: false, isCurrentUnreachable: false };
    return [{ recordId: mark.ID, generation: dataGenerationOf(mark), form: 'volume', time: 0, ...state }];
  }

  #ofSnapshot(snapshot: LocalSnapshot): StoredCopy {
    const { id, volume, recordId, generation, trashedAt, trashStart } = snapshot;
    const ownForm = snapshot.isReceived ? 'received' : 'snapshot';
    return {
      id,
      volume,
      recordId,
      generation,
      form: snapshot.isFormerStandby ? 'former-standby' : ownForm,
      place: 'pool',
      time: snapshot.takenAt,
      isHeld: !snapshot.holds.every(isChainHolder),
      isInTrash: trashedAt !== undefined,
      trashedAt,
      trashStart,
      hasLostWrites: snapshot.reason === 'superseded',
      isCurrentUnreachable: this.#unreachableIds.has(recordId),
    };
  }

  #isBeingRead(trashId: string): boolean {
    return [...this.#readers].some(({ id }) => id === trashId);
  }

  #ofTrashedVolume({ ID, Generation, Trash }: TrashedVolume): StoredCopy {
    return {
      id: Trash.ID,
      volume: Trash.Volume,
      recordId: ID,
      generation: Generation,
      form: 'volume',
      place: Trash.IsPooled ? 'pool' : 'disk',
      time: Trash.At,
      isHeld: Trash.HeldBy !== undefined || this.#isBeingRead(Trash.ID),
      isInTrash: true,
      trashedAt: Trash.At,
      trashStart: Trash.Start,
      hasLostWrites: Trash.HasLostWrites === true,
      isCurrentUnreachable: this.#unreachableIds.has(ID),
    };
  }
}

/**
 * Returns the copies in the trash, in the order in which they are deleted for space. That is oldest first, but the older
 * snapshots of removed volumes come before the last state of any volume.
 */
function orderTrash(copies: readonly StoredCopy[]): StoredCopy[] {
  const oldestFirst = copies
    .filter(({ isInTrash }) => isInTrash)
    .sort((a, b) => (a.trashedAt ?? 0) - (b.trashedAt ?? 0) || a.time - b.time);
  const isEarlierState = (copy: Copy) => oldestFirst.some((other) => isNewerState(other, copy));
  return [...oldestFirst.filter(isEarlierState), ...oldestFirst.filter((copy) => !isEarlierState(copy))];
}
