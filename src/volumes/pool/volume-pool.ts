import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Clock, formatBytes, type Log, messageOf, type Random, Semaphore, sleep } from '../../base/index.ts';
import { type DiskThresholds, type DiskUsage, measureDisk, type ReclaimSpace, spareBytes } from '../../os/index.ts';
import { failed, refused } from '../errors.ts';
import {
  countDeviceErrors,
  deleteSubvolume,
  findMount,
  findSysfsDirectory,
  isBtrfsAvailable,
  type MountEntry,
  measurePendingBytes,
  runTool,
  waitForFreedSpace,
} from './btrfs.ts';
import { PoolHealthMonitor } from './health.ts';
import { LoopFile } from './loop-file.ts';
import type { LocalSnapshot } from './retention.ts';
import { SnapshotStore } from './snapshot-store.ts';
import { Inbox } from './streams.ts';
import { hasTestWriteFailed } from './test-write.ts';

const MIB = 1024 ** 2;
/** The free space that a pool keeps. It must last until the next check has grown the pool. */
const HEADROOM_BYTES = 1024 * MIB;
/** The share of its size that a large pool keeps free instead, because btrfs allocates larger chunks in it. */
const HEADROOM_SHARE = 0.05;
/**
 * On a disk with room, the pool keeps more than its headroom free: this share of the space that it could still take, up
 * to a multiple of the headroom. An application sees only the pool's free space in `df`, and a larger `fallocate` fails
 * before the pool can react. The limit exists because the rest of the node cannot use that space.
 */
const AMPLE_SHARE = 0.25;
const MAX_AMPLE_HEADROOMS = 8;
/** The pool restores its ample free space when less than this share of it is left, so that it grows rarely. */
const AMPLE_REFILL_SHARE = 0.75;
/** The file grows in multiples of this, since btrfs cannot use small additions. */
const GROWTH_UNIT_BYTES = 64 * MIB;
/**
 * The share of the host's disk that the pool leaves free. Old snapshots are deleted before the pool's file grows into
 * it.
 */
const HOST_RESERVE_SHARE = 0.1;
/**
 * How often the pool's free space is checked. A task can write a few hundred MiB into the page cache in this time. The
 * check is cheap, because it starts no program.
 */
const SPACE_CHECK_MS = 200;
const MAINTENANCE_MS = 15_000;
/**
 * How long a missing pool is reported after a volume has needed it. This is longer than the interval at which the
 * leader checks the volumes.
 */
const LOSS_REPORT_MS = 2 * 60_000;
const ID_BYTES = 12;

export interface VolumePoolOptions {
  readonly configuration: DiskThresholds & { readonly stateDirectory: string; readonly volumePool: string };
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Pick<Log, 'info' | 'warn'>;
  /** Frees space on the disk that has the pool's file. */
  readonly reclaimSpace?: ReclaimSpace;
  /** Overrides `HEADROOM_BYTES`, for tests. */
  readonly headroomBytes?: number;
}

/**
 * Deletes the snapshots that have expired, and frees space when the pool is nearly full. `NodeCopies` implements it.
 */
export interface PoolCleaner {
  applyRetention(): Promise<void>;
  canFreeSpace(place: 'pool'): boolean;
  freeSpace(place: 'pool'): Promise<unknown>;
}

/** The btrfs file system for this node's volumes with snapshots. It is created on first use. See docs/design/snapshots.md. */
export class VolumePool {
  readonly snapshots: SnapshotStore;
  readonly inbox: Inbox;
  readonly monitor: PoolHealthMonitor;
  readonly #options: VolumePoolOptions;
  /** The file that contains the pool. It is undefined if the operator provides the file system. */
  readonly #file: LoopFile | undefined;
  readonly #mountPoint: string;
  readonly #root: string;
  /** Guards the creation, the mount and the size. */
  readonly #lock = new Semaphore(1);
  /**
   * Serializes maintenance. It cannot use `#lock`, because the cleaner can wait for the engine, which can wait for
   * `#lock`.
   */
  readonly #maintaining = new Semaphore(1);
  readonly #closing = new AbortController();
  #watching: Promise<void> | undefined;
  #cleaner: PoolCleaner | undefined;
  /** The flush in progress, and the one that waits for it. */
  #flushing: Promise<unknown> = Promise.resolve();
  #nextFlush: Promise<unknown> | undefined;
  #isLoaded = false;
  #sysfsDirectory: string | undefined;
  #problem: string | undefined;
  /**
   * The monotonic time until which the pool is reported as lost. A missing file alone proves nothing, because the node
   * may never have had a pool. It counts as a loss only when a volume needs it.
   */
  #missedUntil = 0;

  private constructor(options: VolumePoolOptions) {
    const { stateDirectory, volumePool } = options.configuration;
    const file = new LoopFile(stateDirectory);
    this.#options = options;
    // Keep using an existing pool file even if the setting now names another file system, because the volumes' data is
    // still in it.
    this.#file = volumePool === '' || file.exists ? file : undefined;
    this.#mountPoint = this.#file?.mountPoint ?? volumePool;
    this.#root = join(this.#mountPoint, 'ruche');
    this.snapshots = new SnapshotStore(this.#root);
    this.inbox = new Inbox(this.#mountPoint, join(this.#root, 'incoming'));
    this.monitor = new PoolHealthMonitor({
      clock: options.clock,
      hasWriteFailed: () => this.#hasWriteFailed(),
      // A counter that cannot be read is reported by the maintenance, which reads it too.
      countErrors: () => this.#countErrors().catch(() => undefined),
    });
  }

  /** Mounts the pool if the node has one. A failure becomes its `problem`, because the node's other tasks must still run. */
  static async open(options: VolumePoolOptions): Promise<VolumePool> {
    const pool = new VolumePool(options);
    if (await pool.#isAbsent()) return pool;
    await pool.#mount().catch((error: unknown) => pool.#report(messageOf(error)));
    pool.#watching = pool.#watch();
    return pool;
  }

  /**
   * Gives the pool its cleaner. That happens after the pool has opened, because the cleaner needs the engine, which
   * opens later. Until this call, the pool deletes no snapshot.
   */
  attach(cleaner: PoolCleaner): void {
    this.#cleaner = cleaner;
  }

  /**
   * What is wrong with the pool, and what to do. The text has no sizes, because each change of it causes a Raft write.
   */
  get problem(): string | undefined {
    // The maintenance hangs when the disk does, so it cannot be the one that reports that.
    if (this.monitor.health === 'dead' && this.#isLoaded)
      return `writes to ${this.#mountPoint} fail or hang, or it is read-only; check the kernel log and the disk, and then reboot the node`;
    return this.#problem;
  }

  /** Whether the node has a pool that is in use. */
  get exists(): boolean {
    return this.#isLoaded;
  }

  get isSupported(): boolean {
    return this.#isLoaded || isBtrfsAvailable();
  }

  /**
   * Lists the snapshots in the pool.
   *
   * @throws {RucheError} if the node has a pool that is not mounted. An empty list would look as if the snapshots were
   *   gone.
   */
  listSnapshots(): LocalSnapshot[] {
    if (!this.#isLoaded && this.#file?.exists === false) return [];
    if (!this.#isLoaded && this.#problem !== undefined)
      throw failed('the volume pool is not mounted; see "ruche status"');
    return this.snapshots.list();
  }

  /**
   * Reports whether the subvolume of a volume is permanently gone. It is false if the pool exists and is only not
   * mounted.
   */
  async hasLost(subvolume: string): Promise<boolean> {
    if (existsSync(subvolume)) return false;
    if (!(await this.#isAbsent()))
      return this.#isLoaded && (await findMount(this.#mountPoint)) !== undefined && !existsSync(subvolume);
    this.#missedUntil = this.#options.clock.now() + LOSS_REPORT_MS;
    this.#watching ??= this.#watch();
    return true;
  }

  /** Stops the maintenance. The pool stays mounted, because containers outlive the daemon. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#watching;
  }

  /**
   * Creates or grows the pool, so that it can take `sizeBytes` more. It deletes no snapshots, because that size comes from an untrusted source.
   *
   * @throws {RucheError} `volume-operation-refused` if there is not enough space.
   */
  requireSpace(sizeBytes: number): Promise<void> {
    return this.#lock.run(async () => {
      if (this.#file !== undefined && (await this.#isAbsent())) await this.#create(this.#file, sizeBytes);
      this.#watching ??= this.#watch();
      const mount = await this.#mount();
      const missingBytes = await this.#missingBytes(sizeBytes);
      if (missingBytes <= 0) return;
      if (await this.#file?.isGone(mount.device))
        throw refused('the file of the volume pool is gone; see "ruche status"');
      // The file never shrinks, so it does not grow for data that would not fit anyway.
      if (missingBytes > (await this.#hostSpareBytes(0))) throw lackOfSpace(missingBytes);
      await this.#grow(mount, sizeBytes, 0);
    });
  }

  /**
   * Creates or grows the pool, so that it can take a copy of another node's data without deleting its own snapshots.
   * Returns how many bytes it can take.
   *
   * @throws {RucheError} `volume-operation-refused` if there is not enough space.
   */
  async requireSpareSpace(sizeBytes: number): Promise<number> {
    await this.requireSpace(0);
    const spareBytes = await this.measureSpareSpace(sizeBytes);
    await this.requireSpace(sizeBytes);
    return spareBytes;
  }

  /**
   * Returns how many bytes the pool can take while it keeps its headroom, its history and the host's reserve.
   *
   * @throws {RucheError} `volume-operation-refused` if that is less than `sizeBytes`.
   */
  async measureSpareSpace(sizeBytes: number): Promise<number> {
    // Leave a margin, so that an incoming transfer is aborted before the pool deletes old snapshots to make room.
    const marginBytes = this.#headroomBytes(0) / 4;
    const spareBytes = (await this.#hostSpareBytes(HOST_RESERVE_SHARE)) - (await this.#missingBytes(marginBytes));
    if (spareBytes < sizeBytes) throw lackOfSpace(sizeBytes - spareBytes);
    return spareBytes;
  }

  /** Writes all data that is dirty at the time of the call. Concurrent callers share the work. */
  async flush(): Promise<void> {
    const start = () => {
      this.#nextFlush = undefined;
      this.#flushing = runTool('sync', ['--file-system', this.#mountPoint]);
      return this.#flushing;
    };
    // Wait for the next flush, because the one in progress may have begun before the caller's data was written.
    this.#nextFlush ??= this.#flushing.then(start, start);
    await this.#nextFlush;
  }

  /** Creates an empty subvolume, or a writable clone of the snapshot at a path. Returns its path. */
  async createSubvolume(snapshot?: string): Promise<string> {
    // A clone takes almost no space, and a restore must also work in a pool that is nearly full.
    if (snapshot === undefined) await this.requireSpace(0);
    const id = Buffer.from(this.#options.random.bytes(ID_BYTES)).toString('hex');
    const subvolume = join(this.#root, 'volumes', id);
    await mkdir(dirname(subvolume), { recursive: true, mode: 0o700 });
    const action = snapshot === undefined ? ['create'] : ['snapshot', snapshot];
    await runTool('btrfs', ['subvolume', ...action, subvolume]);
    return subvolume;
  }

  /** Deletes a result of `createSubvolume`. Its snapshots stay. */
  async deleteSubvolume(subvolume: string): Promise<void> {
    // Without the mount, the subvolume would seem to be gone already.
    const mayBeHidden = !existsSync(subvolume) && this.#file?.exists !== false;
    if (mayBeHidden && (await findMount(this.#mountPoint)) === undefined) await this.#lock.run(() => this.#mount());
    await deleteSubvolume(subvolume);
    this.snapshots.failures.delete(subvolume);
  }

  /** Frees space, thins the history and updates `problem`. It never rejects, and it starts no program unless there is work. */
  async maintain(): Promise<void> {
    this.#report(await this.#maintaining.run(() => this.#maintain()).catch(messageOf));
  }

  async #maintain(): Promise<string | undefined> {
    const { clock, configuration } = this.#options;
    const mount = await this.#lock.run(async () => {
      if (!(await this.#isAbsent())) return await this.#mount();
      this.#isLoaded = false;
      return undefined;
    });
    if (mount === undefined) {
      if (clock.now() >= this.#missedUntil) return undefined;
      return `${this.#file?.path} is missing; put it back, or restore or reset each of its volumes`;
    }
    if (await this.#file?.isGone(mount.device))
      return `${this.#file?.path} was deleted or replaced while in use, so a reboot loses its volumes; back them up or move them away now`;
    if (mount.options.includes('ro'))
      return `${this.#mountPoint} is read-only; check the kernel log and the disk, and then reboot the node`;
    const isAllocated = await this.#lock.run(() => this.#repairFile(mount));
    if (isAllocated) await this.#lock.run(() => this.#grow(mount, 0, HOST_RESERVE_SHARE));
    await this.snapshots.sweep();
    await this.inbox.sweep();
    try {
      await this.#cleaner?.applyRetention();
    } finally {
      // Free space before applying the retention. Moving a snapshot to the trash is a write, which fails in a full
      // pool.
      await this.#freeSpace();
    }
    if (isAllocated) await this.#lock.run(() => this.#grow(mount, 0, 0));
    if (isAllocated) await this.#lock.run(() => this.#growAhead(mount));

    if (((await this.#countErrors()) ?? 0) > 0)
      return `it is damaged or has had I/O errors; move its volumes away, and see "btrfs device stats ${this.#mountPoint}"`;
    if (!isAllocated) return 'its file is sparse, and the disk has no space for all of it; free up disk space';
    if ((await this.#missingBytes(0)) > (await this.#hostSpareBytes(0)))
      return 'it is nearly full, and no more snapshots can be deleted; delete data, see "ruche volume ls --trash", or enlarge the disk';
    const failure = [...this.snapshots.failures.values()].find(({ until }) => clock.now() < until);
    if (failure !== undefined) return failure.message;
    if (this.#file !== undefined && configuration.volumePool !== '')
      return `the setting volumePool is not in effect, because ${this.#file.path} exists; move its volumes away, delete it, and reboot the node`;
    return undefined;
  }

  /** Makes a test write. A pool that exists but cannot be mounted counts as failed, because its volumes are unusable. */
  async #hasWriteFailed(): Promise<boolean> {
    if (this.#isLoaded) return await hasTestWriteFailed(join(this.#root, 'test-write'));
    return this.#problem !== undefined && this.#file?.exists !== false;
  }

  async #countErrors(): Promise<number | undefined> {
    return this.#sysfsDirectory === undefined ? undefined : await countDeviceErrors(this.#sysfsDirectory);
  }

  async #watch(): Promise<void> {
    const { signal } = this.#closing;
    await Promise.all([this.monitor.run(signal), this.#maintainRegularly(signal)]);
  }

  async #maintainRegularly(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    let dueAt = clock.now();
    let isStuck = false;
    // If the pool cannot be measured, run the maintenance, which reports the reason.
    const needsSpace = async () => this.#isLoaded && (await this.#missingBytes(0).catch(() => 1)) > 0;
    for (;;) {
      await sleep(clock, SPACE_CHECK_MS, signal);
      if (signal.aborted) return;
      if (clock.now() < dueAt && (isStuck || !(await needsSpace()))) continue;
      await this.maintain();
      isStuck = this.#problem !== undefined && (await needsSpace());
      dueAt = clock.now() + MAINTENANCE_MS;
    }
  }

  #report(problem: string | undefined): void {
    if (problem === this.#problem || this.#closing.signal.aborted) return;
    this.#problem = problem;
    if (problem === undefined) this.#options.log.info({}, 'the volume pool has recovered');
    else this.#options.log.warn({ problem }, 'the volume pool has a problem');
  }

  async #create(file: LoopFile, dataBytes: number): Promise<void> {
    const sizeBytes = roundUp(dataBytes + 2 * this.#headroomBytes(0));
    if (sizeBytes > (await this.#hostSpareBytes(0))) throw lackOfSpace(sizeBytes);
    await file.create(sizeBytes);
    this.#isLoaded = false;
  }

  /**
   * Reports whether the node has no pool. A file that was deleted while it is mounted still has its data, and counts as
   * present.
   */
  async #isAbsent(): Promise<boolean> {
    return this.#file?.exists === false && (await findMount(this.#mountPoint)) === undefined;
  }

  async #mount(): Promise<MountEntry> {
    let mount = await findMount(this.#mountPoint);
    const file = this.#file;
    if (file !== undefined && (mount === undefined || !(this.#isLoaded || (await file.isGone(mount.device))))) {
      await file.mount(this.#options.log).catch((error: unknown) => {
        // The status shortens a long message, so the advice comes first.
        throw failed(
          `${file.path} cannot be mounted; try "btrfs check" on it, or move it away and restore its volumes: ${messageOf(error)}`,
        );
      });
      mount = await findMount(this.#mountPoint);
    }
    if (mount?.type !== 'btrfs' || !mount.options.includes('nodatacow'))
      throw failed(
        `${this.#mountPoint} must be a btrfs mount with the option nodatacow; mount it, or change the setting volumePool`,
      );
    this.#sysfsDirectory = await findSysfsDirectory(mount.device);
    if (!this.#isLoaded) await this.snapshots.load();
    this.#isLoaded = true;
    return mount;
  }

  /** Fills holes in the file, and completes a growth that was interrupted. Returns false if holes remain. */
  async #repairFile({ device }: MountEntry): Promise<boolean> {
    if (this.#file === undefined) return true;
    const { sizeBytes, holeBytes } = await this.#file.measure();
    if (holeBytes > (await this.#hostSpareBytes(0))) return false;
    const unusedBytes = sizeBytes - (await measureDisk(this.#mountPoint)).totalBytes;
    if (holeBytes > 0 || unusedBytes >= GROWTH_UNIT_BYTES) await this.#file.grow(device, sizeBytes);
    return true;
  }

  /** Grows the file if the pool has no space for `sizeBytes`, as far as the host allows. It adds extra, so that this is rare. */
  async #grow({ device }: MountEntry, sizeBytes: number, reserveShare: number): Promise<void> {
    const missingBytes = await this.#missingBytes(sizeBytes);
    if (missingBytes <= 0) return;
    const desiredBytes = roundUp(missingBytes + this.#headroomBytes(0));
    await this.#extend(device, Math.min(desiredBytes, await this.#hostSpareBytes(reserveShare)));
  }

  /** Grows the file before the pool needs it, if the host has much space. See `AMPLE_SHARE`. */
  async #growAhead({ device }: MountEntry): Promise<void> {
    const { freeBytes } = await measureDisk(this.#mountPoint);
    const spareBytes = await this.#hostSpareBytes(HOST_RESERVE_SHARE);
    const ampleBytes = Math.min((freeBytes + spareBytes) * AMPLE_SHARE, MAX_AMPLE_HEADROOMS * this.#headroomBytes(0));
    if (freeBytes < ampleBytes * AMPLE_REFILL_SHARE) await this.#extend(device, roundUp(ampleBytes - freeBytes));
  }

  async #extend(device: string, addedBytes: number): Promise<void> {
    if (this.#file === undefined || addedBytes === 0) return;
    const totalBytes = (await this.#file.measure()).sizeBytes + addedBytes;
    await this.#file.grow(device, totalBytes);
    this.#options.log.info({ totalBytes }, 'the volume pool has grown');
  }

  async #freeSpace(): Promise<void> {
    const mustFree = async () =>
      (await this.#missingBytes(0)) > (await this.#hostSpareBytes(HOST_RESERVE_SHARE)) &&
      this.#cleaner?.canFreeSpace('pool') === true;
    // Caches and stopped containers are deleted before snapshots.
    if (await mustFree()) await this.#reclaimSpaceOnHost();
    // Wait for the space of earlier deletions first, because that may be enough.
    if (await mustFree()) await waitForFreedSpace(this.#mountPoint, this.#closing.signal);
    while (await mustFree()) {
      await this.#cleaner?.freeSpace('pool');
      await waitForFreedSpace(this.#mountPoint, this.#closing.signal);
    }
  }

  /** Asks the node for the space that the file needs to grow, on top of the host's reserve. */
  async #reclaimSpaceOnHost(): Promise<void> {
    if (this.#file === undefined) return;
    const { configuration, reclaimSpace } = this.#options;
    const usage = await measureDisk(configuration.stateDirectory);
    const reservedBytes = usage.freeBytes - spareAboveReserve(usage, configuration, HOST_RESERVE_SHARE);
    await reclaimSpace?.(configuration.stateDirectory, reservedBytes + roundUp(await this.#missingBytes(0)));
  }

  /**
   * Returns how many bytes the pool lacks to take `sizeBytes` and keep its headroom. The result is negative if there is
   * more than enough space. btrfs reports no free space at all when it has none for metadata.
   */
  async #missingBytes(sizeBytes: number): Promise<number> {
    const pendingBytes = this.#sysfsDirectory === undefined ? 0 : await measurePendingBytes(this.#sysfsDirectory);
    const { totalBytes, freeBytes } = await measureDisk(this.#mountPoint);
    return sizeBytes + pendingBytes + this.#headroomBytes(totalBytes) - freeBytes;
  }

  #headroomBytes(totalBytes: number): number {
    return Math.max(this.#options.headroomBytes ?? HEADROOM_BYTES, totalBytes * HEADROOM_SHARE);
  }

  /** Returns how much the file can grow without causing disk pressure, and without leaving less than a share of the disk free. */
  async #hostSpareBytes(reserveShare: number): Promise<number> {
    if (this.#file === undefined) return 0;
    const { configuration } = this.#options;
    const usage = await measureDisk(configuration.stateDirectory);
    const bytes = spareAboveReserve(usage, configuration, reserveShare);
    return Math.max(0, Math.floor(bytes / GROWTH_UNIT_BYTES) * GROWTH_UNIT_BYTES);
  }
}

function spareAboveReserve(usage: DiskUsage, thresholds: DiskThresholds, reserveShare: number): number {
  return Math.min(spareBytes(usage, thresholds), usage.freeBytes - usage.totalBytes * reserveShare);
}

const roundUp = (bytes: number) => Math.ceil(bytes / GROWTH_UNIT_BYTES) * GROWTH_UNIT_BYTES;

const lackOfSpace = (bytes: number) =>
  refused(
    `the volume pool needs ${formatBytes(bytes)} more, which its disk cannot spare; free up space, or enlarge the disk`,
  );
