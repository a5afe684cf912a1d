import { assert } from '../base/index.ts';
import type { Entry, HardState, MemberId } from './entry.ts';
import type { RaftLog } from './log.ts';
import type { Message } from './messages.ts';

/** Entries of one write, but for one that is larger alone: what the log on disk takes at once, and no more than a disk writes in a tick. */
const MAX_BATCH_BYTES = 4 * 1024 * 1024;

/** What is to be made durable together. */
export interface PersistBatch {
  /** For `persisted`. Counts up. */
  readonly number: number;
  /** To be appended; the first replaces what the disk holds at its index, and all after it. */
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

interface InFlight {
  readonly number: number;
  /** The last entry of this batch that the log still holds as it was written. */
  lastIndex: number;
  readonly bytes: number;
  readonly waiting: Message[];
}

/**
 * What this member's disk has, what is being written, and the messages that promise it. A vote, an acknowledged entry and a call for votes
 * bind this member after a crash too: they wait here until everything that was there before them is durable.
 */
export class Persistence {
  /** Entries up to here survive a crash: this member's own say in what a majority holds. */
  #durableIndex: number;
  #handedIndex: number;
  #handedTerm: number;
  #handedVote: MemberId;
  #nextNumber = 1;
  readonly #inFlight: InFlight[] = [];
  #waiting: Message[] = [];
  #writingBytes = 0;

  constructor(lastIndex: number, term: number, vote: MemberId) {
    this.#durableIndex = lastIndex;
    this.#handedIndex = lastIndex;
    this.#handedTerm = term;
    this.#handedVote = vote;
  }

  get durableIndex(): number {
    return this.#durableIndex;
  }

  /** Entries that the disk was given and does not have yet. */
  get writingBytes(): number {
    return this.#writingBytes;
  }

  /** Keeps a message until all that was changed before it is durable. */
  defer(message: Message): void {
    addTo(this.#waiting, message);
  }

  /** The entries from `from` on are not the ones any more that were written, or are being written. */
  replacedFrom(from: number): void {
    this.#durableIndex = Math.min(this.#durableIndex, from - 1);
    this.#handedIndex = Math.min(this.#handedIndex, from - 1);
    for (const batch of this.#inFlight) batch.lastIndex = Math.min(batch.lastIndex, from - 1);
  }

  /** A snapshot that is durable took the place of the log. */
  restored(index: number): void {
    for (const batch of this.#inFlight) batch.lastIndex = 0;
    this.#durableIndex = index;
    this.#handedIndex = index;
  }

  /** What is to be written now, in order, and the messages that nothing keeps any more. */
  take(log: RaftLog, term: number, vote: MemberId): { batches: PersistBatch[]; released: readonly Message[] } {
    const waiting = this.#waiting;
    this.#waiting = [];
    const batches: PersistBatch[] = [];
    // What is committed is found out again after a crash: it alone is not worth a write.
    let isTold = term === this.#handedTerm && vote === this.#handedVote;
    while (!isTold || this.#handedIndex < log.lastIndex) {
      const entries =
        this.#handedIndex < log.lastIndex ? log.slice(this.#handedIndex + 1, log.lastIndex, MAX_BATCH_BYTES) : [];
      const number = this.#nextNumber++;
      const bytes = log.bytesBetween(this.#handedIndex, this.#handedIndex + entries.length);
      this.#handedIndex += entries.length;
      this.#writingBytes += bytes;
      this.#inFlight.push({ number, lastIndex: this.#handedIndex, bytes, waiting: [] });
      batches.push({ number, entries, hardState: { term, vote, commit: log.committed } });
      isTold = true;
    }
    this.#handedTerm = term;
    this.#handedVote = vote;
    const writing = this.#inFlight.at(-1);
    if (writing === undefined) return { batches, released: waiting };
    for (const message of waiting) addTo(writing.waiting, message);
    return { batches, released: [] };
  }

  /** Batches up to this one are durable. Returns the messages that waited for them. */
  persisted(number: number): readonly Message[] {
    assert(number < this.#nextNumber, 'only what was handed out is durable', { number });
    const released: Message[] = [];
    while (this.#inFlight[0] !== undefined && this.#inFlight[0].number <= number) {
      const batch = this.#inFlight.shift();
      if (batch === undefined) break;
      this.#writingBytes -= batch.bytes;
      this.#durableIndex = Math.max(this.#durableIndex, batch.lastIndex);
      released.push(...batch.waiting);
    }
    return released;
  }
}

/**
 * Of several acknowledgements that wait for the same write the highest says it all: behind a disk that hangs there is one for each heartbeat. It is
 * not always the last, for a message may come twice.
 */
function addTo(waiting: Message[], message: Message): void {
  const last = waiting.at(-1);
  if (message.kind === 'append-response' && last?.kind === 'append-response' && last.to === message.to) {
    if (last.term === message.term && last.match > message.match) return;
    waiting.pop();
  }
  waiting.push(message);
}
