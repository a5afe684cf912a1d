import { type Clock, type Instant, messageOf, RucheError, sleep } from '../../base/index.ts';
import type { PersistBatch } from '../../raft/index.ts';
import type { HardState, LogRecord, WriteAheadLog } from '../../wal/index.ts';
import type { ManagerLog } from '../runtime.ts';
import type { RaftRunner } from './raft-runner.ts';
import { toRecord } from './records.ts';

/** Limit on the entry bytes in one write. The core produces no larger batches. */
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
 * Writes the core's batches to the WAL in order, one write at a time. Batches that arrive during a write share the next
 * one (group commit). A full disk blocks only this member, which resumes once there is space.
 */
export class WalWriter {
  readonly #options: WalWriterOptions;
  #queue: PersistBatch[] = [];
  #writing: Promise<void> | undefined;
  /** The start time of the current write. */
  #startedAt: Instant = 0;
  readonly #closing = new AbortController();

  constructor(options: WalWriterOptions) {
    this.#options = options;
  }

  write(batches: readonly PersistBatch[]): void {
    if (batches.length === 0) return;
    this.#queue.push(...batches);
    this.#writing ??= this.#writeAll();
  }

  /** How long the current write has been in flight, in milliseconds, or 0 if there is none. */
  get stalledMs(): number {
    return this.#writing === undefined ? 0 : this.#options.clock.now() - this.#startedAt;
  }

  /** Resolves when all submitted batches are durable or have failed. */
  async settled(): Promise<void> {
    await this.#writing;
  }

  /** Finishes the current write, but stops waiting for disk space. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#writing;
  }

  async #writeAll(): Promise<void> {
    try {
      for (let batches = this.#dequeueBatches(); batches.length > 0; batches = this.#dequeueBatches()) {
        const records = batches.flatMap(({ entries }) => entries.map(toRecord));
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

  #dequeueBatches(): readonly PersistBatch[] {
    let bytes = 0;
    let count = 0;
    for (const { entries } of this.#queue) {
      for (const entry of entries) bytes += entry.bytes.length;
      if (count > 0 && bytes > MAX_WRITE_BYTES) break;
      count++;
    }
    return this.#queue.splice(0, count);
  }

  /** Retries while the disk is full. Returns false if the writer was closed first. */
  async #append(records: readonly LogRecord[], hardState: HardState): Promise<boolean> {
    const { wal, log, clock } = this.#options;
    this.#startedAt = clock.now();
    for (let attempt = 1; ; attempt++) {
      try {
        await wal.append(records, hardState);
        return true;
      } catch (error) {
        if (!(error instanceof RucheError) || error.code !== 'log-disk-full') throw error;
        if (attempt === 1) log.warn({ error: messageOf(error) }, 'failed to write the Raft log');
        await sleep(clock, DISK_FULL_RETRY_MS, this.#closing.signal);
        if (this.#closing.signal.aborted) return false;
      }
    }
  }
}
