import { createHash } from 'node:crypto';
import { mkdir, readdir, realpath, rename, rmdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, compareText, messageOf, RucheError, Semaphore, wallTime } from '../../../base/index.ts';
import { type ContainerId, timestamp } from '../../../model/index.ts';
import {
  isEmptyHostDirectory,
  jailCommand,
  osError,
  readIfExists,
  readScript,
  removeTree,
  replaceFile,
  requireResponsivePath,
  runCommand,
  syncDirectory,
} from '../../../os/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { rootMount } from '../rootfs/overlay.ts';
import { volumeError } from './errors.ts';
import { decodeVolumeRecord, hasPlugin, needsMount, VOLUME_VERSION, type VolumeRecord } from './volume-record.ts';

/** Prefix for directories that are being deleted. No valid volume name starts with it. */
const REMOVING_PREFIX = '.removing-';
/** Timeout for copying image content into a new volume, which can be gigabytes on a slow disk. */
const COPY_TIMEOUT_MS = 600_000;

/** The image content to copy into a volume. The container's root file system is mounted in `bundle` for the copy. */
export interface CopySource {
  readonly bundle: string;
  readonly layerCount: number;
  /** The path in the image, with symlinks resolved, as a raw name. */
  readonly path: string;
}

/** The name of a volume, and the settings for creating it if it does not exist. */
export type VolumeDefinition = Pick<VolumeRecord, 'name' | 'driver' | 'labels' | 'options' | 'owner'>;

/** Receives the data directory of a removed volume. If that is a link to storage that the daemon manages, it deletes the data there. */
export type RemoveLinkedData = (directory: string) => Promise<void>;

type WarnFunction = (fields: Readonly<Record<string, unknown>>, event: string) => void;

/** Matches the error output of a `cp` that copied all data. */
const ONLY_ATTRIBUTES_FAILED = /^(cp: (preserving|failed to preserve) .*\n)+$/;

/**
 * Stores the local driver's volumes on disk, with metadata in `NAME/volume.json` and content in `NAME/_data`.
 * For a plugin's volume, that directory contains only the links of `PluginVolumes`.
 *
 * A directory without a record is ignored, because data is deleted only by an explicit removal. A container references
 * its volumes from before their creation until its own removal, and referenced volumes are not removed. Operations on
 * the same name are serialized.
 */
export class VolumeStore {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #warn: WarnFunction;
  readonly #removeLinkedData: RemoveLinkedData | undefined;
  readonly #volumes = new Map<string, VolumeRecord>();
  readonly #references = new Map<string, Set<ContainerId>>();
  readonly #locks = new Map<string, { readonly queue: Semaphore; waiting: number }>();

  constructor(directory: string, clock: Clock, warn: WarnFunction, removeLinkedData?: RemoveLinkedData) {
    this.#removeLinkedData = removeLinkedData;
    this.#directory = directory;
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Loads the volumes from disk and completes removals that a crash interrupted. */
  async load(): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o711 });
    for (const entry of await readdir(this.#directory, { withFileTypes: true })) {
      const path = join(this.#directory, entry.name);
      if (entry.name.startsWith(REMOVING_PREFIX)) await this.tryCleanup(entry.name, () => this.#removeFiles(path));
      else if (entry.isDirectory()) await this.#loadOne(entry.name, join(path, 'volume.json'));
    }
  }

  async #loadOne(name: string, path: string): Promise<void> {
    try {
      const text = await readIfExists(path);
      if (text !== undefined) this.#volumes.set(name, decodeVolumeRecord(text, name, path));
    } catch (cause) {
      if (cause instanceof RucheError && cause.code === 'engine-record-version') throw cause;
      // The content is preserved and becomes available if a volume with this name is created again.
      this.#warn({ path, cause }, 'failed to read volume record');
    }
  }

  /** Lists the volumes, sorted by name. */
  list(): VolumeRecord[] {
    return [...this.#volumes.values()].sort((a, b) => compareText(a.name, b.name));
  }

  find(name: string): VolumeRecord | undefined {
    return this.#volumes.get(name);
  }

  /** Returns the volume's data directory. */
  path(name: string): string {
    return join(this.#directory, name, '_data');
  }

  /** Returns the containers that reference the volume, including stopped ones and those that are being created. */
  references(name: string): readonly ContainerId[] {
    return [...(this.#references.get(name) ?? [])];
  }

  /** Records that a container uses the volume, for example when recovering containers at startup. */
  addReference(name: string, container: ContainerId): void {
    const references = this.#references.get(name) ?? new Set();
    this.#references.set(name, references.add(container));
  }

  /** Creates the volume if it does not exist, and adds a reference from `container`. */
  ensure(
    definition: VolumeDefinition,
    container?: ContainerId,
  ): Promise<{ readonly record: VolumeRecord; readonly isNew: boolean }> {
    const { name } = definition;
    return this.withLock(name, async () => {
      const existing = this.#volumes.get(name);
      if (existing !== undefined) {
        if (container !== undefined) this.addReference(name, container);
        // Only an explicit creation replaces a directory that someone has deleted.
        else if ((await readIfExists(join(this.#directory, name, 'volume.json'))) === undefined)
          await this.#create(existing);
        return { record: existing, isNew: false };
      }
      const record: VolumeRecord = {
        version: VOLUME_VERSION,
        ...definition,
        createdAt: timestamp(wallTime(this.#clock)),
      };
      await this.#create(record);
      this.#volumes.set(name, record);
      if (container !== undefined) this.addReference(name, container);
      return { record, isNew: true };
    });
  }

  async #create(record: VolumeRecord): Promise<void> {
    const path = this.path(record.name);
    try {
      await mkdir(path, { recursive: true });
      await this.#write(record);
      await syncDirectory(this.#directory);
    } catch (cause) {
      const systemCode = systemErrorCode(cause);
      throw osError('engine-files-failed', { path, reason: messageOf(cause), systemCode, cause });
    }
  }

  /** Copies the image's content at the mount target into an empty volume. The copy is all or nothing, unless the volume is shared. */
  populate(name: string, source: CopySource): Promise<void> {
    return this.withLock(name, async () => {
      const target = this.path(name);
      // An administrator may have mounted a file share on the directory.
      if (!(await isEmptyHostDirectory(target))) return;
      if (this.references(name).length > 1) {
        // Another container may have mounted the directory, so it cannot be replaced. An owner or a mode that it has set must stay.
        const { uid, gid, mode } = await stat(target);
        if (uid === 0 && gid === 0 && (mode & 0o022) === 0) await this.populateAt(name, source, target);
        return;
      }
      // The directory may be a link to another file system.
      const resolved = await realpath(target);
      const copy = `${resolved}.ruche-copy`;
      await removeTree(copy);
      await mkdir(copy);
      try {
        await this.populateAt(name, source, copy);
      } catch (error) {
        // Delete the partial copy so that it does not keep the disk full.
        await removeTree(copy);
        throw error;
      }
      // Replace the empty directory atomically, so that a crash cannot leave the volume without a data directory.
      await rename(copy, resolved);
    });
  }

  /** Like `populate`, for a volume whose device is mounted. As in Docker, a failed copy may leave partial content. */
  populateMounted(name: string, source: CopySource): Promise<void> {
    return this.withLock(name, () => this.populateAt(name, source, this.path(name)));
  }

  /** Copies the image's content to `target` if that is empty. Only a jail accesses it, because it may hang or be changed by other nodes. */
  async populateAt(name: string, source: CopySource, target: string): Promise<void> {
    // The copy's timeout is too long for detecting a file system that hangs.
    await requireResponsivePath(target);
    const volume = { kind: 'bind', source: target, target: '/volume', readOnly: false, recursive: true } as const;
    const jail = { mounts: [rootMount(source.layerCount, '/rootfs'), volume] };
    const { code, stderr } = await runCommand(...jailCommand(jail, ['/bin/sh', '-c', readScript('copy-if-empty.sh')]), {
      cwd: source.bundle,
      // The final dot keeps the shell from dropping a newline at the end of the name.
      input: Buffer.from(`/rootfs${source.path}/.`, 'latin1'),
      timeoutMs: COPY_TIMEOUT_MS,
    });
    // The storage behind many plugins has no owners or permissions.
    if (hasPlugin(this.find(name)) && ONLY_ATTRIBUTES_FAILED.test(stderr))
      this.#warn({ volume: name, reason: stderr.split('\n')[0] }, 'copied image content without its file attributes');
    else if (code !== 0)
      throw copyFailure(stderr.trim(), {
        name,
        directory: this.#directory,
        isDevice: target.startsWith(this.path(name)),
      });
  }

  /** Clears the owner of the container's anonymous volumes so that they outlive it. Resolves when this is durable. */
  async disown(container: ContainerId): Promise<void> {
    for (const { name, owner } of this.list()) {
      if (owner === container) await this.withLock(name, () => this.#clearOwner(name, container));
    }
  }

  async #clearOwner(name: string, container: ContainerId): Promise<void> {
    const record = this.#volumes.get(name);
    if (record?.owner !== container) return;
    const { owner: _container, ...unowned } = record;
    await this.#write(unowned);
    this.#volumes.set(name, unowned);
  }

  /** Drops the container's references, removes the unused local volumes that it owns, and returns their names. */
  async release(container: ContainerId): Promise<string[]> {
    for (const [name, references] of this.#references) {
      if (references.delete(container) && references.size === 0) this.#references.delete(name);
    }
    const removed: string[] = [];
    for (const { name, owner } of this.list()) {
      if (owner !== container || hasPlugin(this.find(name))) continue;
      if (await this.removeUnless(name, () => this.references(name).length > 0)) removed.push(name);
    }
    return removed;
  }

  /** Removes local volumes whose owner's creation or removal was interrupted. Restore all references first. */
  async removeOrphans(): Promise<void> {
    for (const { name, owner } of this.list()) {
      if (owner === undefined || hasPlugin(this.find(name)) || this.references(name).length > 0) continue;
      await this.tryCleanup(name, () => this.removeUnless(name, () => false));
    }
  }

  /** Runs a cleanup step for one volume. A failure is only logged, and the next start retries. */
  async tryCleanup(volume: string, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (cause) {
      this.#warn({ volume, cause }, 'failed to clean up volume');
    }
  }

  /** Removes a volume and its content and returns true, unless `shouldKeep` returns true under the lock. */
  removeUnless(name: string, shouldKeep: (record: VolumeRecord) => boolean | Promise<boolean>): Promise<boolean> {
    return this.withLock(name, async () => {
      const record = this.#volumes.get(name);
      if (record === undefined || (await shouldKeep(record))) return false;
      if (needsMount(record)) await this.#removeMountPoint(name);
      const trashPath = join(this.#directory, REMOVING_PREFIX + createHash('sha256').update(name).digest('hex'));
      // Delete leftovers from an earlier failed removal of this name.
      await this.#removeFiles(trashPath);
      await rename(join(this.#directory, name), trashPath);
      this.#volumes.delete(name);
      await syncDirectory(this.#directory);
      await this.#removeFiles(trashPath);
      return true;
    });
  }

  async #removeFiles(directory: string): Promise<void> {
    await this.#removeLinkedData?.(join(directory, '_data'));
    await removeTree(directory);
  }

  /** Removes the mount point only if it is empty, so that the content of a mounted device is never deleted. */
  async #removeMountPoint(name: string): Promise<void> {
    try {
      await rmdir(this.path(name));
    } catch (cause) {
      if (systemErrorCode(cause) === 'ENOENT') return;
      throw volumeError('volume-still-mounted', { name, path: this.path(name), cause });
    }
  }

  async withLock<T>(name: string, work: () => Promise<T>): Promise<T> {
    const lock = this.#locks.get(name) ?? { queue: new Semaphore(1), waiting: 0 };
    this.#locks.set(name, lock);
    lock.waiting++;
    try {
      return await lock.queue.run(work);
    } finally {
      lock.waiting--;
      if (lock.waiting === 0) this.#locks.delete(name);
    }
  }

  async #write(record: VolumeRecord): Promise<void> {
    await replaceFile(join(this.#directory, record.name, 'volume.json'), JSON.stringify(record));
  }
}

/** The volume that receives image content. */
export interface CopyTarget {
  readonly name: string;
  /** The parent directory of all volumes. */
  readonly directory: string;
  /** Whether the volume is backed by its own device. */
  readonly isDevice: boolean;
}

/**
 * Converts the error output of `cp` to an error.
 *
 * A full daemon disk is a retryable outage, as it is for images, so the task starts once space is available. All other
 * errors fail the task, including a user's device that is too small.
 */
export function copyFailure(reason: string, { name, directory, isDevice }: CopyTarget): RucheError {
  if (!isDevice && /No space left on device|Disk quota exceeded/.test(reason))
    return volumeError('volume-disk-full', { name, directory });
  return volumeError('volume-copy-failed', { name, reason });
}
