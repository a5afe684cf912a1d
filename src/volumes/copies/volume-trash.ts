/**
 * Moves removed and replaced volumes to a node's trash, where they stay for seven days.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. A mark is
 * a small file in which a node notes the record and the generation of one of its volumes. A swap is the step of a
 * restore or a move that puts new data in the place of a volume's old data.
 */
import { Semaphore } from '../../base/index.ts';
import { equalCanonical, TRASH_VOLUME_PREFIX } from '../../model/index.ts';
import {
  dataGenerationOf,
  type TrashEntry,
  type TrashedVolume,
  type TrashStart,
  type VolumeMark,
  type VolumeMarks,
} from '../host/marks.ts';
import { disposeOf } from './deletion.ts';

/** A plain local volume of the engine. */
export interface FoundVolume {
  readonly stack: string | undefined;
  /** The path of its subvolume, if it is in the btrfs pool. */
  readonly subvolume: string | undefined;
  readonly hasData: boolean;
  /** Set if it has no data because its directory or its pool is gone. */
  readonly isLost?: boolean;
}

/** The I/O of `VolumeTrash`. A write is durable when it resolves. */
export interface VolumeStorage {
  /** Returns `undefined` unless the engine has a plain local volume with this name. */
  inspect(name: string, signal: AbortSignal): Promise<FoundVolume | undefined>;
  /** Throws the engine's own error if a container refers to the volume. */
  requireUnused(name: string): Promise<void>;
  create(name: string): Promise<void>;
  /** Gives the data of one volume to an empty one in one atomic step, and leaves the first one empty. */
  moveData(from: string, to: string): Promise<void>;
  /** Succeeds if the volume does not exist. */
  deleteVolume(name: string): Promise<void>;
}

/** The identity of a copy that enters the trash. */
interface NewEntry {
  readonly id: string;
  /** The current wall time in milliseconds. */
  readonly at: number;
  readonly isAnonymous?: true;
}

/** Says where a swap keeps the data that it replaces. */
export interface Replacement {
  /** The name of the volume in the trash. A repeated swap uses the same one. */
  readonly keptName: string;
  /**
   * The ID of the operation that may still put the data back. The data is not deleted until that operation has
   * finished.
   */
  readonly heldBy: string | undefined;
  /** Moves the replaced data into the volume `keptName`, in one atomic step. */
  readonly moveData: () => Promise<void>;
}

const never = new AbortController().signal;

/**
 * The volumes in a node's trash. Each is a volume of the engine named `ruche-trash-...`, whose mark says which data it
 * has. Removing a volume therefore only renames a directory, on either engine and with or without btrfs.
 */
export class VolumeTrash {
  readonly #storage: VolumeStorage;
  readonly #marks: VolumeMarks;
  /** The marks of the volumes, by the IDs of their copies. */
  readonly #volumes = new Map<string, TrashedVolume>();
  /**
   * Serializes changes, so that the cleanup after a crash does not mistake a removal in progress for an interrupted
   * one.
   */
  readonly #lock = new Semaphore(1);

  constructor(storage: VolumeStorage, marks: VolumeMarks, stored: readonly TrashedVolume[]) {
    this.#storage = storage;
    this.#marks = marks;
    for (const mark of stored) this.#volumes.set(mark.Trash.ID, mark);
  }

  list(): TrashedVolume[] {
    return [...this.#volumes.values()];
  }

  find(id: string): TrashedVolume | undefined {
    return this.#volumes.get(id);
  }

  /** Returns the path of the subvolume with the data of a volume in the trash, if that is in the pool. */
  async subvolumeOf(id: string): Promise<string | undefined> {
    const mark = this.#volumes.get(id);
    return mark && (await this.#storage.inspect(mark.Name, never))?.subvolume;
  }

  /**
   * Moves the data of a volume to the trash, and removes the volume. After a crash at any point, the data is in one of
   * the two volumes, and has a mark that keeps a prune from deleting it.
   *
   * The current volume of a record goes there even if it is empty. A restore could otherwise not distinguish it from one
   * whose data is lost, and its directory would lose its owner and its mode.
   *
   * @param expected If it is set, only a volume that still has this mark is removed.
   * @returns False if there is no such plain local volume.
   */
  add(name: string, entry: NewEntry, signal: AbortSignal, expected?: VolumeMark): Promise<boolean> {
    return this.#lock.run(async () => {
      const mark = await this.#marks.markOf(name, signal);
      if (expected !== undefined && !equalCanonical(mark, expected)) return false;
      const found = await this.#storage.inspect(name, signal);
      if (found === undefined) return false;
      await this.#storage.requireUnused(name);
      const isCurrent = mark !== undefined && !mark.IsSuperseded && dataGenerationOf(mark) !== undefined;
      if (found.hasData || (isCurrent && !found.isLost)) await this.#moveToTrash(name, found, entry);
      else await disposeOf('empty', () => this.#storage.deleteVolume(name));
      return true;
    }, signal);
  }

  /**
   * Moves the data of a volume to the trash, because a swap is about to replace it. The volume stays, but loses its
   * mark. If the swap is abandoned, no task can then mistake what it left for the recorded data.
   */
  addReplaced(name: string, entry: NewEntry, { keptName, heldBy, moveData }: Replacement): Promise<void> {
    return this.#lock.run(async () => {
      const found = await this.#storage.inspect(name, never);
      if (!found?.hasData) return await this.#marks.forget(name, never);

      // Keep the entry of an interrupted attempt. That attempt may have removed the volume's mark already, so only its
      // entry still identifies which record the data belongs to.
      const details = { IsReplaced: true, ...(heldBy !== undefined && { HeldBy: heldBy }) } as const;
      const mark = this.#findByName(keptName) ?? (await this.#createEntry(name, keptName, found, entry, details));
      try {
        await this.#marks.forget(name, never);
        await moveData();
      } finally {
        await this.#conclude(mark);
      }
    });
  }

  /** Drops the entry of a volume whose data has been put back. The empty volume stays. */
  release(keptName: string): Promise<void> {
    return this.#lock.run(async () => {
      const mark = this.#findByName(keptName);
      if (mark !== undefined) await this.#forget(mark);
    });
  }

  /** Releases the holds on trashed volumes, except those of the given operations. */
  releaseHolds(revertibleIds: readonly string[]): Promise<void> {
    return this.#lock.run(async () => {
      for (const mark of this.list()) {
        const { HeldBy, ...Trash } = mark.Trash;
        if (HeldBy !== undefined && !revertibleIds.includes(HeldBy)) await this.#write({ ...mark, Trash });
      }
    });
  }

  /**
   * Cleans up the trash. It drops the entries whose data never arrived because of a crash, and those whose volume
   * someone has deleted directly in a Docker Engine.
   */
  settle(signal: AbortSignal): Promise<void> {
    return this.#lock.run(async () => {
      for (const mark of this.list()) {
        if ((await this.#marks.markOf(mark.Name, signal)) === undefined) await this.#forget(mark);
        else if (mark.Trash.IsPending) await this.#conclude(mark);
      }
    }, signal);
  }

  /** Stores the time from which a volume's seven days in the trash are counted. */
  setStart(id: string, Start: TrashStart): Promise<void> {
    return this.#lock.run(async () => {
      const mark = this.#volumes.get(id);
      if (mark !== undefined) await this.#write({ ...mark, Trash: { ...mark.Trash, Start } });
    });
  }

  /** Deletes a volume permanently if `isAllowed` returns true under the lock. Returns whether the volume is gone. */
  deleteIf(id: string, isAllowed: (mark: TrashedVolume) => boolean): Promise<boolean> {
    return this.#lock.run(async () => {
      const mark = this.#volumes.get(id);
      if (mark === undefined) return true;
      if (!isAllowed(mark)) return false;
      await this.#storage.deleteVolume(mark.Name);
      await this.#forget(mark);
      return true;
    });
  }

  #findByName(name: string): TrashedVolume | undefined {
    return this.list().find(({ Name }) => Name === name);
  }

  /** Creates the empty volume `Name`, and marks it as the place for the data of the volume `name`. */
  async #createEntry(
    name: string,
    Name: string,
    found: FoundVolume,
    { id, at, isAnonymous }: NewEntry,
    details: Pick<TrashEntry, 'IsReplaced' | 'HeldBy'>,
  ): Promise<TrashedVolume> {
    const original = await this.#marks.markOf(name, never);
    const isPooled = found.subvolume !== undefined;
    await this.#storage.create(Name);
    const mark: TrashedVolume = {
      ID: original?.ID ?? '',
      Name,
      Generation: (original && dataGenerationOf(original)) ?? 0,
      IsRequired: true,
      ...(original?.Hostnames && { Hostnames: original.Hostnames }),
      Fingerprint: await this.#marks.requireFingerprint(Name, never),
      Trash: {
        ID: id,
        Volume: name,
        At: at,
        IsPending: true,
        ...(!found.hasData && { IsEmpty: true }),
        ...details,
        ...(isAnonymous && { IsAnonymous: true }),
        ...(found.stack !== undefined && { Stack: found.stack }),
        ...(isPooled && { IsPooled: true }),
        ...(isPooled && original?.IsSuperseded && { HasLostWrites: true }),
      },
    };
    await this.#write(mark);
    return mark;
  }

  async #moveToTrash(name: string, found: FoundVolume, entry: NewEntry): Promise<void> {
    const Name = TRASH_VOLUME_PREFIX + entry.id;
    const original = await this.#marks.markOf(name, never);
    const mark = await this.#createEntry(name, Name, found, entry, original?.IsSuperseded ? { IsReplaced: true } : {});

    // The volume is empty between the next two steps, so no task may accept it as the data of its record.
    await this.#marks.protect(name, never);
    let hasMoved = false;
    try {
      await this.#storage.moveData(name, Name);
      hasMoved = true;
      await disposeOf('empty', () => this.#storage.deleteVolume(name));
    } catch (error) {
      // The removal has failed, for example because a container was created with the volume in the meantime. Find out
      // where the data is.
      if (hasMoved || (await this.#storage.inspect(Name, never))?.hasData) await this.#storage.moveData(Name, name);
      await this.#marks.set(name, original);
      throw error;
    } finally {
      await this.#conclude(mark);
    }
    // Keep the old mark, although its volume is gone. It shows that a later volume of this name is not the one that had
    // the data.
    await this.#marks.set(name, original);
  }

  async #conclude(mark: TrashedVolume): Promise<void> {
    const { IsPending: _pending, IsEmpty, ...Trash } = mark.Trash;
    const kept = await this.#storage.inspect(mark.Name, never);
    // An empty volume has arrived if the original is gone.
    const hasArrived = kept?.hasData || (kept && IsEmpty && !(await this.#storage.inspect(Trash.Volume, never)));
    if (hasArrived) return await this.#write({ ...mark, Trash });
    await disposeOf('empty', () => this.#storage.deleteVolume(mark.Name));
    await this.#forget(mark);
  }

  async #write(mark: TrashedVolume): Promise<void> {
    await this.#marks.set(mark.Name, mark);
    this.#volumes.set(mark.Trash.ID, mark);
  }

  async #forget({ Name, Trash }: TrashedVolume): Promise<void> {
    await this.#marks.forget(Name, never);
    this.#volumes.delete(Trash.ID);
  }
}
