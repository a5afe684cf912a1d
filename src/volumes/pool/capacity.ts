/** Measures the free space of a volume pool, and grows and shrinks its file. See docs/design/snapshots.md#space. */
import { type Clock, formatBytes, type Log, messageOf } from '../../base/index.ts';
import { type DiskThresholds, measureDisk, type ReclaimSpace, spareBytes } from '../../os/index.ts';
import { outOfSpace } from '../errors.ts';
import { measurePendingBytes } from './btrfs.ts';
import type { LoopFile } from './loop-file.ts';

const MIB = 1024 ** 2;
const MINUTE_MS = 60_000;
/** The free space that a pool keeps. It must last until the next check has grown the pool. */
const HEADROOM_BYTES = 1024 * MIB;
/** The share of its size that a large pool keeps free instead, because btrfs allocates larger chunks in it. */
const HEADROOM_SHARE = 0.05;
/** A pool has this many headrooms free when it is new or has just grown, and it never shrinks further. */
const MIN_HEADROOMS = 2;
/**
 * On a disk with room, the pool keeps more than its headroom free: this share of the space that it could still take, up
 * to a multiple of the headroom. An application sees only the pool's free space in `df`, and a larger `fallocate` fails
 * before the pool can react. The limit exists because the rest of the node sees that space as used.
 */
const AMPLE_SHARE = 0.25;
const MAX_AMPLE_HEADROOMS = 8;
/** The pool is resized when its free space differs from the ample amount by this share, so that this is rare. */
const AMPLE_TOLERANCE = 0.25;
/** The file is resized in multiples of this, since btrfs cannot use small additions. */
const SIZE_UNIT_BYTES = 64 * MIB;
/**
 * The share of the host's disk that the pool leaves free. Old snapshots are deleted before the pool's file grows into
 * it.
 */
export const HOST_RESERVE_SHARE = 0.1;
/** On a disk with room, the pool shrinks only if it has had too much space for this long. Shrinking can move data. */
const SHRINK_DELAY_MS = 10 * MINUTE_MS;
/** The size of a btrfs chunk. A step therefore moves little data, and the pool can grow again soon if it must. */
const SHRINK_STEP_BYTES = 1024 * MIB;
/** How long the pool does not try to shrink after a failure. */
const SHRINK_BACKOFF_MS = 30 * MINUTE_MS;
/** How long the pool stays large enough for announced data. It grows as usual for data that takes longer to arrive. */
const RESERVATION_MS = 60 * MINUTE_MS;
/** How long the pool keeps no ample space after the node has asked for that. */
const RELEASE_MS = 15 * MINUTE_MS;

export interface CapacityOptions {
  readonly configuration: DiskThresholds & {
    readonly stateDirectory: string;
    /** Replaces the ample free space, unless it is 0. */
    readonly volumePoolFreeBytes?: number;
  };
  readonly clock: Clock;
  readonly log: Pick<Log, 'info' | 'warn'>;
  /** Frees space on the disk that has the pool's file. */
  readonly reclaimSpace?: ReclaimSpace;
  /** Overrides `HEADROOM_BYTES`, for tests. */
  readonly headroomBytes?: number;
}

export interface PoolStorage {
  /** It is undefined if the operator provides the file system, which is never resized. */
  readonly file: LoopFile | undefined;
  readonly mountPoint: string;
  readonly sysfsDirectory: () => string | undefined;
  /** Reports whether the pool has neither volumes nor snapshots. */
  readonly isEmpty: () => Promise<boolean>;
}

/** The size of a pool. The caller serializes the methods that change it. `device` is the loop device of its file. */
export class PoolCapacity {
  readonly #options: CapacityOptions;
  readonly #storage: PoolStorage;
  /** The size of the pool that announced data needs. All times here are monotonic. */
  #reservation = { totalBytes: 0, until: 0 };
  #releasedUntil = 0;
  #surplusSince: number | undefined;
  #backoffUntil = 0;

  constructor(options: CapacityOptions, storage: PoolStorage) {
    this.#options = options;
    this.#storage = storage;
  }

  headroomBytes(totalBytes: number): number {
    return Math.max(this.#options.headroomBytes ?? HEADROOM_BYTES, totalBytes * HEADROOM_SHARE);
  }

  /**
   * Returns how many bytes the pool lacks to take `sizeBytes` and keep its headroom. The result is negative if there is
   * more than enough space. btrfs reports no free space at all when it has none for metadata.
   */
  async missingBytes(sizeBytes: number): Promise<number> {
    const { totalBytes, freeBytes } = await this.#measure();
    return sizeBytes + this.headroomBytes(totalBytes) - freeBytes;
  }

  /** Returns how much the file can grow without causing disk pressure, and without leaving less than a share of the disk free. */
  async hostSpareBytes(reserveShare: number): Promise<number> {
    if (this.#storage.file === undefined) return 0;
    return Math.max(0, roundDown((await this.#measureHost(reserveShare)).spareBytes));
  }

  /** @throws {RucheError} `volume-operation-out-of-space` if the host has no space for a pool with `dataBytes`. */
  async create(file: LoopFile, dataBytes: number): Promise<void> {
    const sizeBytes = roundUp(dataBytes + MIN_HEADROOMS * this.headroomBytes(0));
    if (sizeBytes > (await this.hostSpareBytes(0))) throw lackOfSpace(sizeBytes);
    await file.create(sizeBytes);
  }

  /** Fills holes in the file, and undoes or completes a resize that was interrupted. Returns false if holes remain. */
  async repair(device: string): Promise<boolean> {
    const { file, mountPoint } = this.#storage;
    if (file === undefined) return true;
    const { sizeBytes, holeBytes } = await file.measure();
    if (holeBytes > (await this.hostSpareBytes(0))) return false;
    const unusedBytes = sizeBytes - (await measureDisk(mountPoint)).totalBytes;
    if (holeBytes > 0 || unusedBytes >= SIZE_UNIT_BYTES) await file.grow(device, sizeBytes);
    return true;
  }

  /** Grows the file if the pool has no space for `sizeBytes`, as far as the host allows. It adds extra, so that this is rare. */
  async grow(device: string, sizeBytes: number, reserveShare: number): Promise<void> {
    const missingBytes = await this.missingBytes(sizeBytes);
    if (missingBytes <= 0) return;
    const desiredBytes = roundUp(missingBytes + this.headroomBytes(0));
    await this.#extend(device, Math.min(desiredBytes, await this.hostSpareBytes(reserveShare)));
  }

  /** Keeps the pool from giving back the space for `sizeBytes` that are about to be written. */
  async reserve(sizeBytes: number): Promise<void> {
    const { totalBytes } = await this.#measure();
    const neededBytes = Math.max(totalBytes + (await this.missingBytes(sizeBytes)), this.#reservedBytes);
    this.#reservation = { totalBytes: neededBytes, until: this.#options.clock.now() + RESERVATION_MS };
  }

  /** Like `adjust`, but the pool gives up its ample space, and does not take it again for a while. */
  release(device: string): Promise<boolean> {
    this.#releasedUntil = this.#options.clock.now() + RELEASE_MS;
    return this.adjust(device);
  }

  /**
   * Grows the file before the pool needs it, or shrinks it by one step. See `AMPLE_SHARE`.
   *
   * @returns Whether the file has shrunk. The caller should then repeat the call soon.
   */
  async adjust(device: string): Promise<boolean> {
    if (this.#storage.file === undefined) return false;
    const now = this.#options.clock.now();
    const { totalBytes, freeBytes } = await this.#measure();
    const { spareBytes } = await this.#measureHost(HOST_RESERVE_SHARE);
    const isReleased = now < this.#releasedUntil;
    const needsAmpleSpace = !isReleased && !(await this.#storage.isEmpty());
    const ampleBytes = needsAmpleSpace ? this.#ampleBytes(freeBytes + spareBytes) : 0;
    if (freeBytes < ampleBytes * (1 - AMPLE_TOLERANCE)) await this.#extend(device, roundDown(ampleBytes - freeBytes));

    const keptBytes = Math.max(ampleBytes, MIN_HEADROOMS * this.headroomBytes(totalBytes));
    const surplusBytes = roundDown(Math.min(freeBytes - keptBytes, totalBytes - this.#reservedBytes));
    const isHostShort = isReleased || spareBytes < 0;
    if (surplusBytes <= (isHostShort ? 0 : keptBytes * AMPLE_TOLERANCE)) {
      this.#surplusSince = undefined;
      return false;
    }
    this.#surplusSince ??= now;
    const isDue = isHostShort || now >= this.#surplusSince + SHRINK_DELAY_MS;
    if (!isDue || now < this.#backoffUntil) return false;
    return await this.#shrink(this.#storage.file, device, totalBytes - Math.min(surplusBytes, SHRINK_STEP_BYTES));
  }

  /** Asks the node for the space that the file needs to grow, on top of the host's reserve. */
  async reclaimSpaceOnHost(): Promise<void> {
    if (this.#storage.file === undefined) return;
    const { configuration, reclaimSpace } = this.#options;
    const { freeBytes, spareBytes } = await this.#measureHost(HOST_RESERVE_SHARE);
    await reclaimSpace?.(configuration.stateDirectory, freeBytes - spareBytes + roundUp(await this.missingBytes(0)));
  }

  get #reservedBytes(): number {
    return this.#options.clock.now() < this.#reservation.until ? this.#reservation.totalBytes : 0;
  }

  /** @param availableBytes The free space that the pool would have if it took all that the host can spare. */
  #ampleBytes(availableBytes: number): number {
    const { volumePoolFreeBytes = 0 } = this.#options.configuration;
    if (volumePoolFreeBytes > 0) return Math.min(availableBytes, volumePoolFreeBytes);
    return Math.min(availableBytes * AMPLE_SHARE, MAX_AMPLE_HEADROOMS * this.headroomBytes(0));
  }

  async #extend(device: string, addedBytes: number): Promise<void> {
    const { file } = this.#storage;
    if (file === undefined || addedBytes === 0) return;
    const totalBytes = (await file.measure()).sizeBytes + addedBytes;
    await file.grow(device, totalBytes);
    this.#options.log.info({ totalBytes }, 'the volume pool has grown');
  }

  /** A failure is not a problem of the pool, which works as before. btrfs may just have no place for the data to move. */
  async #shrink(file: LoopFile, device: string, totalBytes: number): Promise<boolean> {
    const { clock, log } = this.#options;
    try {
      await file.shrink(device, totalBytes);
      log.info({ totalBytes }, 'the volume pool has shrunk');
      return true;
    } catch (error) {
      this.#backoffUntil = clock.now() + SHRINK_BACKOFF_MS;
      log.warn({ totalBytes, error: messageOf(error) }, 'failed to shrink the volume pool');
      return false;
    }
  }

  /** Data in the page cache counts as used. The order of the two readings ensures that none of it is missed. */
  async #measure(): Promise<{ readonly totalBytes: number; readonly freeBytes: number }> {
    const sysfsDirectory = this.#storage.sysfsDirectory();
    const pendingBytes = sysfsDirectory === undefined ? 0 : measurePendingBytes(sysfsDirectory);
    const { totalBytes, freeBytes } = await measureDisk(this.#storage.mountPoint);
    return { totalBytes, freeBytes: freeBytes - pendingBytes };
  }

  /** `spareBytes` is negative if the host has less than its reserve, or is close to disk pressure. */
  async #measureHost(reserveShare: number): Promise<{ readonly freeBytes: number; readonly spareBytes: number }> {
    const { configuration } = this.#options;
    const usage = await measureDisk(configuration.stateDirectory);
    const aboveReserveBytes = usage.freeBytes - usage.totalBytes * reserveShare;
    return { freeBytes: usage.freeBytes, spareBytes: Math.min(spareBytes(usage, configuration), aboveReserveBytes) };
  }
}

const roundUp = (bytes: number) => Math.ceil(bytes / SIZE_UNIT_BYTES) * SIZE_UNIT_BYTES;
const roundDown = (bytes: number) => Math.floor(bytes / SIZE_UNIT_BYTES) * SIZE_UNIT_BYTES;

export const lackOfSpace = (bytes: number) =>
  outOfSpace(
    `the volume pool needs ${formatBytes(bytes)} more, which its disk cannot spare; free up space, or enlarge the disk`,
  );
