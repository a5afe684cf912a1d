import { type Cancel, messageOf } from '../base/index.ts';
import {
  type Cluster,
  featureLevelError,
  featureLevels,
  type RucheVersion,
  requireReadableState,
} from '../model/index.ts';
import type { Entry, Outcome, Store } from '../store/index.ts';
import { checkEntry, decodeEntry, snapshotSlices } from '../store/index.ts';
import { replicationError } from './errors.ts';
import type { CommittedEntry, SnapshotMetadata, StateMachine } from './replicated-log.ts';
import type { NextTurn } from './runtime.ts';

/** The number of entries whose outcomes are retained. Proposers collect them right after the entry is applied. */
const MAX_RETAINED_OUTCOMES = 64;

/** Applies the Raft log to the store. Even the proposer applies the decoded bytes, so that all stores are identical. */
export class StoreStateMachine implements StateMachine {
  readonly #store: Store;
  readonly #nextTurn: NextTurn;
  #onRestored: () => void = () => undefined;
  readonly #outcomes = new Map<number, readonly Outcome[]>();
  /** Entries that `check` decoded, cached for `apply`. */
  readonly #checked = new WeakMap<Uint8Array, Entry>();
  /** The number of callers that have paused applying. */
  #pauseCount = 0;
  #resumed: PromiseWithResolvers<void> | undefined;
  /** The term of the last applied entry. Together with the index, it identifies the same state on every manager. */
  term = 0;
  readonly #version: RucheVersion;
  /** The cluster object whose feature level was checked last. */
  #cluster: Cluster | undefined;

  constructor(store: Store, nextTurn: NextTurn, version: RucheVersion = { Version: '', ...featureLevels }) {
    this.#store = store;
    this.#version = version;
    this.#nextTurn = nextTurn;
  }

  /** Sets the single listener for when a snapshot replaces the state. No commit events report those changes. */
  onRestored(listener: () => void): void {
    this.#onRestored = listener;
  }

  /**
   * Pauses applying until the returned function is called, which must happen exactly once. Use it to keep the state
   * stable across several event loop iterations.
   */
  pause(): Cancel {
    this.#pauseCount++;
    this.#resumed ??= Promise.withResolvers();
    return () => {
      if (--this.#pauseCount > 0) return;
      this.#resumed?.resolve();
      this.#resumed = undefined;
    };
  }

  backpressure(): Promise<void> | undefined {
    return this.#resumed?.promise;
  }

  async restore(metadata: SnapshotMetadata, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#store.restore(yieldBetween(chunks, this.#nextTurn));
    this.#checkFeatureLevel();
    this.term = metadata.term;
    this.#outcomes.clear();
    this.#onRestored();
  }

  check(bytes: Uint8Array): void {
    const entry = decodeEntry(bytes);
    checkEntry(entry);
    this.#checked.set(bytes, entry);
  }

  /** Throws `entry-not-applied` instead of skipping an entry, which would diverge from the other managers. */
  apply(entries: readonly CommittedEntry[]): void {
    for (const entry of entries) {
      const { index, term } = entry;
      const outcomes = this.#applyOne(entry);
      this.term = term;
      this.#outcomes.set(index, outcomes);
      // An outcome this old has no waiting proposer on this manager.
      if (this.#outcomes.size <= MAX_RETAINED_OUTCOMES) continue;
      const [oldest = index] = this.#outcomes.keys();
      this.#outcomes.delete(oldest);
    }
  }

  #applyOne({ index, term, bytes }: CommittedEntry): readonly Outcome[] {
    try {
      const { outcomes } = this.#store.apply(index, this.#checked.get(bytes) ?? decodeEntry(bytes));
      this.#checkFeatureLevel();
      return outcomes;
    } catch (cause) {
      throw replicationError('entry-not-applied', { index, term, reason: messageOf(cause), cause });
    }
  }

  snapshot(): { readonly metadata: SnapshotMetadata; readonly chunks: AsyncIterable<Uint8Array> } {
    const view = this.#store.capture();
    return {
      metadata: { index: view.index, term: this.term },
      chunks: yieldBetween(snapshotSlices(view), this.#nextTurn),
    };
  }

  /**
   * Throws if the cluster's feature level is newer than this version supports, because later entries could be
   * unreadable or misread. A lower level is tolerated if its formats are readable, since replayed entries can predate
   * the current level.
   */
  #checkFeatureLevel(): void {
    const cluster = this.#store.cluster();
    if (cluster === this.#cluster) return;
    this.#cluster = cluster;
    if (cluster !== undefined) requireReadableState(cluster.Internal);
    const error = featureLevelError(cluster?.Internal, this.#version);
    if (error?.code === 'version-too-old') throw error;
  }

  /** Removes and returns the outcomes of the entry at `index` for its proposer. */
  takeOutcomes(index: number): readonly Outcome[] | undefined {
    const outcomes = this.#outcomes.get(index);
    this.#outcomes.delete(index);
    return outcomes;
  }
}

/** Yields to the event loop between items, because each takes a few milliseconds to encode or decode. */
async function* yieldBetween<T>(items: Iterable<T> | AsyncIterable<T>, nextTurn: NextTurn): AsyncGenerator<T> {
  for await (const item of items) {
    yield item;
    await nextTurn();
  }
}
