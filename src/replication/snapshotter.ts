import { messageOf, RucheError } from '../base/index.ts';
import type { Entry } from '../raft/index.ts';
import type { WriteAheadLog } from '../wal/index.ts';
import type { RaftRunner } from './driver/raft-runner.ts';
import { markOf } from './driver/records.ts';
import type { StateMachine } from './replicated-log.ts';
import type { ManagerLog } from './runtime.ts';

/** Entries of this size together call for a snapshot before their number does: a restart replays them in about a second. */
export const SNAPSHOT_BYTES = 64 * 1024 * 1024;

/** After a snapshot that found no room: entries, as a share of the interval, until the next try. */
const RETRY_SHARE = 10;

/** What the daemon has to do with snapshots besides. */
export interface SnapshotWishes {
  /** Whether one is to be made with the next entry, however little it adds: files before it are in the way. */
  readonly isSnapshotWanted?: () => boolean;
  /** After each, once it is durable. */
  readonly onSnapshot?: () => void;
}

/** When to take snapshots and what to retain. The functions return the cluster's current settings. */
export interface SnapshotPolicy extends SnapshotWishes {
  /** The number of entries between two snapshots. */
  readonly snapshotInterval: () => number;
  /** The number of entries to retain before a snapshot, so that slow followers can catch up without it. */
  readonly entriesForSlowFollowers: () => number;
  /** The number of older snapshots to retain. */
  readonly oldSnapshots?: () => number;
  /** The total size of entries that triggers a snapshot before the interval does. Defaults to `SNAPSHOT_BYTES`. */
  readonly snapshotBytes?: number;
}

export interface SnapshotterOptions extends SnapshotPolicy {
  readonly wal: WriteAheadLog;
  readonly machine: StateMachine;
  readonly runner: RaftRunner;
  readonly log: ManagerLog;
}

/** Makes snapshots when enough was applied since the last one; never two at once, and never in the way of appends. */
export class Snapshotter {
  readonly #options: SnapshotterOptions;
  #entries: number;
  #bytes: number;
  #writing: Promise<void> | undefined;
  /** The last one found no room: the next waits for more entries. */
  #hasNoRoom = false;

  /** @param backlog The recovered entries that follow the newest snapshot. */
  constructor(options: SnapshotterOptions, backlog: readonly Entry[]) {
    this.#options = options;
    this.#entries = backlog.length;
    this.#bytes = backlog.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  onApplied(entries: readonly Entry[]): void {
    const commands = entries.filter(({ kind }) => kind === 'command');
    if (commands.length === 0) return;
    this.#entries += commands.length;
    for (const { bytes } of commands) this.#bytes += bytes.length;
    const { snapshotInterval, snapshotBytes = SNAPSHOT_BYTES, isSnapshotWanted } = this.#options;
    if (this.#writing !== undefined) return;
    const isWanted = !this.#hasNoRoom && isSnapshotWanted?.() === true;
    if (!isWanted && this.#entries < snapshotInterval() && this.#bytes < snapshotBytes) return;
    this.#entries = 0;
    this.#bytes = 0;
    this.#writing = this.#write().finally(() => {
      this.#writing = undefined;
    });
  }

  /** Resolves when no snapshot is being written. */
  async settled(): Promise<void> {
    await this.#writing;
  }

  async #write(): Promise<void> {
    const { machine, wal, runner, log, snapshotInterval, entriesForSlowFollowers, onSnapshot } = this.#options;
    const { mark, chunks } = await machine.snapshot();
    try {
      const snapshot = runner.state.snapshotAt(mark.index);
      if (snapshot === undefined) {
        await chunks[Symbol.asyncIterator]().return?.();
        this.#entries += snapshotInterval();
        return;
      }
      const { isSnapshotWanted, oldSnapshots } = this.#options;
      await wal.writeSnapshot(
        markOf(snapshot),
        chunks,
        mark.index,
        isSnapshotWanted?.() === true ? 0 : oldSnapshots?.(),
      );
      log.info({ index: mark.index }, 'snapshot written');
      runner.notify((raft) => raft.snapshotStored(snapshot, entriesForSlowFollowers()));
      this.#hasNoRoom = false;
      onSnapshot?.();
    } catch (error) {
      if (error instanceof RucheError && error.code === 'log-disk-full') {
        // The log is whole without it; freeing disk space is the operator's.
        log.warn({ index: mark.index, error: messageOf(error) }, 'snapshot not written');
        this.#hasNoRoom = true;
        this.#entries += Math.ceil(snapshotInterval() * (1 - 1 / RETRY_SHARE));
      } else {
        runner.fail(error);
      }
    }
  }
}
