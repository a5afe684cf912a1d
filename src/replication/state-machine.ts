import { type Cancel, messageOf } from '../base/index.ts';
import { type Cluster, featureLevels, levelRefusal, type RucheVersion } from '../model/index.ts';
import type { Entry, Outcome, Store } from '../store/index.ts';
import { checkEntry, decodeEntry, snapshotSlices } from '../store/index.ts';
import { replicationError } from './errors.ts';
import type { CommittedEntry, SnapshotMark, StateMachine } from './replicated-log.ts';
import type { NextTurn } from './runtime.ts';

/** Entries whose outcomes are kept for their proposers, who ask in the turn after apply. */
const KEPT_OUTCOMES = 64;

/** The store as the log drives it. Every manager applies what it decoded, the proposer too, so that all hold the same. */
export class StoreMachine implements StateMachine {
  readonly #store: Store;
  readonly #nextTurn: NextTurn;
  #tellRestored: () => void = () => undefined;
  readonly #outcomes = new Map<number, readonly Outcome[]>();
  /** What `check` decoded, for the apply that follows. */
  readonly #checked = new WeakMap<Uint8Array, Entry>();
  /** Those who want the store to stay as it is. */
  #holders = 0;
  #released: PromiseWithResolvers<void> | undefined;
  /** Of the last entry that was applied: with the index it names a place in the history, on whichever manager. */
  term = 0;
  readonly #runs: RucheVersion;
  /** The one whose feature level was looked at last. */
  #cluster: Cluster | undefined;

  constructor(store: Store, nextTurn: NextTurn, runs: RucheVersion = { Version: '', ...featureLevels }) {
    this.#store = store;
    this.#runs = runs;
    this.#nextTurn = nextTurn;
  }

  /** Calls back when a snapshot has taken the place of all state: no commits tell of what changed by it. One listener. */
  onRestored(listener: () => void): void {
    this.#tellRestored = listener;
  }

  /** Has entries wait until the returned function is called, once: for who decides on one state in several turns. */
  hold(): Cancel {
    this.#holders++;
    this.#released ??= Promise.withResolvers();
    return () => {
      if (--this.#holders > 0) return;
      this.#released?.resolve();
      this.#released = undefined;
    };
  }

  room(): Promise<void> | undefined {
    return this.#released?.promise;
  }

  async restore(mark: SnapshotMark, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#store.restore(inTurns(chunks, this.#nextTurn));
    this.#requireLevel();
    this.term = mark.term;
    this.#outcomes.clear();
    this.#tellRestored();
  }

  check(bytes: Uint8Array): void {
    const entry = decodeEntry(bytes);
    checkEntry(entry);
    this.#checked.set(bytes, entry);
  }

  /** Throws `entry-not-applied`: with what this version can't apply its state would be another one than that of the others. */
  apply(entries: readonly CommittedEntry[]): void {
    for (const entry of entries) {
      const { index, term } = entry;
      const outcomes = this.#applyOne(entry);
      this.term = term;
      this.#outcomes.set(index, outcomes);
      // Indexes rise by one at least: what is this far behind was asked for long ago, or has no proposer here.
      if (this.#outcomes.size > KEPT_OUTCOMES) {
        for (const oldest of this.#outcomes.keys()) {
          this.#outcomes.delete(oldest);
          break;
        }
      }
    }
  }

  #applyOne({ index, term, bytes }: CommittedEntry): readonly Outcome[] {
    try {
      const { outcomes } = this.#store.apply(index, this.#checked.get(bytes) ?? decodeEntry(bytes));
      this.#requireLevel();
      return outcomes;
    } catch (cause) {
      throw replicationError('entry-not-applied', { index, term, reason: messageOf(cause), cause });
    }
  }

  snapshot(): { readonly mark: SnapshotMark; readonly chunks: AsyncIterable<Uint8Array> } {
    const held = this.#store.hold();
    return { mark: { index: held.index, term: this.term }, chunks: inTurns(snapshotSlices(held), this.#nextTurn) };
  }

  /**
   * What comes after a level that this version does not know it could not read, or worse, read as something else. One that it does not take part in
   * any more may stand in what is replayed, from before the one in force.
   */
  #requireLevel(): void {
    const cluster = this.#store.cluster();
    if (cluster === this.#cluster) return;
    this.#cluster = cluster;
    const refusal = levelRefusal(cluster?.Internal, this.#runs);
    if (refusal?.code === 'version-too-old') throw refusal;
  }

  /** The outcomes of the entry at `index`, once, to its proposer. */
  takeOutcomes(index: number): readonly Outcome[] | undefined {
    const outcomes = this.#outcomes.get(index);
    this.#outcomes.delete(index);
    return outcomes;
  }
}

/** Lets the event loop turn between two items: each takes a few ms to make or to take in. */
async function* inTurns<T>(items: Iterable<T> | AsyncIterable<T>, turn: NextTurn): AsyncGenerator<T> {
  for await (const item of items) {
    yield item;
    await turn();
  }
}
