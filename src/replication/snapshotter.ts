import { messageOf, RucheError } from '../base/index.ts';
import type { Entry } from '../raft/index.ts';
import type { WriteAheadLog } from '../wal/index.ts';
import type { RaftRunner } from './driver/raft-runner.ts';
import { toWalSnapshot } from './driver/records.ts';
import type { StateMachine } from './replicated-log.ts';
import type { ManagerLog } from './runtime.ts';

/** Entries of this total size trigger an early snapshot. A restart replays this much in about a second. */
const SNAPSHOT_BYTES = 64 * 1024 * 1024;

/** After a snapshot fails on a full disk, it is retried after the snapshot interval divided by this number. */
const RETRY_INTERVAL_DIVISOR = 10;

/** Hooks with which the daemon requests and observes snapshots. */
export interface SnapshotHooks {
  /** Whether to take a snapshot after the next entry regardless of the interval, so that older files can be deleted. */
  readonly isSnapshotRequested?: () => boolean;
  /** Called after each snapshot is durable. */
  readonly onSnapshot?: () => void;
}

/** When to take snapshots and what to retain. The functions return the cluster's current settings. */
export interface SnapshotPolicy extends SnapshotHooks {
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

/** Takes a snapshot when enough entries have been applied. It writes one at a time and never blocks appends. */
export class Snapshotter {
  readonly #options: SnapshotterOptions;
  #entries: number;
  #bytes: number;
  #writing: Promise<void> | undefined;
  /** True if the last snapshot failed on a full disk. Requested snapshots then also wait for more entries. */
  #isDiskFull = false;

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
    const { snapshotInterval, snapshotBytes = SNAPSHOT_BYTES, isSnapshotRequested } = this.#options;
    if (this.#writing !== undefined) return;
    const isRequested = !this.#isDiskFull && isSnapshotRequested?.() === true;
    if (!isRequested && this.#entries < snapshotInterval() && this.#bytes < snapshotBytes) return;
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
    const { metadata, chunks } = await machine.snapshot();
    try {
      const snapshot = runner.state.snapshotAt(metadata.index);
      if (snapshot === undefined) {
        await chunks[Symbol.asyncIterator]().return?.();
        this.#entries += snapshotInterval();
        return;
      }
      const { isSnapshotRequested, oldSnapshots } = this.#options;
      await wal.writeSnapshot(
        toWalSnapshot(snapshot),
        chunks,
        metadata.index,
        isSnapshotRequested?.() === true ? 0 : oldSnapshots?.(),
      );
      log.info({ index: metadata.index }, 'snapshot written');
      runner.notify((raft) => raft.snapshotStored(snapshot, entriesForSlowFollowers()));
      this.#isDiskFull = false;
      onSnapshot?.();
    } catch (error) {
      if (error instanceof RucheError && error.code === 'log-disk-full') {
        // The Raft log is complete without the snapshot. The operator must free disk space.
        log.warn({ index: metadata.index, error: messageOf(error) }, 'failed to write snapshot');
        this.#isDiskFull = true;
        this.#entries += Math.ceil(snapshotInterval() * (1 - 1 / RETRY_INTERVAL_DIVISOR));
      } else {
        runner.fail(error);
      }
    }
  }
}
