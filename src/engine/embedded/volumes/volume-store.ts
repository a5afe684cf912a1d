import { createHash } from 'node:crypto';
import { mkdir, readdir, rename, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, messageOf, RucheError, Semaphore } from '../../../base/index.ts';
import { type ContainerId, timestamp } from '../../../model/index.ts';
import { readIfThere, replaceFile, syncDirectory } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { runCommand } from '../host/command.ts';
import { volumeError } from './errors.ts';
import { decodeVolumeRecord, isMounted, VOLUME_VERSION, type VolumeRecord } from './volume-record.ts';

/** No volume's name begins so. */
const REMOVING = '.removing-';
/** Copying an image's directory into a new volume: gigabytes on a slow disk. */
const COPY_TIMEOUT_MS = 600_000;

/** Where the content of a container's image is: its bundle, in which the root is mounted as the container would see it. */
export interface CopySource {
  readonly bundle: string;
  readonly layerCount: number;
  /** Within the image, free of links. */
  readonly path: string;
}

/** A volume that somebody needs, and how to make it if it is not there. */
export type VolumeWish = Pick<VolumeRecord, 'name' | 'labels' | 'options' | 'owner'>;

type VolumeLog = (facts: Readonly<Record<string, unknown>>, event: string) => void;

const MOUNT_AND_COPY =
  'mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" merged && exec cp -a -- "merged$2/." "$3"';

/**
 * Volumes of the local driver on disk: `NAME/volume.json` and the content in `NAME/_data`. A directory without a record is left
 * alone: data is never removed but by `remove`. A container holds its volumes from before they are made until it is gone, and what
 * is held is not removed. One change at a time for each name.
 */
export class VolumeStore {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #warn: VolumeLog;
  readonly #volumes = new Map<string, VolumeRecord>();
  readonly #holders = new Map<string, Set<ContainerId>>();
  readonly #turns = new Map<string, { readonly queue: Semaphore; waiting: number }>();

  constructor(directory: string, clock: Clock, warn: VolumeLog) {
    this.#directory = directory;
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Reads what is on disk and ends removals that a crash cut short. */
  async load(): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o711 });
    for (const entry of await readdir(this.#directory, { withFileTypes: true })) {
      const path = join(this.#directory, entry.name);
      if (entry.name.startsWith(REMOVING))
        await this.noted(entry.name, () => rm(path, { recursive: true, force: true }));
      else if (entry.isDirectory()) await this.#loadOne(entry.name, join(path, 'volume.json'));
    }
  }

  async #loadOne(name: string, path: string): Promise<void> {
    try {
      const text = await readIfThere(path);
      if (text !== undefined) this.#volumes.set(name, decodeVolumeRecord(text, name, path));
    } catch (cause) {
      if (cause instanceof RucheError && cause.code === 'engine-record-version') throw cause;
      // The content stays; a volume that is made again under this name has it.
      this.#warn({ path, cause }, 'volume record unreadable');
    }
  }

  /** By name. */
  list(): VolumeRecord[] {
    return [...this.#volumes.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  find(name: string): VolumeRecord | undefined {
    return this.#volumes.get(name);
  }

  /** Where the content is. */
  path(name: string): string {
    return join(this.#directory, name, '_data');
  }

  /** Containers that use the volume, running or not, also those that are being made. */
  holders(name: string): readonly ContainerId[] {
    return [...(this.#holders.get(name) ?? [])];
  }

  /** Keeps a volume for a container that was there before the daemon. */
  hold(name: string, container: ContainerId): void {
    const holders = this.#holders.get(name) ?? new Set();
    this.#holders.set(name, holders.add(container));
  }

  /** Makes the volume unless it is there, and holds it for `holder`. `isNew` tells which. */
  ensure(wish: VolumeWish, holder?: ContainerId): Promise<{ readonly record: VolumeRecord; readonly isNew: boolean }> {
    const { name } = wish;
    return this.alone(name, async () => {
      const known = this.#volumes.get(name);
      if (known !== undefined) {
        if (holder !== undefined) this.hold(name, holder);
        return { record: known, isNew: false };
      }
      const record: VolumeRecord = { version: VOLUME_VERSION, ...wish, createdAt: timestamp(this.#clock.now()) };
      await this.#make(record);
      this.#volumes.set(name, record);
      if (holder !== undefined) this.hold(name, holder);
      return { record, isNew: true };
    });
  }

  async #make(record: VolumeRecord): Promise<void> {
    const path = this.path(record.name);
    try {
      await mkdir(path, { recursive: true });
      await this.#write(record);
      await syncDirectory(this.#directory);
    } catch (cause) {
      const systemCode = cause instanceof Error && 'code' in cause ? String(cause.code) : undefined;
      throw embeddedError('engine-files-failed', { path, why: messageOf(cause), systemCode, cause });
    }
  }

  /** Fills an empty volume with what the image has at its place: all of it or, if that fails, nothing. */
  fill(name: string, source: CopySource): Promise<void> {
    return this.alone(name, async () => {
      const target = this.path(name);
      if ((await readdir(target)).length > 0) return;
      const copy = join(this.#directory, name, '_copy');
      await rm(copy, { recursive: true, force: true });
      await mkdir(copy);
      try {
        await this.#copy(name, source, copy);
      } catch (error) {
        // What a full disk has no room for must not keep it full.
        await rm(copy, { recursive: true, force: true });
        throw error;
      }
      // In one step, over the empty directory: no crash leaves the volume without one.
      await rename(copy, target);
    });
  }

  /** The same for a volume whose device is mounted. A copy that fails may leave a part of it, as with Docker. */
  fillMounted(name: string, source: CopySource): Promise<void> {
    return this.alone(name, async () => {
      if ((await readdir(this.path(name))).length === 0) await this.#copy(name, source, this.path(name));
    });
  }

  async #copy(name: string, source: CopySource, target: string): Promise<void> {
    const lower = Array.from({ length: source.layerCount }, (_, index) => `l/${index}`).join(':');
    const inside = ['--mount', '--propagation', 'slave', '/bin/sh', '-c', MOUNT_AND_COPY];
    const script = [...inside, 'sh', lower, source.path, target];
    const { code, stderr } = await runCommand('unshare', script, { cwd: source.bundle, timeoutMs: COPY_TIMEOUT_MS });
    if (code !== 0)
      throw copyFailure(stderr.trim(), { name, directory: this.#directory, isDevice: target === this.path(name) });
  }

  /** The container's volumes without a name outlive it. Durable before it resolves. */
  async disown(container: ContainerId): Promise<void> {
    for (const { name, owner } of this.list()) {
      if (owner === container) await this.alone(name, () => this.#forgetOwner(name, container));
    }
  }

  async #forgetOwner(name: string, container: ContainerId): Promise<void> {
    const record = this.#volumes.get(name);
    if (record?.owner !== container) return;
    const { owner: _container, ...others } = record;
    await this.#write(others);
    this.#volumes.set(name, others);
  }

  /** Ends the container's holds and removes the volumes that it owned, but those that others use. Returns their names. */
  async letGo(container: ContainerId): Promise<string[]> {
    for (const [name, holders] of this.#holders) {
      if (holders.delete(container) && holders.size === 0) this.#holders.delete(name);
    }
    const removed: string[] = [];
    for (const { name, owner } of this.list()) {
      if (owner !== container) continue;
      if (await this.removeUnless(name, () => this.holders(name).length > 0)) removed.push(name);
    }
    return removed;
  }

  /** Removes volumes whose container is gone for good: its making or removal was cut short. Call it when all holds are taken. */
  async removeOrphans(): Promise<void> {
    for (const { name, owner } of this.list()) {
      if (owner === undefined || this.holders(name).length > 0) continue;
      await this.noted(name, () => this.removeUnless(name, () => false));
    }
  }

  /** Does what a start of the daemon does for one volume; that it fails holds up no other, and the next start tries again. */
  async noted(volume: string, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (cause) {
      this.#warn({ volume, cause }, 'volume not cleaned up');
    }
  }

  /** Removes a volume with its content unless `keeps` says no once nothing else happens to it; `true` when it did. */
  removeUnless(name: string, keeps: (record: VolumeRecord) => boolean): Promise<boolean> {
    return this.alone(name, async () => {
      const record = this.#volumes.get(name);
      if (record === undefined || keeps(record)) return false;
      if (isMounted(record)) await this.#removeMountPoint(name);
      const doomed = join(this.#directory, REMOVING + createHash('sha256').update(name).digest('hex'));
      // What an earlier removal under this name could not take away.
      await rm(doomed, { recursive: true, force: true });
      await rename(join(this.#directory, name), doomed);
      this.#volumes.delete(name);
      await syncDirectory(this.#directory);
      await rm(doomed, { recursive: true, force: true });
      return true;
    });
  }

  /** By itself and only if it is empty: what a device has that is still mounted there must not go with the volume. */
  async #removeMountPoint(name: string): Promise<void> {
    try {
      await rmdir(this.path(name));
    } catch (cause) {
      if (cause instanceof Error && 'code' in cause && cause.code === 'ENOENT') return;
      throw volumeError('volume-still-mounted', { name, path: this.path(name), cause });
    }
  }

  /** Runs `work` while nothing else happens to the volume. */
  async alone<T>(name: string, work: () => Promise<T>): Promise<T> {
    const turn = this.#turns.get(name) ?? { queue: new Semaphore(1), waiting: 0 };
    this.#turns.set(name, turn);
    turn.waiting++;
    try {
      return await turn.queue.run(work);
    } finally {
      turn.waiting--;
      if (turn.waiting === 0) this.#turns.delete(name);
    }
  }

  async #write(record: VolumeRecord): Promise<void> {
    await replaceFile(join(this.#directory, record.name, 'volume.json'), JSON.stringify(record));
  }
}

/** A volume that an image's content was copied into. */
export interface CopyTarget {
  readonly name: string;
  /** Of all volumes. */
  readonly directory: string;
  /** Whether a device of its own is mounted there. */
  readonly isDevice: boolean;
}

/**
 * What a copy that failed means to its task, by what `cp` said. A full disk of the daemon is an outage, as it is for images: the same
 * start goes on when there is room. A device of the user's that is too small stays so, like all else: the task fails.
 */
export function copyFailure(why: string, { name, directory, isDevice }: CopyTarget): RucheError {
  if (!isDevice && /No space left on device|Disk quota exceeded/.test(why))
    return volumeError('volume-disk-full', { name, directory });
  return volumeError('volume-copy-failed', { name, why });
}
