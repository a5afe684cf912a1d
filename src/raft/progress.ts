import type { Snapshot } from './entry.ts';
import type { Settings } from './settings.ts';

/** A snapshot on its way to a follower. */
export interface SnapshotTransfer {
  readonly snapshot: Snapshot;
  /** Chunks below this number are stored there. */
  stored: number;
  /** Chunks below this number were asked of the shell. */
  sent: number;
  /** Since the follower stored something. */
  quietTicks: number;
  /** After so long something may be lost. */
  patienceTicks: number;
  /** The first chunk that the follower lacks is to be sent again. */
  isDoubted: boolean;
}

/**
 * What a leader knows of one member's log.
 *
 *            accepted                     rejected, or disconnected
 *   probe ──────────────► replicate ──────────────────────────────► probe
 *     └── the log does not reach back so far ──► snapshot ── stored, or failed ──► probe
 *
 * `probe`: one message at a time asks where the logs agree. `replicate`: entries are sent without waiting for answers, as many as the
 * window allows. `snapshot`: chunks are, and no entries.
 */
export class Progress {
  state: 'probe' | 'replicate' | 'snapshot' = 'probe';
  /** The member's log is this leader's up to here, durably. */
  match = 0;
  /** The first entry that was not sent. */
  next: number;
  /** The highest commit index that was sent. */
  sentCommit = 0;
  /** In `probe`: the question was asked. It is asked again, without entries, once the member showed itself and did not answer. */
  isAsked = false;
  /** What was sent may be lost: an empty append finds out. */
  isDoubted = false;
  /** Whether `match` moved since the last heartbeat was answered. */
  hasMoved = true;
  transfer: SnapshotTransfer | undefined;
  /** Since anything came from this member. A new one begins as if it had spoken: it had no occasion to, but for the last leader. */
  quietTicks = 0;
  /** For how long it has lacked committed entries and stored none, as with a full disk: heartbeats are answered all the same. */
  stalledTicks = 0;
  readonly inFlight: InFlight;

  constructor(next: number, { inFlightMessages, inFlightBytes }: Settings) {
    this.next = next;
    this.inFlight = new InFlight(inFlightMessages, inFlightBytes);
  }

  /** The member holds everything up to `match`. Returns whether that is news. */
  accept(match: number): boolean {
    const isNews = match > this.match;
    this.isDoubted = false;
    if (isNews) {
      this.match = match;
      this.hasMoved = true;
      this.stalledTicks = 0;
      this.next = Math.max(this.next, match + 1);
      this.inFlight.acknowledge(match);
    }
    if (this.state === 'probe' && match >= this.match) this.#enter('replicate', match + 1);
    return isNews;
  }

  /**
   * The member does not hold the entry at `previous`; the logs may agree at `hint`. Answers to what was sent before the last change of
   * mind say nothing new and are passed over. One that lacks the last entry that it held for certain has lost its disk, and gets all anew.
   */
  reject(previous: number, hint: number): void {
    if (this.state === 'snapshot' || previous < this.match) return;
    if (this.state === 'probe' && previous !== this.next - 1) return;
    if (previous === this.match) {
      if (this.state !== 'probe') return;
      this.match = Math.min(this.match, hint);
    }
    this.#enter('probe', Math.max(this.match + 1, Math.min(previous, hint + 1)));
  }

  /** What is on the way may be lost. */
  disconnected(): void {
    if (this.state === 'replicate') this.#enter('probe', this.match + 1);
  }

  /**
   * Heartbeats get through: so would an answer to what was sent before the last one. A slow disk keeps answers back too, so this only asks
   * again. A member that was away asks for that by being back.
   */
  heartbeatAnswered(wasAway: boolean): void {
    this.isDoubted = wasAway || !this.hasMoved;
    this.hasMoved = false;
  }

  startSnapshot(snapshot: Snapshot, patienceTicks: number): void {
    this.#enter('snapshot', snapshot.index + 1);
    this.transfer = { snapshot, stored: 0, sent: 0, quietTicks: 0, patienceTicks, isDoubted: false };
  }

  /** The snapshot is in place, or was given up: the next answer tells where to go on. */
  endSnapshot(): void {
    this.#enter('probe', this.match + 1);
  }

  sentEntries(lastIndex: number, bytes: number): void {
    this.next = lastIndex + 1;
    this.inFlight.add(lastIndex, bytes);
  }

  #enter(state: Progress['state'], next: number): void {
    this.state = state;
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, next - 1);
    this.isAsked = false;
    this.isDoubted = false;
    this.hasMoved = true;
    this.transfer = undefined;
    this.inFlight.clear();
  }
}

/** Messages with entries that a follower has not answered: how many, how large. A follower that is slow or gone gets no more than fits. */
export class InFlight {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  /** Last index and bytes of each message, in the order in which they were sent; a ring, since every entry of the cluster passes here. */
  readonly #lastIndexes: number[] = [];
  readonly #bytes: number[] = [];
  #start = 0;
  #count = 0;
  #totalBytes = 0;

  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  get count(): number {
    return this.#count;
  }

  /** One message may exceed the bytes: an entry that is larger than the limit still has to go. */
  get isFull(): boolean {
    return this.#count >= this.#maxMessages || this.#totalBytes >= this.#maxBytes;
  }

  add(lastIndex: number, bytes: number): void {
    const at = (this.#start + this.#count) % this.#maxMessages;
    this.#lastIndexes[at] = lastIndex;
    this.#bytes[at] = bytes;
    this.#count++;
    this.#totalBytes += bytes;
  }

  /** Forgets the messages whose entries the follower holds. */
  acknowledge(match: number): void {
    while (this.#count > 0 && (this.#lastIndexes[this.#start] ?? 0) <= match) {
      this.#totalBytes -= this.#bytes[this.#start] ?? 0;
      this.#start = (this.#start + 1) % this.#maxMessages;
      this.#count--;
    }
  }

  clear(): void {
    this.#start = 0;
    this.#count = 0;
    this.#totalBytes = 0;
  }
}
