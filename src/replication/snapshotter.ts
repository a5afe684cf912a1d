import { messageOf, RucheError } from '../base/index.ts';
import type { SnapshotMark, WriteAheadLog } from '../wal/index.ts';
import type { StateMachine } from './replicated-log.ts';
import type { ManagerLog } from './runtime.ts';

/** Entries of this size together call for a snapshot before their number does: a restart replays them in about a second. */
export const SNAPSHOT_BYTES = 64 * 1024 * 1024;

/** After a snapshot that found no room: entries, as a share of the interval, until the next try. */
const RETRY_SHARE = 10;

/** Entries that the newest snapshot does not hold yet. */
export interface Backlog {
  readonly entries: number;
  readonly bytes: number;
}

/** What the daemon has to do with snapshots besides. */
export interface SnapshotWishes {
  /** Whether one is to be made with the next entry, however little it adds: files before it are in the way. */
  readonly isSnapshotWanted?: () => boolean;
  /** After each, once it is durable. */
  readonly onSnapshot?: () => void;
}

export interface SnapshotKeeperOptions extends SnapshotWishes {
  readonly wal: WriteAheadLog;
  readonly machine: StateMachine;
  /** Entries between two snapshots, as the cluster's settings say now. */
  readonly snapshotInterval: () => number;
  /** How many stay beside the newest, unless files before it are in the way. */
  readonly oldSnapshots?: () => number;
  /** Bytes of entries after which a snapshot is made sooner; `SNAPSHOT_BYTES` unless a test wants fewer. */
  readonly snapshotBytes?: number;
  readonly log: ManagerLog;
  /** What is to be kept beside the state; nothing when it is too early for a snapshot. */
  readonly describe?: (mark: SnapshotMark) => SnapshotMark | undefined;
  readonly onWritten?: (mark: SnapshotMark) => void;
}

/** Makes snapshots when enough was applied since the last one; never two at once, and never in the way of appends. */
export class SnapshotKeeper {
  readonly #options: SnapshotKeeperOptions;
  readonly #fail: (error: Error) => void;
  #entries: number;
  #bytes: number;
  #writing: Promise<void> | undefined;
  /** The last one found no room: the next waits for more entries. */
  #hasNoRoom = false;

  constructor(options: SnapshotKeeperOptions, { entries, bytes }: Backlog, fail: (error: Error) => void) {
    this.#options = options;
    this.#fail = fail;
    this.#entries = entries;
    this.#bytes = bytes;
  }

  noteApplied(records: ReadonlyArray<{ readonly bytes: Uint8Array }>): void {
    this.#entries += records.length;
    for (const record of records) this.#bytes += record.bytes.length;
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
    const { machine, wal, log, snapshotInterval, describe, onWritten, onSnapshot } = this.#options;
    const { mark, chunks } = await machine.snapshot();
    try {
      const described = describe === undefined ? mark : describe(mark);
      if (described === undefined) {
        await chunks[Symbol.asyncIterator]().return?.();
        this.#entries += snapshotInterval();
        return;
      }
      const { isSnapshotWanted, oldSnapshots } = this.#options;
      await wal.writeSnapshot(described, chunks, mark.index, isSnapshotWanted?.() === true ? 0 : oldSnapshots?.());
      log.info({ index: mark.index }, 'snapshot written');
      onWritten?.(mark);
      this.#hasNoRoom = false;
      onSnapshot?.();
    } catch (error) {
      if (error instanceof RucheError && error.code === 'log-disk-full') {
        // The log is whole without it; freeing disk space is the operator's.
        log.warn({ index: mark.index, error: messageOf(error) }, 'snapshot not written');
        this.#hasNoRoom = true;
        this.#entries += Math.ceil(snapshotInterval() * (1 - 1 / RETRY_SHARE));
      } else {
        this.#fail(error instanceof Error ? error : new Error(String(error)));
      }
    }
  }
}
