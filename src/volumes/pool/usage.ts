/**
 * Finds out which volumes and snapshots use the space of a pool.
 *
 * Snapshots share most of their data, so their sizes say nothing about what a deletion would free. The quota groups of
 * btrfs could tell that, but they slow down every commit. The pool therefore takes samples, and only when it is nearly
 * full: it picks addresses at a fixed interval, and reads from the metadata of each subvolume which of them it uses.
 */
import { readGenerations, sampleExtents, undefinedIfNotFound } from '../../os/index.ts';

/** The file data in a pool. Metadata, which includes the contents of files of up to 2 KiB, is not counted. */
export interface PoolUsage {
  /** The amount of data for which each sample stands. */
  readonly sampleBytes: number;
  /** The users of each sample. Its space is freed when all of them are deleted. */
  readonly samples: ReadonlyArray<readonly UserId[]>;
}

/** The ID of a snapshot, or the path of a writable subvolume. */
export type UserId = string;

interface Reading {
  readonly generation: bigint;
  readonly sampleBytes: number;
  readonly addresses: ReadonlySet<number>;
}

/** Measures the usage of a pool. It reads only the subvolumes that have changed since the previous measurement. */
export class UsageSampler {
  #readings = new Map<UserId, Reading>();

  /**
   * The caller must flush the pool first.
   *
   * @param paths The path of each subvolume in the pool. Those that have been deleted meanwhile are skipped.
   */
  async measure(paths: ReadonlyMap<UserId, string>, sampleBytes: number, signal: AbortSignal): Promise<PoolUsage> {
    const readings = new Map<UserId, Reading>();
    const usersByAddress = new Map<number, UserId[]>();
    for (const [id, path] of paths) {
      const reading = await this.#read(id, path, sampleBytes, signal).catch(undefinedIfNotFound);
      if (reading === undefined) continue;
      readings.set(id, reading);
      for (const address of reading.addresses) usersByAddress.getOrInsertComputed(address, () => []).push(id);
    }
    this.#readings = readings;
    return { sampleBytes, samples: [...usersByAddress.values()] };
  }

  async #read(id: UserId, path: string, sampleBytes: number, signal: AbortSignal): Promise<Reading> {
    // Even a snapshot can change, because btrfs gives data new addresses when it shrinks or balances a file system.
    const { latest: generation } = await readGenerations(path);
    const previous = this.#readings.get(id);
    if (previous?.generation === generation && previous.sampleBytes === sampleBytes) return previous;
    const addresses = new Set<number>();
    for await (const address of sampleExtents(path, sampleBytes, signal)) addresses.add(address);
    return { generation, sampleBytes, addresses };
  }
}
