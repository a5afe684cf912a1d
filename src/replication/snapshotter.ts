import { messageOf, RucheError } from '../base/index.ts';
import { DEFAULT_SNAPSHOT_INTERVAL } from '../model/index.ts';
import type { Entry } from '../raft/index.ts';
import type { WriteAheadLog } from '../wal/index.ts';
import type { RaftRunner } from './driver/raft-runner.ts';
import { toWalSnapshot } from './driver/records.ts';
import type { StateMachine } from './replicated-log.ts';
import type { ManagerLog } from './runtime.ts';
import type { SnapshotMeter } from './snapshot-meter.ts';

/** The log of a small state may grow to this size between snapshots. A restart replays this much in about a second. */
const MIN_LOG_BYTES = 64 * 1024 * 1024;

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
  /** The configured number of entries between two snapshots. */
  readonly snapshotInterval: () => number;
  /** The number of entries to retain before a snapshot, so that slow followers can catch up without it. */
  readonly entriesForSlowFollowers: () => number;
  /** The number of older snapshots to retain. */
  readonly oldSnapshots?: () => number;
  /** Replaces `MIN_LOG_BYTES`, so that tests can use a small state. */
  readonly minLogBytes?: number;
}

export interface SnapshotterOptions extends SnapshotPolicy {
  readonly wal: WriteAheadLog;
  readonly machine: StateMachine;
  readonly meter: SnapshotMeter;
  readonly runner: RaftRunner;
  readonly log: ManagerLog;
}

/** The number and the total size of entries at which a snapshot is due. Either one suffices. */
export interface SnapshotLimits {
  readonly maxEntries: number;
  readonly maxBytes: number;
}

/**
 * Returns how far the log may grow after a snapshot of `stateBytes`: to the same size (Ongaro's dissertation, section
 * 5.1.2). With a fixed limit, the cost of snapshots for each change would grow with the size of the cluster.
 *
 * @param interval The configured number of entries between two snapshots.
 */
export function snapshotLimits(stateBytes: number, interval: number, minLogBytes = MIN_LOG_BYTES): SnapshotLimits {
  const maxBytes = Math.max(minLogBytes, stateBytes);
  // The default interval grows by the same factor, or small entries would still cause frequent snapshots. An interval
  // that the operator has changed applies exactly.
  const factor = interval === DEFAULT_SNAPSHOT_INTERVAL ? maxBytes / minLogBytes : 1;
  return { maxEntries: Math.ceil(interval * factor), maxBytes };
}

/** Takes a snapshot when enough entries have been applied. It writes one at a time and never blocks appends. */
export class Snapshotter {
  readonly #options: SnapshotterOptions;
  #entries = 0;
  #bytes = 0;
  #writing: Promise<void> | undefined;
  /** True if the last snapshot failed on a full disk. Requested snapshots then also wait for more entries. */
  #isDiskFull = false;

  constructor(options: SnapshotterOptions) {
    this.#options = options;
  }

  /** Must be called for all applied entries, including those that a restart replays. */
  onApplied(entries: readonly Entry[]): void {
    const commands = entries.filter(({ kind }) => kind === 'command');
    if (commands.length === 0) return;
    this.#entries += commands.length;
    for (const { bytes } of commands) this.#bytes += bytes.length;
    const { isSnapshotRequested } = this.#options;
    if (this.#writing !== undefined) return;
    const isRequested = !this.#isDiskFull && isSnapshotRequested?.() === true;
    const { maxEntries, maxBytes } = this.#limits();
    if (!isRequested && this.#entries < maxEntries && this.#bytes < maxBytes) return;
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

  #limits(): SnapshotLimits {
    const { meter, snapshotInterval, minLogBytes } = this.#options;
    return snapshotLimits(meter.sizeBytes, snapshotInterval(), minLogBytes);
  }

  async #write(): Promise<void> {
    const { machine, meter, wal, runner, log, entriesForSlowFollowers, onSnapshot } = this.#options;
    const { metadata, chunks } = await machine.snapshot();
    try {
      const snapshot = runner.state.snapshotAt(metadata.index);
      if (snapshot === undefined) {
        await chunks[Symbol.asyncIterator]().return?.();
        this.#entries += this.#limits().maxEntries;
        return;
      }
      const { isSnapshotRequested, oldSnapshots } = this.#options;
      await wal.writeSnapshot(
        toWalSnapshot(snapshot),
        meter.measure(chunks),
        metadata.index,
        isSnapshotRequested?.() === true ? 0 : oldSnapshots?.(),
      );
      log.info({ index: metadata.index, sizeBytes: meter.sizeBytes }, 'snapshot written');
      runner.notify((raft) => raft.snapshotStored(snapshot, entriesForSlowFollowers()));
      this.#isDiskFull = false;
      onSnapshot?.();
    } catch (error) {
      if (error instanceof RucheError && error.code === 'log-disk-full') {
        // The Raft log is complete without the snapshot. The operator must free disk space.
        log.warn({ index: metadata.index, error: messageOf(error) }, 'failed to write snapshot');
        this.#isDiskFull = true;
        this.#entries += Math.ceil(this.#limits().maxEntries * (1 - 1 / RETRY_INTERVAL_DIVISOR));
      } else {
        runner.fail(error);
      }
    }
  }
}
