/** Finds the files whose `chattr` flags a standby lacks, because `btrfs send` omits them. See docs/design/standby.md. */
import { join, relative } from 'node:path';
import { isStandbyHolder } from '../../model/index.ts';
import { findInodeFlags, readGenerations } from '../../os/index.ts';
import { quoteFileName, runTool } from './btrfs.ts';
import type { LocalSnapshot } from './retention.ts';
import type { SnapshotStore } from './snapshot-store.ts';

/**
 * The flags that change what a program can rely on, by their letters in `chattr`: synchronous writes, immutable, append
 * only and synchronous directory updates. The others only tune the file system. The values are from linux/btrfs_tree.h.
 */
const FLAGS = { S: 1 << 5, i: 1 << 6, a: 1 << 7, D: 1 << 10 } as const;
const FLAG_MASK = FLAGS.S | FLAGS.i | FLAGS.a | FLAGS.D;

interface Scan {
  readonly snapshotId: string;
  /**
   * The btrfs transaction of the last snapshot without any flags. The next scan reads only what has changed since, so
   * its work is proportional to the change.
   */
  readonly cleanGeneration: bigint;
  /** Describes the first file with a flag. */
  readonly finding: string | undefined;
}

/** Examines the newest snapshot of each volume that this node sends to a standby. */
export class FileFlagScanner {
  readonly #snapshots: SnapshotStore;
  /** The last scan of each volume, by the path of its subvolume. */
  #scans = new Map<string, Scan>();

  constructor(snapshots: SnapshotStore) {
    this.#snapshots = snapshots;
  }

  /** Names a file whose flags its standby lacks, and the remedy. */
  get warning(): string | undefined {
    return [...this.#scans.values()].find(({ finding }) => finding !== undefined)?.finding;
  }

  /** Scans the snapshots that are new since the last call. */
  async update(signal: AbortSignal): Promise<void> {
    const sent = this.#snapshots.list().filter(({ holds, isReceived }) => !isReceived && holds.some(isStandbyHolder));
    const newest = new Map(
      sent.sort((a, b) => a.takenAt - b.takenAt).map((snapshot) => [snapshot.subvolume, snapshot]),
    );
    const scans = new Map<string, Scan>();
    for (const [subvolume, snapshot] of newest) {
      const previous = this.#scans.get(subvolume);
      scans.set(
        subvolume,
        previous?.snapshotId === snapshot.id ? previous : await this.#scan(snapshot, previous, signal),
      );
    }
    this.#scans = scans;
  }

  async #scan({ id, volume }: LocalSnapshot, previous: Scan | undefined, signal: AbortSignal): Promise<Scan> {
    using snapshot = await this.#snapshots.open(id);
    const cleanGeneration = previous?.cleanGeneration ?? 0n;
    for await (const { inode, flags } of findInodeFlags(snapshot.path, FLAG_MASK, cleanGeneration, signal)) {
      const letters = Object.entries(FLAGS).flatMap(([letter, flag]) => (flags & flag ? letter : []));
      const file = `${await describeInode(snapshot.path, inode, signal)} in ${volume}`;
      const finding = `a standby does not get the flag "chattr +${letters.join('')}" of ${file}; have the service set it when it starts, or remove it`;
      return { snapshotId: id, cleanGeneration, finding };
    }
    const { atCreation } = await readGenerations(snapshot.path);
    return { snapshotId: id, cleanGeneration: atCreation, finding: undefined };
  }
}

/** Returns a path of a file for a message. The lookup fails for a path that is too long. */
async function describeInode(subvolume: string, inode: bigint, signal: AbortSignal): Promise<string> {
  const lookup = ['inspect-internal', 'inode-resolve', String(inode), subvolume];
  const [path = ''] = (await runTool('btrfs', lookup, signal).catch(() => '')).split('\n');
  return path === '' ? `inode ${inode}` : quoteFileName(relative(join(subvolume, 'data'), path) || '.');
}
