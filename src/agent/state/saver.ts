import { type Cancel, type Clock, messageOf, type Random } from '../../base/index.ts';
import { networkError } from '../../network/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog, AgentStateStorage } from '../dependencies.ts';
import { StateMarks, type StateSource, wholeChanges } from './dirty-tracker.ts';
import { encodeBatch, encodeStateHeader, SEED_BYTES } from './format.ts';

/** Changes that nobody waits for are written together after so long, ms. */
const LAZY_SAVE_MS = 200;
/** Changes are appended until they take as much as the whole, but at least this: then the whole is written anew. Bytes. */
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
 * Writes the agent's record: what changed is appended, and from time to time the whole is written anew. One write at a time, for all
 * who asked before it began. The first one of a process, and the one after a failure, is of the whole: what such a file ends with is
 * not known.
 */
export class StateSaver {
  readonly marks = new StateMarks();
  readonly #options: StateSaverOptions;
  #waiters: Waiter[] = [];
  #cancelLazy: Cancel | undefined;
  #writing: Promise<void> | undefined;
  #seed: Uint8Array | undefined;
  #batch = 0;
  #wholeBytes = 0;
  #appendedBytes = 0;

  constructor(options: StateSaverOptions) {
    this.#options = options;
  }

  /** Resolves when the state as it is now is durable; rejects when the disk refused it. */
  save(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject });
      this.#writing ??= this.#write();
    });
  }

  /** Writes soon. */
  touch(): void {
    this.#cancelLazy ??= this.#options.clock.after(LAZY_SAVE_MS, () => this.#saveUnasked());
  }

  #saveUnasked(): void {
    const { log } = this.#options;
    this.#cancelLazy = undefined;
    this.save().catch((error: unknown) => log.error({ reason: messageOf(error) }, 'agent state not written'));
  }

  /** Writes what was to be written soon and lets go of the storage. A disk that refuses it now leaves the state of before, as a crash would. */
  async close(): Promise<void> {
    this.#cancelLazy?.();
    if (this.#cancelLazy !== undefined) this.#saveUnasked();
    await this.#writing;
    await this.#options.storage.close();
  }

  async #write(): Promise<void> {
    while (this.#waiters.length > 0) {
      // All that this turn still asks for goes into the same write.
      await undefined;
      const waiters = this.#waiters;
      this.#waiters = [];
      try {
        await this.#writeMarked();
        for (const { resolve } of waiters) resolve();
      } catch (error) {
        this.#seed = undefined;
        for (const { reject } of waiters) reject(error);
      }
    }
    this.#writing = undefined;
  }

  async #writeMarked(): Promise<void> {
    const { storage, source } = this.#options;
    const limit = Math.max(MIN_APPENDED_BYTES, this.#wholeBytes);
    if (this.#seed === undefined || this.marks.isEverything || this.#appendedBytes > limit) {
      await this.#writeWhole();
      return;
    }
    if (this.marks.isEmpty) return;
    const changes = this.marks.changes(source());
    this.marks.clear();
    this.#batch += 1;
    const count = (sizeBytes: number) => {
      this.#appendedBytes += sizeBytes;
    };
    await storage.append(counted(encodeBatch(this.#seed, this.#batch, changes), count));
  }

  async #writeWhole(): Promise<void> {
    const { storage, source, random } = this.#options;
    const seed = random.bytes(SEED_BYTES);
    const changes = wholeChanges(source().whole());
    this.marks.clear();
    let wholeBytes = 0;
    const count = (sizeBytes: number) => {
      wholeBytes += sizeBytes;
    };
    await storage.replace(counted(wholeFile(seed, changes), count));
    this.#seed = seed;
    this.#batch = 1;
    this.#wholeBytes = wholeBytes;
    this.#appendedBytes = 0;
  }
}

function* wholeFile(seed: Uint8Array, changes: ReturnType<typeof wholeChanges>): Generator<Uint8Array> {
  yield encodeStateHeader(seed);
  yield* encodeBatch(seed, 1, changes);
}

function* counted(parts: Iterable<Uint8Array>, count: (sizeBytes: number) => void): Generator<Uint8Array> {
  for (const part of parts) {
    count(part.length);
    yield part;
  }
}

/** A disk that takes longer to write some kilobytes is as good as none, ms. */
const SAVE_TIMEOUT_MS = 30_000;

/** Whether the assignments that were obeyed are on the disk. */
export class Durability {
  readonly #clock: Clock;
  readonly #save: () => Promise<void>;
  #saved: Promise<boolean> = Promise.resolve(true);
  #failure: unknown;

  constructor(clock: Clock, save: () => Promise<void>) {
    this.#clock = clock;
    this.#save = save;
  }

  /** The assignments have changed: begins to write them. */
  begin(): void {
    this.#saved = this.#save().then(
      () => true,
      (error: unknown) => {
        this.#failure = error;
        return false;
      },
    );
  }

  /** Resolves when they are durable; tries once more when the last write failed, then `agent-state-unwritten`. */
  async reached(signal: AbortSignal): Promise<void> {
    const limit = { what: 'writing the agent state', timeoutMs: SAVE_TIMEOUT_MS, signal };
    await withDeadline(this.#clock, limit, async () => {
      if (await this.#saved) return;
      this.begin();
      if (await this.#saved) return;
      const cause = this.#failure;
      throw networkError('agent-state-unwritten', { reason: messageOf(cause), cause });
    });
  }
}
