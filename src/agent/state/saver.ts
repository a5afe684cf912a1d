import { type Cancel, type Clock, messageOf, type Random } from '../../base/index.ts';
import { networkError } from '../../network/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog, AgentStateStorage } from '../dependencies.ts';
import { DirtyTracker, type StateSource, snapshotChanges } from './dirty-tracker.ts';
import { encodeBatch, encodeStateHeader, SEED_BYTES } from './format.ts';

/** Changes that no caller waits for are batched and written after this many milliseconds. */
const LAZY_SAVE_MS = 200;
/** The file is rewritten once the appended changes exceed both the size of the snapshot and this many bytes. */
const MIN_APPENDED_BYTES = 256 * 1024;

export interface StateSaverOptions {
  readonly storage: AgentStateStorage;
  readonly source: () => StateSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: AgentLog;
}

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Persists the agent's state by appending changes and periodically rewriting a full snapshot.
 *
 * Only one write runs at a time, and it covers all saves requested before it started. The first write of a process and
 * the first write after a failure are snapshots, because the end of the file is unknown in those cases.
 */
export class StateSaver {
  readonly marks = new DirtyTracker();
  readonly #options: StateSaverOptions;
  #waiters: Waiter[] = [];
  #cancelLazy: Cancel | undefined;
  #writing: Promise<void> | undefined;
  #seed: Uint8Array | undefined;
  #batch = 0;
  #snapshotBytes = 0;
  #appendedBytes = 0;

  constructor(options: StateSaverOptions) {
    this.#options = options;
  }

  /** Resolves when the current state is durable. Rejects if the write fails. */
  save(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.#writing ??= this.#write();
    });
  }

  /** Schedules a save without waiting for it. */
  touch(): void {
    this.#cancelLazy ??= this.#options.clock.after(LAZY_SAVE_MS, () => this.#saveInBackground());
  }

  #saveInBackground(): void {
    const { log } = this.#options;
    this.#cancelLazy = undefined;
    this.save().catch((error: unknown) => log.error({ reason: messageOf(error) }, 'failed to write agent state'));
  }

  /** Flushes any scheduled save and closes the storage. If that write fails, the previous state remains. */
  async close(): Promise<void> {
    this.#cancelLazy?.();
    if (this.#cancelLazy !== undefined) this.#saveInBackground();
    await this.#writing;
    await this.#options.storage.close();
  }

  async #write(): Promise<void> {
    while (this.#waiters.length > 0) {
      // Yield once, so that saves requested in the same tick share this write.
      await undefined;
      const waiters = this.#waiters;
      this.#waiters = [];
      try {
        await this.#writeDirty();
        for (const { resolve } of waiters) resolve();
      } catch (error) {
        this.#seed = undefined;
        for (const { reject } of waiters) reject(error);
      }
    }
    this.#writing = undefined;
  }

  async #writeDirty(): Promise<void> {
    const { storage, source } = this.#options;
    const limit = Math.max(MIN_APPENDED_BYTES, this.#snapshotBytes);
    if (this.#seed === undefined || this.marks.isAllDirty || this.#appendedBytes > limit) {
      await this.#writeSnapshot();
      return;
    }
    if (this.marks.isEmpty) return;
    const changes = this.marks.changes(source());
    this.marks.clear();
    this.#batch += 1;
    const count = (sizeBytes: number) => {
      this.#appendedBytes += sizeBytes;
    };
    await storage.append(countBytes(encodeBatch(this.#seed, this.#batch, changes), count));
  }

  async #writeSnapshot(): Promise<void> {
    const { storage, source, random } = this.#options;
    const seed = random.bytes(SEED_BYTES);
    const changes = snapshotChanges(source().snapshot());
    this.marks.clear();
    let snapshotBytes = 0;
    const count = (sizeBytes: number) => {
      snapshotBytes += sizeBytes;
    };
    await storage.replace(countBytes(encodeSnapshotFile(seed, changes), count));
    this.#seed = seed;
    this.#batch = 1;
    this.#snapshotBytes = snapshotBytes;
    this.#appendedBytes = 0;
  }
}

function* encodeSnapshotFile(seed: Uint8Array, changes: ReturnType<typeof snapshotChanges>): Generator<Uint8Array> {
  yield encodeStateHeader(seed);
  yield* encodeBatch(seed, 1, changes);
}

function* countBytes(chunks: Iterable<Uint8Array>, count: (sizeBytes: number) => void): Generator<Uint8Array> {
  for (const chunk of chunks) {
    count(chunk.length);
    yield chunk;
  }
}

/** A disk that takes more than this many milliseconds to write a few kilobytes is considered failed. */
const SAVE_TIMEOUT_MS = 30_000;

/** Tracks whether the applied assignments have been persisted. */
export class Durability {
  readonly #clock: Clock;
  readonly #save: () => Promise<void>;
  #saved: Promise<boolean> = Promise.resolve(true);
  #failure: unknown;

  constructor(clock: Clock, save: () => Promise<void>) {
    this.#clock = clock;
    this.#save = save;
  }

  /** Starts persisting the assignments. Call this after they change. */
  startSave(): void {
    this.#saved = this.#save().then(
      () => true,
      (error: unknown) => {
        this.#failure = error;
        return false;
      },
    );
  }

  /** Resolves when the assignments are durable. Retries a failed write once, then throws `agent-state-write-failed`. */
  async waitForSave(signal: AbortSignal): Promise<void> {
    const limit = { what: 'writing the agent state', timeoutMs: SAVE_TIMEOUT_MS, signal };
    await withDeadline(this.#clock, limit, async () => {
      if (await this.#saved) return;
      this.startSave();
      if (await this.#saved) return;
      const cause = this.#failure;
      throw networkError('agent-state-write-failed', { reason: messageOf(cause), cause });
    });
  }
}
