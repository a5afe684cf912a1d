import type { Random } from '../base/index.ts';
import type { Configuration, MemberId } from './configuration.ts';
import { hasQuorum } from './quorum.ts';

/** A read that can proceed once all entries up to `index` are applied locally. */
export interface ReadyRead {
  readonly requestId: number;
  readonly index: number;
}

const NONE_READY: readonly ReadyRead[] = [];

/**
 * Batches the ReadIndex requests of this member. All reads that start while a request is in flight share the next
 * request, so at most two request IDs are outstanding.
 */
export class LocalReads {
  #nextRequestId: number;
  /** The request ID that was handed to readers but not sent yet. */
  #queued: number | undefined;
  /** The request ID that is waiting for the leader's response. */
  #inFlight: number | undefined;
  #isSent = false;
  #elapsedTicks = 0;
  #ready: ReadyRead[] = [];
  readonly #retryTicks: number;

  /** IDs start at a random value, so that a delayed response from before a restart cannot match a new request. */
  constructor(random: Random, retryTicks: number) {
    this.#nextRequestId = random.below(2 ** 32) * 2 ** 20 + 1;
    this.#retryTicks = retryTicks;
  }

  start(): number {
    this.#queued ??= this.#nextRequestId++;
    return this.#queued;
  }

  /** Returns the request ID to send to the leader now, if any. Call it only when there is a leader. */
  nextToSend(): number | undefined {
    if (this.#inFlight === undefined) {
      this.#inFlight = this.#queued;
      this.#queued = undefined;
      this.#isSent = false;
    }
    if (this.#isSent) return undefined;
    this.#isSent = true;
    this.#elapsedTicks = 0;
    return this.#inFlight;
  }

  /** Handles the response to the in-flight request. Other responses are stale and ignored. */
  handleResponse({ requestId, index }: ReadyRead): void {
    if (requestId !== this.#inFlight) return;
    this.#inFlight = undefined;
    this.#ready.push({ requestId, index });
  }

  takeReady(): readonly ReadyRead[] {
    if (this.#ready.length === 0) return NONE_READY;
    const ready = this.#ready;
    this.#ready = [];
    return ready;
  }

  /** Causes the in-flight request to be sent again, for example to a new leader. */
  markUnsent(): void {
    this.#isSent = false;
  }

  /** Resends the request after a timeout, because it or its response may have been lost. */
  tick(): void {
    this.#elapsedTicks++;
    if (this.#elapsedTicks >= this.#retryTicks) this.#isSent = false;
  }
}

interface Round {
  readonly number: number;
  readonly index: number;
  readonly requests: ReadonlyMap<MemberId, number>;
}

/**
 * The leader's side of ReadIndex (thesis, 6.4), which makes reads linearizable without clocks. The leader records its
 * commit index, and a quorum then confirms that it is still the leader. One round serves all requests that arrived
 * before it started.
 */
export class ReadRounds {
  /** One request per member. A later request replaces the earlier one. */
  #queued = new Map<MemberId, number>();
  #current: Round | undefined;
  #number = 0;
  readonly #confirmed = new Map<MemberId, number>();

  /** The round number that heartbeats carry. A response confirms all rounds up to it. */
  get number(): number {
    return this.#number;
  }

  request(from: MemberId, requestId: number): void {
    this.#queued.set(from, requestId);
  }

  /** Starts a round if requests are waiting and none is in progress. Returns whether heartbeats must be sent now. */
  start(index: number): boolean {
    if (this.#current !== undefined || this.#queued.size === 0) return false;
    this.#number++;
    this.#current = { number: this.#number, index, requests: this.#queued };
    this.#queued = new Map();
    return true;
  }

  confirm(from: MemberId, round: number): void {
    this.#confirmed.set(from, Math.max(this.#confirmed.get(from) ?? 0, round));
  }

  /** Ends and returns the current round if a quorum has confirmed it. */
  finish(configuration: Configuration, self: MemberId): Round | undefined {
    const round = this.#current;
    if (round === undefined) return undefined;
    const isConfirmed = (id: MemberId) => id === self || (this.#confirmed.get(id) ?? 0) >= round.number;
    if (!hasQuorum(configuration, isConfirmed)) return undefined;
    this.#current = undefined;
    return round;
  }
}
