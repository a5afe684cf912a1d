import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Semaphore } from '../../base/index.ts';
import { VOLUME_NAME } from '../../model/index.ts';
import { renameDurably, replaceFile, undefinedIfNotFound } from '../../os/index.ts';
import { refused } from '../errors.ts';
import { deleteSubvolume, hasNestedSubvolumes, runTool } from './btrfs.ts';
import type { LocalSnapshot } from './retention.ts';

const SNAPSHOT_ID = /^[0-9a-z]{1,64}$/;

/**
 * The read-only snapshots in a pool. Each is the subvolume `snapshots/VOLUME/ID`, and has the record `records/ID.json`.
 *
 * A record is written before its subvolume gets that name, and removed after the subvolume. Only one with both counts as a snapshot.
 */
export class SnapshotStore {
  /** The volumes whose last snapshot was refused because of a nested subvolume, by the path of their own subvolume. */
  readonly incomplete = new Map<string, string>();
  readonly #root: string;
  readonly #snapshots = new Map<string, LocalSnapshot>();
  /** Failed attempts are deleted later, because the writers of their volumes are still paused. */
  readonly #abandoned = new Set<LocalSnapshot>();
  /** Keeps a snapshot from getting a hold while it is being deleted. */
  readonly #lock = new Semaphore(1);

  constructor(root: string) {
    this.#root = root;
  }

  /** Reads the records. It writes nothing, because the pool may be full or read-only. */
  async load(): Promise<void> {
    const directory = join(this.#root, 'records');
    const files = (await readdir(directory).catch(undefinedIfNotFound)) ?? [];
    for (const file of files.filter((name) => name.endsWith('.json'))) {
      const snapshot: LocalSnapshot = JSON.parse(await readFile(join(directory, file), 'utf8'));
      if (existsSync(this.pathOf(snapshot))) this.#snapshots.set(snapshot.id, snapshot);
      else this.#abandoned.add(snapshot);
    }
  }

  list(): LocalSnapshot[] {
    return [...this.#snapshots.values()];
  }

  /** No container may ever get this path, because the owner of a snapshot can make it writable. */
  pathOf({ volume, id }: LocalSnapshot): string {
    return join(this.#root, 'snapshots', volume, id);
  }

  /**
   * Takes a durable snapshot. It shows one instant only if the caller has paused or stopped all writers.
   *
   * @throws {RucheError} `volume-operation-refused` if the volume has a nested subvolume, whose files the snapshot would lack.
   */
  async take(subvolume: string, snapshot: LocalSnapshot, signal: AbortSignal): Promise<void> {
    const { id, volume } = snapshot;
    if (!VOLUME_NAME.test(volume) || !SNAPSHOT_ID.test(id) || existsSync(this.#recordOf(snapshot)))
      throw refused(`${JSON.stringify(`${volume}/${id}`)} cannot be the name of a new snapshot`);
    const path = this.pathOf(snapshot);
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    await this.#write(snapshot);
    try {
      if (await hasNestedSubvolumes(subvolume, signal)) {
        this.incomplete.set(subvolume, volume);
        throw refused(describeNestedSubvolume(volume));
      }
      this.incomplete.delete(subvolume);
      await runTool('btrfs', ['subvolume', 'snapshot', '-r', subvolume, `${path}.new`], signal);
      // An aborted command may still take its snapshot, after the writers have resumed. That one never gets the final name.
      await renameDurably(`${path}.new`, path);
    } catch (error) {
      this.#abandoned.add(snapshot);
      throw error;
    }
    this.#snapshots.set(id, snapshot);
  }

  /**
   * Adds or releases a hold, durably.
   *
   * @throws {RucheError} `volume-operation-refused` if a snapshot to be held has been deleted.
   */
  setHold(id: string, holder: string, isHeld: boolean): Promise<void> {
    return this.#lock.run(async () => {
      const snapshot = this.#snapshots.get(id);
      if (snapshot === undefined && isHeld) throw refused(`snapshot ${id} no longer exists`);
      if (snapshot === undefined) return;
      const others = snapshot.holds.filter((each) => each !== holder);
      const changed = { ...snapshot, holds: isHeld ? [...others, holder] : others };
      await this.#write(changed);
      this.#snapshots.set(id, changed);
    });
  }

  /** Deletes those of the snapshots that have no hold by now, and what failed attempts have left. */
  async prune(snapshots: readonly LocalSnapshot[]): Promise<void> {
    for (const snapshot of this.#abandoned) {
      await this.#discard(snapshot);
      this.#abandoned.delete(snapshot);
    }
    for (const snapshot of snapshots)
      await this.#lock.run(async () => {
        if (this.#snapshots.get(snapshot.id)?.holds.length === 0) await this.#discard(snapshot);
      });
  }

  async #discard(snapshot: LocalSnapshot): Promise<void> {
    const path = this.pathOf(snapshot);
    for (const subvolume of [`${path}.new`, path]) await deleteSubvolume(subvolume);
    this.#snapshots.delete(snapshot.id);
    await rm(this.#recordOf(snapshot), { force: true });
  }

  async #write(snapshot: LocalSnapshot): Promise<void> {
    const file = this.#recordOf(snapshot);
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await replaceFile(file, JSON.stringify(snapshot));
  }

  #recordOf({ id }: LocalSnapshot): string {
    return join(this.#root, 'records', `${id}.json`);
  }
}

export function describeNestedSubvolume(volume: string): string {
  return `volume ${volume} gets no snapshots, because a container has created a btrfs subvolume in it; replace that with a directory`;
}
