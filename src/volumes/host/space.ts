/**
 * Keeps a copy from putting its node under disk pressure. The file system may also hold the node's state, and a full one stops
 * its tasks and its manager. The announced size is not enough for that, because it comes from another node or from an archive.
 */
import { type Clock, formatBytes } from '../../base/index.ts';
import { type DiskThresholds, findShortage, measureDisk } from '../../os/index.ts';
import { outOfSpace } from '../errors.ts';
import { isPooled } from '../pool/pooled-data.ts';
import type { VolumePool } from '../pool/volume-pool.ts';
import { watchWhile } from '../streams.ts';

/**
 * How often the free space is checked during a copy. A fast disk writes about 100 MB in this time, which is a small
 * part of the default threshold for disk pressure.
 */
export const SPACE_CHECK_MS = 100;

export interface SpaceLimits {
  readonly clock: Clock;
  readonly thresholds: DiskThresholds;
  readonly pool?: VolumePool;
}

/** @throws {RucheError} `volume-operation-out-of-space` if the file system of a directory cannot spare `sizeBytes` more. */
export async function requireSpace({ thresholds, pool }: SpaceLimits, directory: string, sizeBytes = 0): Promise<void> {
  if (pool !== undefined && (await isPooled(directory))) return await pool.requireSpace(Math.max(0, sizeBytes));
  const usage = await measureDisk(directory);
  const freeBytes = usage.freeBytes - Math.max(0, sizeBytes);
  const shortage = freeBytes < 0 ? 'space' : findShortage({ ...usage, freeBytes }, thresholds, false);
  if (shortage === undefined) return;
  if (shortage === 'space' && sizeBytes > 0)
    throw outOfSpace(
      `the data needs ${formatBytes(sizeBytes)}, but only ${formatBytes(usage.freeBytes)} are free, and the node must stay out of disk pressure`,
    );
  throw outOfSpace(`the disk is almost out of ${shortage}, so the copy was stopped`);
}

/** Returns a signal that also aborts once `requireSpace` fails. The checks end with the signal, or when the result is disposed of. */
export function watchSpace(
  limits: SpaceLimits,
  directory: string,
  signal: AbortSignal,
): Disposable & { readonly signal: AbortSignal } {
  return watchWhile(limits.clock, SPACE_CHECK_MS, () => requireSpace(limits, directory), signal);
}
