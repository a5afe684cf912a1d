import { statfs } from 'node:fs/promises';
/** The capacity of a file system, as statfs(2) reports it to an unprivileged process. */
export interface DiskUsage {
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** 0 on a file system without a fixed number of inodes, such as Btrfs. */
  readonly totalInodes: number;
  readonly freeInodes: number;
}

export interface DiskThresholds {
  readonly diskPressurePercent: number;
  readonly diskPressureBytes: number;
}

/** A file system with this many free inodes is never short of them. A large image has about 50,000 files. */
const ENOUGH_INODES = 50_000;

/** Pressure ends only at this multiple of the threshold, so that a node near the threshold does not flap. */
const RECOVERY_FACTOR = 1.5;

/**
 * Returns what a file system is short of, if anything. The free amount must be below both the percentage and the
 * absolute limit, so that neither a large disk with many free gigabytes nor a small, mostly empty disk qualifies.
 */
export function findShortage(
  usage: DiskUsage,
  { diskPressurePercent, diskPressureBytes }: DiskThresholds,
  isUnderPressure: boolean,
): 'space' | 'inodes' | undefined {
  if (diskPressureBytes === 0) return undefined;
  const isLow = (free: number, total: number, limit: number) =>
    free < Math.min((total * diskPressurePercent) / 100, limit) * (isUnderPressure ? RECOVERY_FACTOR : 1);
  if (isLow(usage.freeBytes, usage.totalBytes, diskPressureBytes)) return 'space';
  return isLow(usage.freeInodes, usage.totalInodes, ENOUGH_INODES) ? 'inodes' : undefined;
}

/** Returns how much can be written while a file system stays clear of disk pressure. It is negative if nothing can. */
export function spareBytes(
  usage: Pick<DiskUsage, 'totalBytes' | 'freeBytes'>,
  { diskPressurePercent, diskPressureBytes }: DiskThresholds,
): number {
  const thresholdBytes = Math.min((usage.totalBytes * diskPressurePercent) / 100, diskPressureBytes);
  return usage.freeBytes - thresholdBytes * RECOVERY_FACTOR;
}

export async function measureDisk(path: string): Promise<DiskUsage> {
  const { bsize, blocks, bavail, files, ffree } = await statfs(path);
  return { totalBytes: blocks * bsize, freeBytes: bavail * bsize, totalInodes: files, freeInodes: ffree };
}

/**
 * Asks the node to delete what it can do without, such as caches, until the file system of `directory` has `freeBytes` free.
 * The node may free less, so the caller measures again. It never deletes data or logs for this, and it never rejects.
 */
export type ReclaimSpace = (directory: string, freeBytes: number) => Promise<void>;

/** Logs and records change the free space all the time, so a smaller gain does not show that anything was deleted. */
const MIN_GAIN_BYTES = 1024 ** 2;
/** Nobody knows how much an operation lacked when it ran out of space. It asks for this share more than it had. */
const RETRY_GROWTH = 0.25;

/**
 * Makes room for another attempt of an operation that has run out of space, and returns whether that attempt would have more.
 *
 * @param hadBytes The free space with which the failed attempt started.
 */
export async function reclaimSpaceForRetry(
  reclaimSpace: ReclaimSpace,
  directory: string,
  hadBytes: number,
): Promise<boolean> {
  await reclaimSpace(directory, hadBytes * (1 + RETRY_GROWTH) + MIN_GAIN_BYTES);
  return (await measureDisk(directory)).freeBytes >= hadBytes + MIN_GAIN_BYTES;
}

/** The system's error codes for a full disk, and those that the image store and the engine turn them into. */
const DISK_FULL_CODES: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'image-disk-full', 'container-disk-full'];

/** Reports whether an error or one of its causes is a write that failed for lack of space. */
export function isDiskFull(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return ('code' in error && DISK_FULL_CODES.includes(error.code)) || isDiskFull(error.cause);
}
