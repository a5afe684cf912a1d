/**
 * Keeps track of which received snapshots form a standby's complete copy.
 *
 * A sync copies new snapshots of some volumes from the node that uses them, their primary, to their standby. A volume
 * record is the entry in the cluster's store that tracks which node has the current data of a volume. Its generation is a
 * number that rises whenever that data is moved or replaced. A mark is a small file in which a node notes the record
 * and the generation of one of its volumes. A hold on a snapshot keeps it from being deleted.
 */
import { Semaphore } from '../../base/index.ts';
import {
  describeVolumeProblem,
  isStandbyHolder,
  MAX_ADOPTED_GENERATION,
  type StandbyDifference,
  type StandbyEntry,
  type StandbyInventory,
  type StandbyVolume,
  standbyHolder,
} from '../../model/index.ts';
import { refused } from '../errors.ts';
import type { VolumeMarks } from '../host/marks.ts';
import type { LocalSnapshot } from '../pool/retention.ts';
import type {
  CommitRequest,
  CommitResponse,
  ProofRequest,
  StreamRequest,
  SyncSnapshot,
  TakeRequest,
} from '../transport/operations.ts';
import { checkDescent, type Descent } from './ancestry.ts';

/**
 * The most snapshots that a standby offers as parents of an incremental stream. That of the last sync and one of an
 * interrupted sync are usually enough. The others help after the nodes have exchanged roles.
 */
const MAX_OFFERED_SNAPSHOTS = 4;

export interface LedgerState {
  readonly sequence: number;
  readonly entries: readonly StandbyEntry[];
}

/** The I/O of `StandbyLedger`. A write is durable when it resolves. */
export interface LedgerStorage {
  read(): Promise<LedgerState | undefined>;
  write(state: LedgerState): Promise<void>;
  /** Lists the snapshots in the pool. It throws if the pool is not mounted. */
  listSnapshots(): readonly LocalSnapshot[];
  setHold(id: string, holder: string, isHeld: boolean): Promise<void>;
  /** Moves a snapshot into the trash, or takes it out again. */
  setTrashed(id: string, isTrashed: boolean): Promise<void>;
  markSuspect(id: string): Promise<void>;
  /** Reports whether two snapshots descend from the same subvolume. */
  areRelated(a: LocalSnapshot, b: LocalSnapshot): Promise<boolean>;
}

/**
 * Decides, for both ends of a sync, which snapshots a node keeps, and which syncs it refuses. The simulator runs it too. See
 * docs/design/standby.md.
 */
export class StandbyLedger {
  readonly #storage: LedgerStorage;
  readonly #marks: VolumeMarks;
  /** Guards the state and the holds. */
  readonly #lock = new Semaphore(1);

  constructor(storage: LedgerStorage, marks: VolumeMarks) {
    this.#storage = storage;
    this.#marks = marks;
  }

  /**
   * Returns what this node has of some volumes. It omits a copy if the node has newer data of that volume itself, as it does after its
   * promotion. That copy could otherwise be promoted again, after a second failure or by managers whose state was restored.
   */
  describe(recordIds: readonly string[], signal: AbortSignal): Promise<StandbyInventory> {
    return this.#lock.run(async () => {
      const inventory = this.#inventory(await this.#read(), recordIds);
      const entries: StandbyEntry[] = [];
      for (const entry of inventory.entries) if (!(await this.#hasNewerOriginal(entry, signal))) entries.push(entry);
      return { ...inventory, entries };
    }, signal);
  }

  /**
   * Runs on the primary. It compares its volumes with the copies of their standby, and stores the result in their marks.
   * No task starts with a volume that has diverged, and no sync sends it.
   *
   * @returns The result for each record of which both nodes have data.
   */
  async prove({ volumes, copies }: ProofRequest, signal: AbortSignal): Promise<Map<string, Descent>> {
    const results = new Map<string, Descent>();
    for (const { recordId, name } of volumes) {
      const copy = copies.find((entry) => entry.recordId === recordId);
      const mark = copy && (await this.#marks.markOf(name, signal));
      if (copy === undefined || mark?.ID !== recordId || mark.IsSuperseded) continue;

      const descent = checkDescent(this.#snapshotsOf(recordId), { recordId, generation: mark.Generation }, copy);
      results.set(recordId, descent);
      const divergedFrom = descent === 'diverged' ? Math.min(copy.generation, MAX_ADOPTED_GENERATION) : undefined;
      if (descent !== 'unknown' && divergedFrom !== mark.DivergedFrom)
        await this.#marks.setDivergence(mark, divergedFrom, signal);
    }
    return results;
  }

  /**
   * Runs on the primary. It holds the snapshots that `take` returns for the volumes, and finds a parent for each among `offeredIds`.
   *
   * @throws {RucheError} `volume-operation-refused` unless this node has exactly these generations, and they descend from `copies`.
   */
  async take(
    { volumes, offeredIds, copies = [] }: Pick<TakeRequest, 'volumes' | 'offeredIds' | 'copies'>,
    take: () => Promise<readonly LocalSnapshot[]>,
    signal: AbortSignal,
  ): Promise<SyncSnapshot[]> {
    const descents = await this.prove({ volumes, copies }, signal);
    const [diverged] = volumes.filter(({ recordId }) => descents.get(recordId) === 'diverged');
    if (diverged !== undefined) throw divergence(diverged.name);
    await this.#requireOriginals(volumes, signal);
    const taken = await take();
    return await this.#lock.run(async () => {
      // Check the generations again, because an operation may have replaced a volume while the snapshots were taken.
      await this.#requireOriginals(volumes, signal);
      return await Array.fromAsync(taken, async (snapshot) => {
        const { id, recordId, takenAt } = snapshot;
        const own = this.#snapshotsOf(recordId).filter(isAvailable);
        const common = offeredIds.flatMap((offered) => own.find((each) => each.id === offered) ?? []);
        const parentId = offeredIds.includes(id) ? undefined : await this.#findParent(snapshot, common);
        // Also hold the two newest common snapshots. Either can be the standby's complete copy, which is needed as the
        // parent if the nodes exchange their roles.
        await this.#holdOnly(recordId, [id, ...common.slice(0, 2).map((each) => each.id), parentId]);
        const position = snapshot.ancestry?.at(-1);
        return {
          id,
          takenAt,
          ...(parentId !== undefined && { parentId }),
          ...(position && { position }),
          ...(descents.get(recordId) === 'unknown' && { isUnproven: true as const }),
        };
      });
    }, signal);
  }

  /**
   * Runs on the standby, before a stream is read.
   *
   * @throws {RucheError} `volume-operation-refused` if a later generation has fenced that of the volume, or if the
   *   parent differs from the primary's.
   */
  admit({ volume, parentId }: Pick<StreamRequest, 'volume' | 'parentId'>, signal: AbortSignal): Promise<void> {
    return this.#lock.run(async () => {
      await this.#requireNotFenced(await this.#read(), volume, signal);
      const parent = this.#snapshotsOf(volume.recordId).find(({ id }) => id === parentId);
      if (parent?.isSuspect) throw refused(`snapshot ${parentId} differs from the original`);
    }, signal);
  }

  /**
   * Runs on the standby, when a comparison has found a difference. No stream of that volume may be in progress.
   *
   * Later syncs have built on the compared snapshot, so this marks all snapshots of the volume. None of them is a parent
   * from now on, which makes the next stream a full one. The copy stays usable until that has arrived.
   */
  noteDifference(recordId: string, signal: AbortSignal): Promise<void> {
    return this.#lock.run(async () => {
      for (const { id } of this.#snapshotsOf(recordId).filter(isAvailable)) await this.#storage.markSuspect(id);
    }, signal);
  }

  /** Holds a snapshot that has arrived. It replaces one from an interrupted sync, but never the complete copy. */
  holdReceived(request: Pick<StreamRequest, 'volume' | 'id' | 'parentId'>, signal: AbortSignal): Promise<void> {
    const { volume, id, parentId } = request;
    const { recordId } = volume;
    return this.#lock.run(async () => {
      const complete = entryOf(await this.#read(), recordId);
      await this.#trashAbandoned(recordId, [id, parentId, complete?.snapshotId]);
      await this.#holdOnly(recordId, [id, complete?.snapshotId]);
    }, signal);
  }

  /**
   * Makes the snapshots of a sync the complete copy of their volumes, in one durable write.
   *
   * It is not accepted if another sync has completed since this one has read the inventory, because its snapshots could be older. That
   * also ensures that the copy which it replaces is the one from which the primary has proven its descent.
   *
   * @throws {RucheError} `volume-operation-refused` if a generation is fenced, or a snapshot is missing.
   */
  commit({ volumes, afterSequence, confirmedAt }: CommitRequest, signal: AbortSignal): Promise<CommitResponse> {
    const recordIds = volumes.map(({ recordId }) => recordId);
    return this.#lock.run(async () => {
      const state = await this.#read();
      for (const volume of volumes) await this.#requireNotFenced(state, volume, signal);
      const isOvertaken = recordIds.some((id) => (entryOf(state, id)?.sequence ?? 0) > afterSequence);
      if (isOvertaken) return { isAccepted: false, inventory: this.#inventory(state, recordIds) };

      for (const { recordId, snapshotId } of volumes) await this.#hold(recordId, snapshotId);
      // Move the previous copy to the trash if the new one may not continue it. After a lost primary was restored from
      // an older backup, the previous copy is the only one with the writes in between.
      for (const { recordId, snapshotId, generation, isUnproven } of volumes) {
        const previous = entryOf(state, recordId);
        await this.#trashAbandoned(recordId, [snapshotId, previous?.snapshotId]);
        if (previous !== undefined && (previous.generation < generation || isUnproven))
          await this.#storage.setTrashed(previous.snapshotId, true);
      }
      // Take the committed snapshots out of the trash. An idle volume can be synced to a former standby again, whose
      // trash still has that very snapshot.
      const trashed = this.#storage.listSnapshots().filter(({ trashedAt }) => trashedAt !== undefined);
      for (const { id } of trashed)
        if (volumes.some(({ snapshotId }) => snapshotId === id)) await this.#storage.setTrashed(id, false);
      const sequence = state.sequence + 1;
      const added = volumes.map(({ recordId, snapshotId, generation, position }) => {
        return { recordId, snapshotId, generation, ...(position && { position }), sequence, confirmedAt };
      });
      const others = state.entries.filter(({ recordId }) => !recordIds.includes(recordId));
      const next = { sequence, entries: [...others, ...added] };
      await this.#storage.write(next);
      for (const { recordId, snapshotId } of volumes) await this.#holdOnly(recordId, [snapshotId]);
      return { isAccepted: true, inventory: this.#inventory(next, recordIds) };
    }, signal);
  }

  /**
   * Reads the ledger, without the entries whose snapshot has gone to the trash. That happens once the leader no longer
   * lists this node as the standby.
   */
  async #read(): Promise<LedgerState> {
    const { sequence = 0, entries = [] } = (await this.#storage.read()) ?? {};
    const existing = new Set(
      this.#storage
        .listSnapshots()
        .filter(isAvailable)
        .map(({ id }) => id),
    );
    return { sequence, entries: entries.filter(({ snapshotId }) => existing.has(snapshotId)) };
  }

  #inventory({ sequence, entries }: LedgerState, recordIds: readonly string[]): StandbyInventory {
    const offered = recordIds.flatMap((recordId) => {
      const isHeld = ({ holds }: LocalSnapshot) => Number(holds.includes(standbyHolder(recordId)));
      // A received snapshot without a hold is about to be deleted, or to go to the trash.
      const usable = this.#snapshotsOf(recordId).filter(
        (each) => isHeld(each) || (!each.isReceived && isAvailable(each)),
      );
      return usable.sort((a, b) => isHeld(b) - isHeld(a) || b.takenAt - a.takenAt).slice(0, MAX_OFFERED_SNAPSHOTS);
    });
    const differences = recordIds.flatMap((recordId) => this.#newestDifference(recordId) ?? []);
    return {
      sequence,
      entries: entries.filter(({ recordId }) => recordIds.includes(recordId)),
      snapshotIds: offered.flatMap(({ id, isSuspect }) => (isSuspect ? [] : id)),
      ...(differences.length > 0 && { differences }),
    };
  }

  #newestDifference(recordId: string): StandbyDifference | undefined {
    const differences = this.#snapshotsOf(recordId).flatMap(({ id, difference }) =>
      difference === undefined ? [] : { recordId, snapshotId: id, ...difference },
    );
    return differences.sort((a, b) => b.comparedAt - a.comparedAt)[0];
  }

  async #hasNewerOriginal({ recordId, generation }: StandbyEntry, signal: AbortSignal): Promise<boolean> {
    const [snapshot] = this.#snapshotsOf(recordId);
    const mark = snapshot && (await this.#marks.markOf(snapshot.volume, signal));
    // The mark of a superseded volume has the generation of its successor, so only a copy of that one is newer.
    return mark?.ID === recordId && mark.Generation > generation;
  }

  async #requireOriginals(volumes: readonly StandbyVolume[], signal: AbortSignal): Promise<void> {
    const state = await this.#read();
    for (const { recordId, name, generation } of volumes) {
      const mark = await this.#marks.markOf(name, signal);
      const isOriginal = mark?.ID === recordId && mark.Generation === generation && !mark.IsSuperseded;
      // A former primary can have a copy of its successor's data before it has marked its own as superseded.
      const hasNewerCopy = (entryOf(state, recordId)?.generation ?? 0) > generation;
      if (!isOriginal || hasNewerCopy)
        throw refused(`volume ${name} does not have the data of generation ${generation}`);
      if (mark.DivergedFrom !== undefined) throw divergence(name);
    }
  }

  async #requireNotFenced(state: LedgerState, volume: StandbyVolume, signal: AbortSignal): Promise<void> {
    const { recordId, name, generation } = volume;
    const entry = entryOf(state, recordId);
    const mark = await this.#marks.markOf(name, signal);
    // The mark of a superseded volume has the generation of its successor. Any other mark means that the original is here.
    const lowestForMark = mark?.ID === recordId ? mark.Generation + (mark.IsSuperseded ? 0 : 1) : 0;
    if (generation < Math.max(lowestForMark, entry?.generation ?? 0))
      throw refused(`generation ${generation} of volume ${name} has been replaced by a newer one`);
  }

  /** `btrfs send` identifies files by their inode numbers, which mean nothing between unrelated subvolumes. */
  async #findParent(snapshot: LocalSnapshot, common: readonly LocalSnapshot[]): Promise<string | undefined> {
    for (const candidate of common) if (await this.#storage.areRelated(snapshot, candidate)) return candidate.id;
    return undefined;
  }

  #snapshotsOf(recordId: string): LocalSnapshot[] {
    return this.#storage.listSnapshots().filter((snapshot) => snapshot.recordId === recordId);
  }

  /**
   * Moves the snapshot of an interrupted sync to the trash, unless it is among `continuedIds`. The proof of ancestry covers
   * only the complete copy. If the primary has returned with an older disk, that snapshot can have writes that it is missing.
   */
  async #trashAbandoned(recordId: string, continuedIds: ReadonlyArray<string | undefined>): Promise<void> {
    for (const { id, isReceived, holds } of this.#snapshotsOf(recordId)) {
      const isAbandoned = isReceived && holds.includes(standbyHolder(recordId)) && !continuedIds.includes(id);
      if (isAbandoned) await this.#storage.setTrashed(id, true);
    }
  }

  async #hold(recordId: string, id: string): Promise<void> {
    const holder = standbyHolder(recordId);
    const snapshot = this.#snapshotsOf(recordId).find((each) => each.id === id);
    if (snapshot === undefined) throw refused(`snapshot ${id} no longer exists`);
    if (!snapshot.holds.includes(holder)) await this.#storage.setHold(id, holder, true);
  }

  /**
   * Makes the given snapshots the only ones that the syncs of a record hold. It writes nothing if the holds are right
   * already, as in an idle sync.
   */
  async #holdOnly(recordId: string, ids: ReadonlyArray<string | undefined>): Promise<void> {
    const holder = standbyHolder(recordId);
    for (const id of ids) if (id !== undefined) await this.#hold(recordId, id);
    for (const { id, holds } of this.#snapshotsOf(recordId))
      if (holds.includes(holder) && !ids.includes(id)) await this.#storage.setHold(id, holder, false);
  }
}

/**
 * Reports whether a snapshot can still serve as the standby's copy. A sync moves the previous copy to the trash before
 * it replaces the ledger's entry, so a trashed snapshot counts while it has a hold.
 */
function isAvailable({ trashedAt, holds }: LocalSnapshot): boolean {
  return trashedAt === undefined || holds.some(isStandbyHolder);
}

const divergence = (name: string) => refused(describeVolumeProblem(name, 'this node', 'diverged'));

function entryOf(state: LedgerState | undefined, recordId: string) {
  return state?.entries.find((entry) => entry.recordId === recordId);
}
