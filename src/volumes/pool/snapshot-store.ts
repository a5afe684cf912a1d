/**
 * Keeps the snapshots in a node's btrfs pool, each with a small JSON file that is called its record. A hold on a
 * snapshot keeps it from being deleted. The holder is whatever needs it, such as a release or a standby.
 */

import { existsSync } from 'node:fs';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Random, Semaphore } from '../../base/index.ts';
import { LOCAL_SNAPSHOT_PREFIX, type SnapshotHolder, VOLUME_NAME } from '../../model/index.ts';
import { renameDurably, replaceFile, undefinedIfNotFound } from '../../os/index.ts';
import { disposeOf } from '../copies/deletion.ts';
import { isRefusedFile, nestedSubvolume, refused } from '../errors.ts';
import { snapshotFormat } from '../formats/formats.ts';
import { deleteSubvolume, findNestedSubvolume, quoteFileName, runTool } from './btrfs.ts';
import { HoldReconciler } from './holds.ts';
import type { LocalSnapshot } from './retention.ts';

const SNAPSHOT_ID = /^[0-9a-z]{1,64}$/;
/**
 * How often the extended life of a snapshot is written to disk. Syncs extend the life of an idle volume's snapshot
 * every few seconds, which is too often to write. This is half the shortest retention.
 */
const RENEWAL_WRITE_MS = 5 * 60_000;

const ID_BYTES = 12;

export function newSnapshotId(random: Random): string {
  return LOCAL_SNAPSHOT_PREFIX + Buffer.from(random.bytes(ID_BYTES)).toString('hex');
}

/** @throws {RucheError} `volume-operation-nested-subvolume` if a volume has a subvolume, whose files a snapshot would omit. */
async function requireNoNestedSubvolume(volume: string, subvolume: string, signal: AbortSignal): Promise<void> {
  const path = await findNestedSubvolume(subvolume, signal);
  if (path === undefined) return;
  throw nestedSubvolume(
    `a container has created a btrfs subvolume at ${quoteFileName(path)} in ${volume}; replace that with a directory`,
  );
}

type Times = Pick<LocalSnapshot, 'takenAt' | 'unchangedUntil' | 'expiresAt'>;
/**
 * Runs `work` while nothing writes to the volumes. It returns the times of the snapshots, which must contain no write
 * from after those times.
 */
export type WhilePaused = (work: (signal: AbortSignal) => Promise<unknown>) => Promise<Times>;

/**
 * The read-only snapshots in a pool. Each is the subvolume `snapshots/VOLUME/ID`, and has the record `records/ID.json`.
 *
 * A record is written before its subvolume gets that name, and removed after the subvolume. Only one with both counts as a snapshot.
 */
export class SnapshotStore {
  /** The error of each volume's last snapshot, by the path of the volume. The pool reports it until a monotonic time. */
  readonly failures = new Map<string, { readonly message: string; readonly until: number }>();
  /** The errors of the records that are damaged or too new. Their snapshots are never listed, and therefore never deleted. */
  readonly #refusals: string[] = [];
  readonly #root: string;
  readonly #snapshots = new Map<string, LocalSnapshot>();
  /**
   * The snapshots whose creation has failed. They are deleted later, because an aborted command may still be running.
   */
  readonly #abandoned = new Set<LocalSnapshot>();
  /**
   * The snapshots that are being read. These holds are only in memory, so they are released when this process exits.
   */
  readonly #readers = new Set<{ readonly id: string }>();
  readonly #holds = new HoldReconciler();
  /** The snapshots whose records lack a change, because the pool was full or read-only. */
  readonly #unsaved = new Set<string>();
  /** Keeps a snapshot from getting a hold while it is being deleted. */
  readonly #lock = new Semaphore(1);

  constructor(root: string) {
    this.#root = root;
  }

  /** Reads the records. It writes nothing, because the pool may be full or read-only. */
  async load(): Promise<void> {
    this.#snapshots.clear();
    this.#refusals.length = 0;
    const directory = join(this.#root, 'records');
    const files = (await readdir(directory).catch(undefinedIfNotFound)) ?? [];
    for (const file of files.filter((name) => name.endsWith('.json'))) {
      const snapshot = await this.#readRecord(join(directory, file));
      if (snapshot === undefined) continue;
      if (existsSync(this.pathOf(snapshot))) this.#snapshots.set(snapshot.id, snapshot);
      else this.#abandoned.add(snapshot);
    }
  }

  /** Returns `undefined` for a record that it cannot use, so that the pool's volumes and other snapshots stay usable. */
  async #readRecord(file: string): Promise<LocalSnapshot | undefined> {
    try {
      const snapshot = await snapshotFormat.read(file);
      if (snapshot === undefined || this.#recordOf(snapshot) === file) return snapshot;
      throw snapshotFormat.damaged(file, 'it has the ID of another snapshot');
    } catch (error) {
      if (!isRefusedFile(error)) throw error;
      this.#refusals.push(error.message);
      return undefined;
    }
  }

  /** Names the first record that could not be read. */
  get warning(): string | undefined {
    return this.#refusals[0];
  }

  list(): LocalSnapshot[] {
    return Array.from(this.#snapshots.values(), (snapshot) => this.#withReaders(snapshot));
  }

  /**
   * Holds a snapshot until the result is disposed of, or the daemon exits.
   *
   * @throws {RucheError} `volume-operation-refused` if it has been deleted.
   */
  open(id: string): Promise<Disposable & { readonly path: string }> {
    return this.#lock.run(async () => {
      const path = this.pathOf(this.#require(id));
      const reader = { id };
      this.#readers.add(reader);
      return { path, [Symbol.dispose]: () => void this.#readers.delete(reader) };
    });
  }

  /**
   * Returns the path of a snapshot. No container may ever get this path, because the owner of a snapshot can make it
   * writable.
   */
  pathOf({ volume, id }: LocalSnapshot): string {
    return join(this.#root, 'snapshots', volume, id);
  }

  /**
   * Takes durable snapshots of several volumes. It does as little as possible during the pause.
   *
   * @throws {RucheError} `volume-operation-nested-subvolume` if a volume has a subvolume, whose files the snapshot would omit.
   */
  async take(
    planned: ReadonlyArray<Omit<LocalSnapshot, keyof Times>>,
    whilePaused: WhilePaused,
    signal: AbortSignal,
  ): Promise<LocalSnapshot[]> {
    // These first records only serve to clean up after a crash.
    const snapshots = planned.map((snapshot) => ({ ...snapshot, takenAt: 0, unchangedUntil: 0, expiresAt: 0 }));
    for (const snapshot of snapshots) {
      const { id, volume } = snapshot;
      if (!VOLUME_NAME.test(volume) || !SNAPSHOT_ID.test(id) || existsSync(this.#recordOf(snapshot)))
        throw refused(`${JSON.stringify(`${volume}/${id}`)} cannot be the name of a new snapshot`);
    }
    const temporaryPath = (snapshot: LocalSnapshot) => `${this.pathOf(snapshot)}.new`;
    const create = (snapshot: LocalSnapshot, inner: AbortSignal) =>
      runTool('btrfs', ['subvolume', 'snapshot', '-r', snapshot.subvolume, temporaryPath(snapshot)], inner);
    try {
      for (const snapshot of snapshots) {
        await mkdir(dirname(this.pathOf(snapshot)), { recursive: true, mode: 0o700 });
        await this.#write(snapshot);
      }
      // Concurrent commands can share one commit of the file system.
      const times = await whilePaused((inner) => Promise.all(snapshots.map((snapshot) => create(snapshot, inner))));
      for (const snapshot of snapshots) await requireNoNestedSubvolume(snapshot.volume, snapshot.subvolume, signal);
      const taken = snapshots.map((snapshot) => ({ ...snapshot, ...times }));
      for (const snapshot of taken) await this.#write(snapshot);
      // An aborted command may still take its snapshot, after the writers have resumed. That one never gets the final name.
      for (const snapshot of taken) await renameDurably(temporaryPath(snapshot), this.pathOf(snapshot));
      for (const snapshot of taken) this.#snapshots.set(snapshot.id, snapshot);
      return taken;
    } catch (error) {
      for (const snapshot of snapshots) this.#abandoned.add(snapshot);
      throw error;
    }
  }

  /**
   * Extends the life of a snapshot that still has the current data of its volume. It never shortens that life. The
   * change is not always written to disk, so a restart can undo it.
   */
  renew(id: string, unchangedUntil: number, expiresAt: number): Promise<LocalSnapshot> {
    return this.#lock.run(async () => {
      const snapshot = this.#require(id);
      const renewed = { ...snapshot, unchangedUntil, expiresAt: Math.max(expiresAt, snapshot.expiresAt) };
      const periodsOf = (each: LocalSnapshot) =>
        [each.unchangedUntil, each.expiresAt].map((time) => Math.floor(time / RENEWAL_WRITE_MS)).join();
      if (periodsOf(renewed) !== periodsOf(snapshot)) await this.#write(renewed);
      this.#snapshots.set(id, renewed);
      return renewed;
    });
  }

  /** Changes the record of a snapshot durably, unless the snapshot has been deleted. */
  change(id: string, update: (snapshot: LocalSnapshot) => LocalSnapshot): Promise<void> {
    return this.#lock.run(async () => {
      const snapshot = this.#snapshots.get(id);
      if (snapshot !== undefined) await this.#update([update(snapshot)]);
    });
  }

  /**
   * Adds or releases a hold, durably. A hold is also released later if the leader's lists keep omitting its holder.
   *
   * @throws {RucheError} `volume-operation-refused` if a snapshot to be held has been deleted.
   */
  setHold(id: string, holder: string, isHeld: boolean): Promise<void> {
    return this.#lock.run(async () => {
      if (!isHeld && !this.#snapshots.has(id)) return;
      const snapshot = this.#require(id);
      const others = snapshot.holds.filter((each) => each !== holder);
      const changed = { ...snapshot, holds: isHeld ? [...others, holder] : others };
      await this.#write(changed);
      this.#snapshots.set(id, changed);
    });
  }

  /** Applies the leader's list of holders, durably. `now` is a monotonic time. */
  reconcileHolds(holders: readonly SnapshotHolder[], now: number): Promise<void> {
    return this.#lock.run(() => this.#update(this.#holds.reconcile(this.#snapshots.values(), holders, now)));
  }

  /**
   * Stores changed records of snapshots. The changes take effect in memory even if they cannot be written, because
   * holds matter most when the pool is full.
   */
  async #update(changed: readonly LocalSnapshot[]): Promise<void> {
    for (const snapshot of changed) {
      this.#snapshots.set(snapshot.id, snapshot);
      this.#unsaved.add(snapshot.id);
    }
    for (const id of this.#unsaved) {
      const snapshot = this.#snapshots.get(id);
      if (snapshot !== undefined) await this.#write(snapshot);
      this.#unsaved.delete(id);
    }
  }

  /** Deletes a snapshot if `isAllowed` returns true while it cannot get a hold. Returns whether it is gone. */
  deleteIf(id: string, isAllowed: (snapshot: LocalSnapshot) => boolean): Promise<boolean> {
    return this.#lock.run(async () => {
      const snapshot = this.#snapshots.get(id);
      if (snapshot === undefined) return true;
      if (!isAllowed(this.#withReaders(snapshot))) return false;
      await this.#deleteFiles(snapshot);
      return true;
    });
  }

  /** Deletes what failed attempts have left. */
  async sweep(): Promise<void> {
    for (const snapshot of this.#abandoned) {
      await disposeOf('incomplete', () => this.#lock.run(() => this.#deleteFiles(snapshot)));
      this.#abandoned.delete(snapshot);
    }
  }

  #require(id: string): LocalSnapshot {
    const snapshot = this.#snapshots.get(id);
    if (snapshot === undefined) throw refused(`snapshot ${id} no longer exists`);
    return snapshot;
  }

  #withReaders(snapshot: LocalSnapshot): LocalSnapshot {
    const isOpen = [...this.#readers].some(({ id }) => id === snapshot.id);
    return isOpen ? { ...snapshot, holds: [...snapshot.holds, 'reader'] } : snapshot;
  }

  async #deleteFiles(snapshot: LocalSnapshot): Promise<void> {
    const path = this.pathOf(snapshot);
    for (const subvolume of [`${path}.new`, path]) await deleteSubvolume(subvolume);
    this.#snapshots.delete(snapshot.id);
    await rm(this.#recordOf(snapshot), { force: true });
  }

  async #write(snapshot: LocalSnapshot): Promise<void> {
    const file = this.#recordOf(snapshot);
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await replaceFile(file, snapshotFormat.encode(snapshot));
  }

  #recordOf({ id }: LocalSnapshot): string {
    return join(this.#root, 'records', `${id}.json`);
  }
}
