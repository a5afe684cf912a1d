import { type Clock, type Instant, messageOf, RucheError, sleep } from '../../base/index.ts';
import type { PersistBatch } from '../../raft/index.ts';
import type { HardState, LogRecord, WriteAheadLog } from '../../wal/index.ts';
import type { ManagerLog } from '../runtime.ts';
import type { RaftRunner } from './raft-runner.ts';
import { recordOf } from './records.ts';

/** Bytes of entries that share one write; the core hands out no larger batches. */
const MAX_WRITE_BYTES = 4 * 1024 * 1024;

/** The delay before a write to a full disk is retried, in milliseconds. */
export const DISK_FULL_RETRY_MS = 1_000;

export interface WalWriterOptions {
  readonly wal: WriteAheadLog;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly runner: RaftRunner;
}

/**
 * Writes what the core wants durable, in order: one write at a time, and all that comes meanwhile shares the next. A full disk holds up this
 * member alone: the others go on without its vote, and it goes on when there is room.
 */
export class WalWriter {
  readonly #options: WalWriterOptions;
  #waiting: PersistBatch[] = [];
  #writing: Promise<void> | undefined;
  /** Of the write that is under way. */
  #begunAt: Instant = 0;
  readonly #closing = new AbortController();

  constructor(options: WalWriterOptions) {
    this.#options = options;
  }

  write(batches: readonly PersistBatch[]): void {
    if (batches.length === 0) return;
    this.#waiting.push(...batches);
    this.#writing ??= this.#writeAll();
  }

  /** For how long the write that is under way has been, ms; 0 without one. */
  get stalledMs(): number {
    return this.#writing === undefined ? 0 : this.#options.clock.now() - this.#begunAt;
  }

  /** Resolves when all that was handed over before is durable, or never will be. */
  async settled(): Promise<void> {
    await this.#writing;
  }

  /** Gives up waiting for room; what is being written is finished. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#writing;
  }

  async #writeAll(): Promise<void> {
    try {
      for (let batches = this.#take(); batches.length > 0; batches = this.#take()) {
        const records = batches.flatMap(({ entries }) => entries.map(recordOf));
        const last = batches.at(-1);
        if (last === undefined || !(await this.#append(records, last.hardState))) return;
        this.#options.runner.notify((raft) => raft.persisted(last.number));
      }
    } catch (error) {
      this.#options.runner.fail(error);
    } finally {
      this.#writing = undefined;
    }
  }

  #take(): readonly PersistBatch[] {
    let bytes = 0;
    let count = 0;
    for (const { entries } of this.#waiting) {
      for (const entry of entries) bytes += entry.bytes.length;
      if (count > 0 && bytes > MAX_WRITE_BYTES) break;
      count++;
    }
    return this.#waiting.splice(0, count);
  }

  /** False when this member ended before there was room. */
  async #append(records: readonly LogRecord[], hardState: HardState): Promise<boolean> {
    const { wal, log, clock } = this.#options;
    this.#begunAt = clock.now();
    for (let tries = 1; ; tries++) {
      try {
        await wal.append(records, hardState);
        return true;
      } catch (error) {
        if (!(error instanceof RucheError) || error.code !== 'log-disk-full') throw error;
        if (tries === 1) log.warn({ error: messageOf(error) }, 'log not written');
        await sleep(clock, DISK_FULL_RETRY_MS, this.#closing.signal);
        if (this.#closing.signal.aborted) return false;
      }
    }
  }
}
