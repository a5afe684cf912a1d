import type { Snapshot } from './entry.ts';
import type { Settings } from './settings.ts';

/** The state of a snapshot that is being sent to a follower. */
export interface SnapshotTransfer {
  readonly snapshot: Snapshot;
  /** The follower has stored all chunks below this number. */
  stored: number;
  /** The driver was asked to send all chunks below this number. */
  sent: number;
  /** Ticks since the follower last acknowledged a chunk. */
  elapsedTicks: number;
  /** After this many ticks, a chunk is presumed lost. */
  timeoutTicks: number;
  /** Whether to resend the first unacknowledged chunk. */
  shouldResend: boolean;
}

/**
 * The leader's view of one member's log. The states are those of etcd:
 * - `probe`: sends one append at a time to find where the logs match. Moves to `replicate` when one is accepted, or to
 *   `snapshot` if the needed entries were compacted.
 * - `replicate`: pipelines entries up to the in-flight limit. Moves to `probe` on a rejection or disconnect.
 * - `snapshot`: sends snapshot chunks and no entries. Moves to `probe` when the transfer completes or fails.
 */
export class Progress {
  state: 'probe' | 'replicate' | 'snapshot' = 'probe';
  /** The member has persisted the leader's log up to this index. */
  match = 0;
  /** The index of the next entry to send. */
  next: number;
  /** The highest commit index that was sent. */
  sentCommit = 0;
  /** Whether the probe was sent. It is repeated without entries if the member responds only to heartbeats. */
  isProbeSent = false;
  /** Whether sent entries may have been lost. An empty append checks this. */
  isLossSuspected = false;
  /** Whether `match` has advanced since the last heartbeat response. */
  hasAdvanced = true;
  transfer: SnapshotTransfer | undefined;
  /**
   * Ticks since the last message from this member. It starts at 0 because a new leader has had no chance to hear from
   * anyone but its predecessor.
   */
  inactiveTicks = 0;
  /**
   * Ticks for which the member has lacked committed entries without persisting any. This detects a full disk, since
   * such a member still responds to heartbeats.
   */
  stalledTicks = 0;
  readonly inFlight: Inflights;

  constructor(next: number, { inFlightMessages, inFlightBytes }: Settings) {
    this.next = next;
    this.inFlight = new Inflights(inFlightMessages, inFlightBytes);
  }

  /** Records that the member has all entries up to `match`. Returns whether the match index advanced. */
  accept(match: number): boolean {
    const isAdvance = match > this.match;
    this.isLossSuspected = false;
    if (isAdvance) {
      this.match = match;
      this.hasAdvanced = true;
      this.stalledTicks = 0;
      this.next = Math.max(this.next, match + 1);
      this.inFlight.acknowledge(match);
    }
    if (this.state === 'probe' && match >= this.match) this.#enter('replicate', match + 1);
    return isAdvance;
  }

  /**
   * Records that the member lacks the entry at `previous` and that the logs may match at `hint`. Stale rejections of
   * appends sent before the last state change are ignored. A member that rejects an entry it had acknowledged has lost
   * its disk, so its match index is lowered.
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

  /** Handles a closed connection, on which in-flight appends may have been lost. */
  disconnected(): void {
    if (this.state === 'replicate') this.#enter('probe', this.match + 1);
  }

  /**
   * Suspects message loss if heartbeats are answered but the match index does not advance, or if the member was
   * unreachable. A slow disk has the same symptom, so this only triggers another empty append.
   */
  onHeartbeatResponse(wasUnreachable: boolean): void {
    this.isLossSuspected = wasUnreachable || !this.hasAdvanced;
    this.hasAdvanced = false;
  }

  startSnapshot(snapshot: Snapshot, timeoutTicks: number): void {
    this.#enter('snapshot', snapshot.index + 1);
    this.transfer = { snapshot, stored: 0, sent: 0, elapsedTicks: 0, timeoutTicks, shouldResend: false };
  }

  /** Returns to `probe` after the snapshot was installed or abandoned. The next response sets where to continue. */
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
    this.isProbeSent = false;
    this.isLossSuspected = false;
    this.hasAdvanced = true;
    this.transfer = undefined;
    this.inFlight.clear();
  }
}

/** The window of unacknowledged appends to one follower. Its limits keep a slow follower from being flooded. */
export class Inflights {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  /** The last index and size of each message, in send order. They are ring buffers because this is a hot path. */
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

  /** The last message may exceed the byte limit, so that an entry larger than the limit can still be sent. */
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

  /** Frees the messages whose entries the follower has acknowledged. */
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
