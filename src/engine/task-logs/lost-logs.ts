import { readFile, rm } from 'node:fs/promises';
import type { Instant } from '../../base/index.ts';
import { fixedTimestampOf } from '../../model/index.ts';
import { replaceFileWithoutSync } from '../../os/index.ts';
import { ignoreMissing } from '../embedded/host/path-exists.ts';
import type { LogLoss, TaskLog } from '../interface/task-logs.ts';
import { leastValuable, signedStack } from './fair-share.ts';

/** Bounds the file to about 500 kB. */
const MAX_RECORDS = 1_000;

interface LossRecord {
  readonly log: TaskLog;
  /** When the log's container was removed. The record expires when the log would have. */
  readonly keptAt: Instant;
}

/**
 * Remembers the newest lost log of each replica, so that a search can say that its result is incomplete. A record has the
 * log's signature, so only those who could have read the log learn of it.
 */
export class LostLogs {
  readonly #path: string;
  readonly #records = new Map<string, LossRecord>();
  #hasChanged = false;

  constructor(path: string) {
    this.#path = path;
  }

  /** Adds the stored records to those in memory. It ignores a file that a crash has left incomplete. */
  async load(): Promise<void> {
    const text = await ignoreMissing(readFile(this.#path, 'utf8'));
    try {
      for (const record of JSON.parse(text ?? '[]') as LossRecord[]) this.#put(record);
    } catch (cause) {
      if (!(cause instanceof SyntaxError)) throw cause;
    }
  }

  add(log: TaskLog, loss: LogLoss, keptAt: Instant): void {
    // The end is unknown if the container was still running when it was removed.
    const hasEnd = log.endedAt !== undefined && log.endedAt >= log.createdAt;
    this.#put({ log: { ...log, ...(!hasEnd && { endedAt: fixedTimestampOf(keptAt) }), loss }, keptAt });
    const excess = this.#records.size > MAX_RECORDS ? leastValuable(this.#records.values(), () => 1) : undefined;
    if (excess !== undefined) this.#records.delete(replicaOf(excess.log));
    this.#hasChanged = true;
  }

  /** Forgets the logs whose containers were removed at or before this time. */
  expire(until: Instant): void {
    for (const [replica, { keptAt }] of this.#records) {
      if (keptAt > until) continue;
      this.#records.delete(replica);
      this.#hasChanged = true;
    }
  }

  list(): TaskLog[] {
    return Array.from(this.#records.values(), ({ log }) => log);
  }

  /** Writes the file if the records have changed. Calls must not overlap. After a failure, the next call tries again. */
  async save(): Promise<void> {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    try {
      if (this.#records.size === 0) return await rm(this.#path, { force: true });
      await replaceFileWithoutSync(this.#path, JSON.stringify([...this.#records.values()]));
    } catch (error) {
      this.#hasChanged = true;
      throw error;
    }
  }

  #put(record: LossRecord): void {
    const replica = replicaOf(record.log);
    const existing = this.#records.get(replica);
    // Containers are not always removed in the order in which they ended.
    if ((existing?.log.endedAt ?? '') > (record.log.endedAt ?? '')) return;
    // Inserting it again keeps the oldest records first.
    this.#records.delete(replica);
    this.#records.set(replica, record);
  }
}

const replicaOf = (log: TaskLog) => JSON.stringify([log.serviceId, log.slot, signedStack(log)]);
