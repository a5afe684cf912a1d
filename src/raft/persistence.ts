import { assert } from '../base/index.ts';
import type { MemberId } from './configuration.ts';
import type { Entry, HardState } from './entry.ts';
import type { RaftLog } from './log.ts';
import type { Message } from './messages.ts';

/** Limit on the bytes in one write, unless one entry is larger. The WAL accepts this much and writes it in a tick. */
const MAX_BATCH_BYTES = 4 * 1024 * 1024;

/** Entries and hard state to persist atomically. */
export interface PersistBatch {
  /** An increasing sequence number to pass to `persisted`. */
  readonly number: number;
  /** Entries to append. The first one overwrites the entry on disk at its index and all later ones. */
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

interface InFlightBatch {
  readonly number: number;
  /** The last entry of this batch that has not been overwritten in the log since. */
  lastIndex: number;
  readonly bytes: number;
  readonly deferred: Message[];
}

/**
 * Tracks which state is durable and which is being written, and holds back messages that depend on it. Votes, vote
 * requests and append acknowledgments must remain true after a crash, so they are released only when all earlier
 * changes are durable.
 */
export class Persistence {
  /** The last entry that survives a crash. The leader uses it as its own match index. */
  #durableIndex: number;
  #submittedIndex: number;
  #submittedTerm: number;
  #submittedVote: MemberId;
  #nextNumber = 1;
  readonly #inFlight: InFlightBatch[] = [];
  #deferred: Message[] = [];
  #writingBytes = 0;

  constructor(lastIndex: number, term: number, vote: MemberId) {
    this.#durableIndex = lastIndex;
    this.#submittedIndex = lastIndex;
    this.#submittedTerm = term;
    this.#submittedVote = vote;
  }

  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** Bytes of entries that were handed to the disk and are not durable yet. */
  get writingBytes(): number {
    return this.#writingBytes;
  }

  /** Holds back a message until all earlier changes are durable. */
  defer(message: Message): void {
    addDeferred(this.#deferred, message);
  }

  /** Records that the entries from index `from` were overwritten, so their earlier writes no longer count. */
  replacedFrom(from: number): void {
    this.#durableIndex = Math.min(this.#durableIndex, from - 1);
    this.#submittedIndex = Math.min(this.#submittedIndex, from - 1);
    for (const batch of this.#inFlight) batch.lastIndex = Math.min(batch.lastIndex, from - 1);
  }

  /** Records that a durable snapshot replaced the log. */
  restored(index: number): void {
    for (const batch of this.#inFlight) batch.lastIndex = 0;
    this.#durableIndex = index;
    this.#submittedIndex = index;
  }

  /** Returns the batches to write, in order, and the deferred messages that no write holds back. */
  takeBatches(log: RaftLog, term: number, vote: MemberId): { batches: PersistBatch[]; released: readonly Message[] } {
    const deferred = this.#deferred;
    this.#deferred = [];
    const batches: PersistBatch[] = [];
    // A change of only the commit index is not written, because it can be relearned after a crash.
    let isHardStateSubmitted = term === this.#submittedTerm && vote === this.#submittedVote;
    while (!isHardStateSubmitted || this.#submittedIndex < log.lastIndex) {
      const entries =
        this.#submittedIndex < log.lastIndex ? log.slice(this.#submittedIndex + 1, log.lastIndex, MAX_BATCH_BYTES) : [];
      const number = this.#nextNumber++;
      const bytes = log.bytesBetween(this.#submittedIndex, this.#submittedIndex + entries.length);
      this.#submittedIndex += entries.length;
      this.#writingBytes += bytes;
      this.#inFlight.push({ number, lastIndex: this.#submittedIndex, bytes, deferred: [] });
      batches.push({ number, entries, hardState: { term, vote, commit: log.committed } });
      isHardStateSubmitted = true;
    }
    this.#submittedTerm = term;
    this.#submittedVote = vote;
    const lastInFlight = this.#inFlight.at(-1);
    if (lastInFlight === undefined) return { batches, released: deferred };
    for (const message of deferred) addDeferred(lastInFlight.deferred, message);
    return { batches, released: [] };
  }

  /** Marks all batches up to `number` as durable and returns the messages that waited for them. */
  persisted(number: number): readonly Message[] {
    assert(number < this.#nextNumber, 'only a submitted batch can be reported as persisted', { number });
    const released: Message[] = [];
    while (this.#inFlight[0] !== undefined && this.#inFlight[0].number <= number) {
      const batch = this.#inFlight.shift();
      if (batch === undefined) break;
      this.#writingBytes -= batch.bytes;
      this.#durableIndex = Math.max(this.#durableIndex, batch.lastIndex);
      released.push(...batch.deferred);
    }
    return released;
  }
}

/**
 * Adds a deferred message. Consecutive acknowledgments are merged into the highest, because a hung disk would otherwise
 * accumulate one per heartbeat. The highest is not always the last, since messages can be duplicated.
 */
function addDeferred(deferred: Message[], message: Message): void {
  const last = deferred.at(-1);
  if (message.kind === 'append-response' && last?.kind === 'append-response' && last.to === message.to) {
    if (last.term === message.term && last.match > message.match) return;
    deferred.pop();
  }
  deferred.push(message);
}
