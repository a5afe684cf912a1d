/**
 * Checks that a volume on this node really has the data that the managers expect there.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. Its
 * generation is a number that rises whenever that data is moved or replaced. A mark is a small file in which a node
 * notes the record and the generation of one of its volumes. Data is "required" if its services must never start
 * without it, which is the default for a deployed stack. A volume is "superseded" once a later generation is on another
 * node.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import { type Instant, Semaphore } from '../../base/index.ts';
import { type ExpectedVolume, equalCanonical, isWithinPath, type VolumeCheck } from '../../model/index.ts';
import type { DirectoryIdentity } from '../../os/index.ts';
import { failed, isRefusedFile } from '../errors.ts';

const UNKNOWN_ID = '';

/**
 * A mark is what a node stores about one of its volumes: the volume record and the generation whose data it has. It is
 * not a label, because engines cannot add one to an existing volume.
 */
export interface VolumeMark extends Pick<ExpectedVolume, 'ID' | 'Name' | 'Generation' | 'IsRequired' | 'Hostnames'> {
  /** Identifies the volume's directory. It differs for a volume that was deleted and created again. */
  readonly Fingerprint: string;
  /** The directory in which the data was last seen, if it is a host path or a volume that is bound to one. */
  readonly HostDirectory?: DirectoryIdentity;
  /** A later generation is on another node. */
  readonly IsSuperseded?: true;
  /**
   * The volume's mark had no record ID when it was superseded. The volume may therefore have other data, such as that
   * of a move which has just arrived.
   */
  readonly IsUnidentified?: true;
  /** The superseded volume has gone to the trash. */
  readonly IsRetired?: true;
  /** The generation that a superseded volume contains. `Generation` is then that of its successor. */
  readonly DataGeneration?: number;
  /**
   * Set if the volume has diverged from the copy on its standby, that is, does not descend from it. The value is the
   * generation of that copy.
   */
  readonly DivergedFrom?: number;
  /**
   * Set if the volume is in the trash. The mark's ID and generation are then those of the trashed data, and can be
   * unknown.
   */
  readonly Trash?: TrashEntry;
}

export interface TrashEntry {
  /** Users export and restore the data by this ID, as they would a local snapshot. */
  readonly ID: string;
  /** The name and the owner of the volume that was removed. */
  readonly Volume: string;
  readonly Stack?: string;
  /** The wall time of the removal, in milliseconds. */
  readonly At: number;
  readonly Start?: TrashStart;
  readonly IsPooled?: true;
  /** The volume was that of a former primary, so it has the writes that a failover has lost. */
  readonly HasLostWrites?: true;
  /** The data is from an anonymous volume, which Swarm would have deleted. It is the first to go when space is short. */
  readonly IsAnonymous?: true;
  /** An operation has put other data in its place, on this node or on another. */
  readonly IsReplaced?: true;
  /**
   * The ID of the restore that puts the data back if it fails. The hold is released when the managers report that this
   * restore has finished.
   */
  readonly HeldBy?: string;
  /** The entry is written before the data is moved. While this is set, the data may not have arrived yet. */
  readonly IsPending?: true;
  /** The volume is empty, so no files will show that it has arrived. It is set only while the entry is pending. */
  readonly IsEmpty?: true;
}

/**
 * The store time at which the managers first reviewed a copy in the trash. Its seven days count from then, so that a
 * jump of the node's clock cannot shorten them.
 */
export interface TrashStart {
  readonly ClusterID: string;
  readonly At: Instant;
}

export type TrashedVolume = VolumeMark & { readonly Trash: TrashEntry };

export const isTrashed = (mark: VolumeMark): mark is TrashedVolume => mark.Trash !== undefined;

/** Returns the generation of the data in a volume, if that is known. */
export function dataGenerationOf({ ID, Generation, IsSuperseded, DataGeneration }: VolumeMark): number | undefined {
  if (IsSuperseded) return DataGeneration;
  return ID === UNKNOWN_ID ? undefined : Generation;
}

/**
 * Returns the mark that a volume should have, given what the managers expect of it.
 *
 * @param known The volume's present mark, if it has the expected ID and at least the expected generation.
 */
function updatedMark(expected: ExpectedVolume, Fingerprint: string, known: VolumeMark | undefined): VolumeMark {
  const { ID, Name, IsRequired } = expected;
  const { Generation } = known ?? expected;
  // Keep the known hostnames if the request has none, as is the case for the check before a task starts.
  const Hostnames = expected.Hostnames ?? known?.Hostnames;
  return { ID, Name, Generation, IsRequired, Fingerprint, ...(Hostnames && { Hostnames }) };
}

/**
 * Returns the divergence that a mark still records. It no longer applies once the record's generation is above that of
 * the standby's copy, because the user has then chosen which data continues.
 */
function findDivergence(
  mark: VolumeMark | undefined,
  fingerprint: string,
  expected: ExpectedVolume,
): VolumeCheck | undefined {
  if (mark?.Fingerprint !== fingerprint || mark.ID !== expected.ID) return undefined;
  const { DivergedFrom = 0 } = mark;
  return DivergedFrom >= expected.Generation ? { problem: 'diverged', generation: DivergedFrom } : undefined;
}

/**
 * Returns the result for a `new` volume that exists. The managers also check in this way whether a node that is not the
 * primary has a generation of which they know nothing.
 */
function reportGeneration(mark: VolumeMark | undefined, fingerprint: string, expected: ExpectedVolume): VolumeCheck {
  if (mark?.Fingerprint !== fingerprint || mark.ID !== expected.ID || mark.IsSuperseded) return {};
  return { generation: mark.Generation };
}

/** What a node finds at the host path that has the data of a record. */
export type FoundDirectory =
  /** The data is in a plain volume, or is a single file. */
  | { readonly state: 'none' }
  | { readonly state: 'missing' }
  | { readonly state: 'empty' | 'filled'; readonly identity: DirectoryIdentity };

/**
 * Reports whether a host directory is evidently not the one that had the data. Another inode is not enough, because
 * administrators copy directories to other disks, and some file systems invent their inodes.
 */
function hasLostData(known: DirectoryIdentity | undefined, found: FoundDirectory): boolean {
  if (known === undefined || found.state === 'none') return false;
  if (found.state === 'missing') return true;
  const { inode, createdAt } = found.identity;
  if (inode === known.inode && createdAt === known.createdAt) return false;
  return isUnmounted(known, found.identity) || (found.state === 'empty' && known.createdAt > 0);
}

/** Reports whether a path now leads to the file system on which the disk with its data was mounted. */
function isUnmounted(known: DirectoryIdentity, { mountPoint }: DirectoryIdentity): boolean {
  const isAbove = mountPoint === '/' || isWithinPath(known.mountPoint, mountPoint);
  return isAbove && mountPoint !== known.mountPoint;
}

/** Handles the error of a mark that is damaged or too new, which the node's status names. It rethrows any other error. */
export function skipRefusedMark(error: unknown): undefined {
  if (!isRefusedFile(error)) throw error;
  return undefined;
}

/** The I/O of `VolumeMarks`. A write is durable when it resolves. */
export interface MarkStorage {
  read(name: string): Promise<VolumeMark | undefined>;
  write(mark: VolumeMark): Promise<void>;
  remove(name: string): Promise<void>;
  /** Returns `undefined` if there is no such volume or host path. */
  fingerprint(name: string, signal: AbortSignal): Promise<string | undefined>;
  /** Storage without this method has only plain volumes. */
  findHostDirectory?(name: string, signal: AbortSignal): Promise<FoundDirectory>;
  /** Returns the error of a mark that is damaged or too new, if one has been found. */
  findRefusal?(): string | undefined;
}

/** Decides whether this node has the data that a volume record stands for. See docs/design/volumes.md. */
export class VolumeMarks {
  readonly #storage: MarkStorage;
  /**
   * Makes each read of a mark atomic with the write that follows. Fingerprints are taken outside this lock, because a
   * host path can hang.
   */
  readonly #lock = new Semaphore(1);
  /**
   * Serializes the moves of superseded volumes to the trash. A canceled request can still be running when it is
   * repeated.
   */
  readonly #retiring = new Semaphore(1);

  constructor(storage: MarkStorage) {
    this.#storage = storage;
  }

  /** Names a mark that is damaged or too new, and the remedy. */
  get warning(): string | undefined {
    return this.#storage.findRefusal?.();
  }

  /** Compares a volume with what is expected, and marks it if the expected state is `unmarked`. A `new` volume that does not exist is `missing` too. */
  async check(expected: ExpectedVolume, signal: AbortSignal): Promise<VolumeCheck> {
    const { State } = expected;
    const Fingerprint = await this.#storage.fingerprint(expected.Name, signal);
    const directory = (await this.#storage.findHostDirectory?.(expected.Name, signal)) ?? { state: 'none' };
    return await this.#lock.run(async (): Promise<VolumeCheck> => {
      const mark = await this.#storage.read(expected.Name);
      const isMarkedVolume = mark !== undefined && mark.Fingerprint === Fingerprint;
      const isKnown = mark?.ID === expected.ID && mark.Generation >= expected.Generation;
      const hasReturned = mark?.ID === expected.ID && !isKnown;
      // Managers whose state was restored from a backup can still expect a volume that this node has moved to the trash
      // as superseded. Report it as outdated and not as lost, or they would start the task with a new, empty volume.
      const expectsRetired = isKnown && mark.IsRetired && State !== 'new';
      if (Fingerprint === undefined) return { problem: expectsRetired ? 'superseded' : 'missing' };
      if (isMarkedVolume && mark.IsSuperseded && !hasReturned) return { problem: 'superseded' };
      if (State === 'new') return reportGeneration(mark, Fingerprint, expected);
      const divergence = findDivergence(mark, Fingerprint, expected);
      if (divergence !== undefined) return divergence;
      if (isKnown ? !isMarkedVolume : State === 'marked') return { problem: 'replaced' };
      return await this.#confirm(expected, { Fingerprint, directory }, mark, isKnown ? mark : undefined);
    }, signal);
  }

  /** Updates the mark of the right volume, unless its host directory lacks the data. `known` is as for `updatedMark`. */
  async #confirm(
    expected: ExpectedVolume,
    { Fingerprint, directory }: { readonly Fingerprint: string; readonly directory: FoundDirectory },
    stored: VolumeMark | undefined,
    known: VolumeMark | undefined,
  ): Promise<VolumeCheck> {
    if (hasLostData(known?.HostDirectory, directory)) return { problem: 'missing' };
    const updated = updatedMark(expected, Fingerprint, known);
    const current = 'identity' in directory ? { ...updated, HostDirectory: directory.identity } : updated;
    if (!equalCanonical(current, stored)) await this.#storage.write(current);
    return { generation: current.Generation };
  }

  /**
   * Returns the mount point of the disk that had the files of a host path, if it is not mounted and the path is empty.
   * Otherwise, it notes the present disk.
   *
   * This is for a path whose data the managers do not require, so no command can accept an empty one. That is why any
   * file in the directory ends the wait.
   */
  async findUnmountedDisk(path: string, signal: AbortSignal): Promise<string | undefined> {
    const found = await this.#storage.findHostDirectory?.(path, signal);
    if (found === undefined || !('identity' in found)) return undefined;
    const Fingerprint = await this.#storage.fingerprint(path, signal);
    return await this.#lock.run(async () => {
      const mark = await this.#storage.read(path);
      const known = mark?.HostDirectory;
      if (known !== undefined && found.state === 'empty' && isUnmounted(known, found.identity)) return known.mountPoint;
      const hasRecord = mark !== undefined && mark.ID !== UNKNOWN_ID;
      if (hasRecord || Fingerprint === undefined || equalCanonical(known, found.identity)) return undefined;
      const unrecorded = { ID: UNKNOWN_ID, Name: path, Generation: 0, IsRequired: false };
      await this.#storage.write({ ...unrecorded, Fingerprint, HostDirectory: found.identity });
      return undefined;
    }, signal);
  }

  /** Stores the result of a proof of ancestry, unless the mark has changed since. `undefined` means that the proof has succeeded. */
  setDivergence(mark: VolumeMark, copyGeneration: number | undefined, signal: AbortSignal): Promise<void> {
    const { DivergedFrom: _earlier, ...rest } = mark;
    return this.#lock.run(async () => {
      const current = await this.#storage.read(mark.Name);
      if (!equalCanonical(current, mark)) return;
      await this.#storage.write({ ...rest, ...(copyGeneration !== undefined && { DivergedFrom: copyGeneration }) });
    }, signal);
  }

  /** Marks this node's copy as older than `current`, which is on another node. */
  async supersede(current: ExpectedVolume, signal: AbortSignal): Promise<void> {
    const { ID, Name, Generation } = current;
    const found = await this.#storage.fingerprint(Name, signal);
    await this.#lock.run(async () => {
      const mark = await this.#storage.read(Name);
      const Fingerprint = mark?.Fingerprint ?? found;
      // A late request must not affect data that has arrived since.
      const isNewer = mark !== undefined && mark.ID !== UNKNOWN_ID && (mark.ID !== ID || mark.Generation >= Generation);
      if (Fingerprint === undefined || isNewer) return;
      const superseded = { ID, Name, Generation, Fingerprint, IsRequired: false, IsSuperseded: true } as const;
      if (mark?.ID !== ID) return await this.#storage.write({ ...superseded, IsUnidentified: true });
      const DataGeneration = dataGenerationOf(mark);
      await this.#storage.write({ ...mark, ...superseded, ...(DataGeneration !== undefined && { DataGeneration }) });
    }, signal);
  }

  /**
   * Saves and then removes this node's volume, if it is known to have an earlier generation than `current`. A request
   * can arrive late, so the check is repeated under the lock. Everything that puts a volume back into use takes that
   * lock first.
   */
  retire(
    current: ExpectedVolume,
    steps: { save(mark: VolumeMark): Promise<unknown>; remove(): Promise<void> },
    signal: AbortSignal,
  ): Promise<void> {
    return this.#retiring.run(async () => {
      if ((await this.markOf(current.Name, signal))?.ID !== current.ID) return;
      await this.supersede(current, signal);
      const mark = await this.markOf(current.Name, signal);
      if (!mark?.IsSuperseded || mark.IsUnidentified || mark.Generation !== current.Generation) return;
      await steps.save(mark);
      await this.#lock.run(async () => {
        if (!equalCanonical(await this.#storage.read(current.Name), mark)) return;
        await this.#storage.write({ ...mark, IsRetired: true });
        await steps.remove();
      }, signal);
    }, signal);
  }

  /**
   * Marks a volume without naming a record, so that a prune does not delete it. This is for data that has just arrived,
   * or that other data has replaced.
   */
  async protect(Name: string, signal: AbortSignal): Promise<void> {
    const Fingerprint = await this.#storage.fingerprint(Name, signal);
    if (Fingerprint === undefined) return;
    await this.#lock.run(
      () => this.#storage.write({ ID: UNKNOWN_ID, Name, Generation: 0, Fingerprint, IsRequired: true }),
      signal,
    );
  }

  /** Drops the mark of a volume whose data has been replaced, deleted or accepted as it is. */
  forget(name: string, signal: AbortSignal): Promise<void> {
    return this.#lock.run(() => this.#storage.remove(name), signal);
  }

  /** Replaces the mark of a volume without any check, or drops it. */
  set(name: string, mark: VolumeMark | undefined): Promise<void> {
    return this.#lock.run(() => (mark === undefined ? this.#storage.remove(name) : this.#storage.write(mark)));
  }

  /**
   * Returns the fingerprint that identifies a volume's directory.
   *
   * @throws {RucheError} `volume-operation-failed` if the volume does not exist.
   */
  async requireFingerprint(name: string, signal: AbortSignal): Promise<string> {
    const fingerprint = await this.#storage.fingerprint(name, signal);
    if (fingerprint === undefined) throw failed(`volume ${name} has disappeared`);
    return fingerprint;
  }

  /** Reports whether a prune must spare a volume. */
  async isProtected(name: string, signal: AbortSignal): Promise<boolean> {
    return (await this.markOf(name, signal))?.IsRequired === true;
  }

  /**
   * Reports whether `docker volume rm` must refuse a volume, because services would wait for its data. Unlike
   * `isProtected`, this is false for the trash, and for data that belongs to no record yet.
   */
  async isRequired(name: string, signal: AbortSignal): Promise<boolean> {
    const mark = await this.markOf(name, signal);
    return mark?.IsRequired === true && mark.ID !== UNKNOWN_ID && !isTrashed(mark);
  }

  /** Returns the mark of a volume, unless it belongs to an earlier volume of that name. */
  async markOf(name: string, signal: AbortSignal): Promise<VolumeMark | undefined> {
    const mark = await this.#storage.read(name);
    return mark && mark.Fingerprint === (await this.#storage.fingerprint(name, signal)) ? mark : undefined;
  }
}
