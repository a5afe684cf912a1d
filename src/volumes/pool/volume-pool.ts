import { existsSync } from 'node:fs';
import { access, constants, mkdir, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf, type Random, Semaphore, sleep } from '../../base/index.ts';
import { quoteCommand } from '../../model/index.ts';
import { measureDisk, undefinedIfNotFound } from '../../os/index.ts';
import { failed, refused } from '../errors.ts';
import { counted, watchWhile } from '../streams.ts';
import {
  countDeviceErrors,
  deleteSubvolume,
  findMount,
  findSysfsDirectory,
  isBtrfsAvailable,
  type MountEntry,
  runTool,
  waitForFreedSpace,
} from './btrfs.ts';
import { type CapacityOptions, HOST_RESERVE_SHARE, lackOfSpace, PoolCapacity } from './capacity.ts';
import { FileFlagScanner } from './file-flags.ts';
import { PoolHealthMonitor } from './health.ts';
import { LoopFile } from './loop-file.ts';
import type { LocalSnapshot } from './retention.ts';
import { SnapshotStore } from './snapshot-store.ts';
import { Inbox } from './streams.ts';
import { hasTestWriteFailed } from './test-write.ts';
import { type PoolUsage, UsageSampler } from './usage.ts';

/**
 * How often the pool's free space is checked. A task can write a few hundred MiB into the page cache in this time. The
 * check is cheap, because it starts no program.
 */
const SPACE_CHECK_MS = 200;
/** How often the space is checked while an untrusted stream arrives. */
const STREAM_CHECK_MS = 100;
const MAINTENANCE_MS = 15_000;
const FLAG_SCAN_MS = 60_000;
/**
 * How long a missing pool is reported after a volume has needed it. This is longer than the interval at which the
 * leader checks the volumes.
 */
const LOSS_REPORT_MS = 2 * 60_000;
const ID_BYTES = 12;
/** The usage of a nearly full pool is measured in steps of about this share of its headroom, which is 4 MiB by default. */
const SAMPLE_SHARE = 1 / 256;

export interface VolumePoolOptions extends CapacityOptions {
  readonly configuration: CapacityOptions['configuration'] & { readonly volumePool: string };
  readonly random: Random;
}

/**
 * Deletes the snapshots that have expired, and frees space when the pool is nearly full. `NodeCopies` implements it.
 */
export interface PoolCleaner {
  applyRetention(): Promise<void>;
  readonly hasDeletableCopiesInPool: boolean;
  freePoolSpace(usage: PoolUsage, missingBytes: number): Promise<boolean>;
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
  readonly #capacity: PoolCapacity;
  readonly #flags: FileFlagScanner;
  readonly #sampler = new UsageSampler();
  /** Guards the creation, the mount and the size. */
  readonly #lock = new Semaphore(1);
  /**
   * Serializes maintenance. It cannot use `#lock`, because the cleaner can wait for the engine, which can wait for
   * `#lock`.
   */
  readonly #maintaining = new Semaphore(1);
  /**
   * Keeps `releaseSpace` from moving data while the usage is measured. Shared data would otherwise have one address in a
   * snapshot and another in its volume, and would seem to be the snapshot's alone.
   */
  readonly #measuring = new Semaphore(1);
  readonly #closing = new AbortController();
  #watching: Promise<void> | undefined;
  /** The monotonic time of the next maintenance, unless the pool runs short of space before that. */
  #maintenanceDueAt = 0;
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
    this.#flags = new FileFlagScanner(this.snapshots);
    this.#capacity = new PoolCapacity(options, {
      file: this.#file,
      mountPoint: this.#mountPoint,
      sysfsDirectory: () => this.#sysfsDirectory,
      isEmpty: async () => (await this.#listSubvolumes()).size === 0,
    });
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

  /** Names an unreadable record or a file that a standby does not get as it is, and the remedy. Unlike with a `problem`, the pool works. */
  get warning(): string | undefined {
    return this.snapshots.warning ?? this.#flags.warning;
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
      throw failed(`the volume pool is not mounted; see ${quoteCommand({ Kind: 'show-status' })}`);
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
   * @throws {RucheError} `volume-operation-out-of-space` if there is not enough space.
   */
  requireSpace(sizeBytes: number): Promise<void> {
    return this.#lock.run(async () => {
      if (this.#file !== undefined && (await this.#isAbsent())) {
        await this.#capacity.create(this.#file, sizeBytes);
        this.#isLoaded = false;
      }
      this.#watching ??= this.#watch();
      const { device } = await this.#mount();
      const missingBytes = await this.#capacity.missingBytes(sizeBytes);
      if (missingBytes > 0) {
        if (await this.#file?.isGone(device))
          throw refused(`the file of the volume pool is gone; see ${quoteCommand({ Kind: 'show-status' })}`);
        // The file does not grow for data that would not fit anyway.
        if (missingBytes > (await this.#capacity.hostSpareBytes(0))) throw lackOfSpace(missingBytes);
        await this.#capacity.grow(device, sizeBytes, 0);
      }
      if (sizeBytes > 0) await this.#capacity.reserve(sizeBytes);
    });
  }

  /**
   * Creates or grows the pool, so that it can take an untrusted stream of about `sizeBytes` without deleting its own
   * snapshots. The result's input fails, or its signal aborts, when the stream takes more than the pool can spare.
   *
   * @throws {RucheError} `volume-operation-out-of-space` if there is not enough space.
   */
  async admitStream(sizeBytes: number, input: AsyncIterable<Uint8Array>, signal: AbortSignal) {
    await this.requireSpace(0);
    const limitBytes = await this.measureSpareSpace(sizeBytes);
    await this.requireSpace(sizeBytes);
    let receivedBytes = 0;
    const bounded = counted(input, (bytes) => {
      receivedBytes += bytes;
      if (receivedBytes > limitBytes)
        throw refused('the stream is larger than the space that the volume pool can spare');
    });
    // A few bytes of a stream can allocate much space, and the node's own tasks write to the pool too.
    const watch = watchWhile(this.#options.clock, STREAM_CHECK_MS, () => this.measureSpareSpace(0), signal);
    return { ...watch, input: bounded };
  }

  /**
   * Returns how many bytes the pool can take while it keeps its headroom, its history and the host's reserve.
   *
   * @throws {RucheError} `volume-operation-out-of-space` if that is less than `sizeBytes`.
   */
  async measureSpareSpace(sizeBytes: number): Promise<number> {
    // Leave a margin, so that an incoming transfer is aborted before the pool deletes old snapshots to make room.
    const marginBytes = this.#capacity.headroomBytes(0) / 4;
    const missingBytes = await this.#capacity.missingBytes(marginBytes);
    const spareBytes = (await this.#capacity.hostSpareBytes(HOST_RESERVE_SHARE)) - missingBytes;
    if (spareBytes < sizeBytes) throw lackOfSpace(sizeBytes - spareBytes);
    return spareBytes;
  }

  /**
   * Gives the pool's unused space back to the disk, for as long as `needsSpace` resolves to true. It deletes nothing, and
   * it does not wait for the maintenance, which may be the one that has asked the node for space.
   */
  async releaseSpace(needsSpace: () => Promise<boolean>): Promise<void> {
    const shrink = async () => {
      const mount = await findMount(this.#mountPoint);
      if (mount === undefined || (await this.#file?.isGone(mount.device))) return false;
      // Data must not be moved into a hole of the file, for which the disk may have no space.
      return (await this.#capacity.repair(mount.device)) && (await this.#capacity.release(mount.device));
    };
    while (this.#isLoaded && (await needsSpace())) {
      const hasShrunk = await this.#measuring.run(() => this.#lock.run(shrink));
      if (!hasShrunk) return;
    }
  }

  /**
   * Writes all data that is dirty at the time of the call. Concurrent callers share the work.
   *
   * @throws {RucheError} `volume-operation-failed` if the pool is read-only. After a failed commit, btrfs turns read-only,
   *   and `sync` then succeeds without writing anything. A volume with uncommitted writes would look unchanged, and a
   *   sync would confirm a standby's copy that lacks them.
   */
  async flush(): Promise<void> {
    const start = () => {
      this.#nextFlush = undefined;
      this.#flushing = runTool('sync', ['--file-system', this.#mountPoint]);
      return this.#flushing;
    };
    // Wait for the next flush, because the one in progress may have begun before the caller's data was written.
    this.#nextFlush ??= this.#flushing.then(start, start);
    await this.#nextFlush;
    await access(this.#mountPoint, constants.W_OK).catch((error: unknown) => {
      throw failed(`the volume pool cannot be written to: ${messageOf(error)}`);
    });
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
    // An empty pool has kept no ample space.
    this.#maintenanceDueAt = 0;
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
    const isAllocated = await this.#lock.run(() => this.#capacity.repair(mount.device));
    if (isAllocated) await this.#lock.run(() => this.#capacity.grow(mount.device, 0, HOST_RESERVE_SHARE));
    await this.snapshots.sweep();
    await this.inbox.sweep();
    try {
      await this.#cleaner?.applyRetention();
    } finally {
      // Free space before applying the retention. Moving a snapshot to the trash is a write, which fails in a full
      // pool.
      await this.#freeSpace();
    }
    if (isAllocated) await this.#lock.run(() => this.#capacity.grow(mount.device, 0, 0));
    const hasShrunk = isAllocated && (await this.#lock.run(() => this.#capacity.adjust(mount.device)));
    if (hasShrunk) this.#maintenanceDueAt = 0;

    if (((await this.#countErrors()) ?? 0) > 0)
      return `it is damaged or has had I/O errors; move its volumes away, and see "btrfs device stats ${this.#mountPoint}"`;
    if (!isAllocated) return 'its file is sparse, and the disk has no space for all of it; free up disk space';
    if ((await this.#measureShortage(0)) > 0)
      return `it is nearly full, and deleting snapshots would not help; delete data, see ${quoteCommand({ Kind: 'list-trash' })}, or enlarge the disk`;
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
    await Promise.all([this.monitor.run(signal), this.#maintainRegularly(signal), this.#scanRegularly(signal)]);
  }

  /** This is not part of the maintenance, because the first scan of a large volume must not keep the pool from growing. */
  async #scanRegularly(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    for (;;) {
      await sleep(clock, FLAG_SCAN_MS, signal);
      if (signal.aborted) return;
      await this.#flags.update(signal).catch((error: unknown) => {
        if (!signal.aborted) log.warn({ error: messageOf(error) }, 'failed to examine the flags of files');
      });
    }
  }

  async #maintainRegularly(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    let isStuck = false;
    // If the pool cannot be measured, run the maintenance, which reports the reason.
    const needsSpace = async () => this.#isLoaded && (await this.#capacity.missingBytes(0).catch(() => 1)) > 0;
    for (;;) {
      await sleep(clock, SPACE_CHECK_MS, signal);
      if (signal.aborted) return;
      if (clock.now() < this.#maintenanceDueAt && (isStuck || !(await needsSpace()))) continue;
      this.#maintenanceDueAt = Number.POSITIVE_INFINITY;
      await this.maintain();
      isStuck = this.#problem !== undefined && (await needsSpace());
      // The maintenance may have asked to run again at once.
      this.#maintenanceDueAt = Math.min(this.#maintenanceDueAt, clock.now() + MAINTENANCE_MS);
    }
  }

  #report(problem: string | undefined): void {
    if (problem === this.#problem || this.#closing.signal.aborted) return;
    this.#problem = problem;
    if (problem === undefined) this.#options.log.info({}, 'the volume pool has recovered');
    else this.#options.log.warn({ problem }, 'the volume pool has a problem');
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
      await file.mount(this.#options.log);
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

  async #freeSpace(): Promise<void> {
    const { signal } = this.#closing;
    const cleaner = this.#cleaner;
    if (!cleaner?.hasDeletableCopiesInPool) return;
    const isShort = async () => (await this.#measureShortage(HOST_RESERVE_SHARE)) > 0;
    // Caches and stopped containers are deleted before snapshots.
    if (await isShort()) await this.#capacity.reclaimSpaceOnHost();
    // Wait for the space of earlier deletions first, because that may be enough.
    if (await isShort()) await waitForFreedSpace(this.#mountPoint, signal);
    while (await isShort()) {
      const usage = await this.#measureUsage();
      if (!(await cleaner.freePoolSpace(usage, await this.#measureShortage(HOST_RESERVE_SHARE)))) return;
      await waitForFreedSpace(this.#mountPoint, signal);
    }
  }

  /** Returns how much of its headroom the pool would still lack if it grew until a share of the host's disk was left. */
  async #measureShortage(reserveShare: number): Promise<number> {
    return (await this.#capacity.missingBytes(0)) - (await this.#capacity.hostSpareBytes(reserveShare));
  }

  async #measureUsage(): Promise<PoolUsage> {
    const headroomBytes = this.#capacity.headroomBytes((await measureDisk(this.#mountPoint)).totalBytes);
    // With a power of two, the interval rarely changes when the pool grows, so the sampler can reuse its readings.
    const sampleBytes = 2 ** Math.floor(Math.log2(headroomBytes * SAMPLE_SHARE));
    return await this.#measuring.run(async () => {
      await this.flush();
      return await this.#sampler.measure(await this.#listSubvolumes(), sampleBytes, this.#closing.signal);
    });
  }

  /** Returns the paths of all snapshots by their IDs, and those of all volumes by themselves. */
  async #listSubvolumes(): Promise<Map<string, string>> {
    const directory = join(this.#root, 'volumes');
    const volumes = ((await readdir(directory).catch(undefinedIfNotFound)) ?? []).map((id) => join(directory, id));
    return new Map([
      ...this.snapshots.list().map((snapshot) => [snapshot.id, this.snapshots.pathOf(snapshot)] as const),
      ...volumes.map((path) => [path, path] as const),
    ]);
  }
}
