import type { Cancel, Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import type { DispatcherOptions } from '../options.ts';

/** The number of sessions that may be between their request and the commit of their registration. */
export const MAX_OPENING_SESSIONS = 64;
/** A session stops counting as opening after this time, so that nodes can connect while nothing can be written. */
const MAX_OPENING_MS = 10_000;
/** How long a request waits for its turn. An agent gives up after 5 seconds, and the opening needs some of those. */
export const MAX_QUEUE_WAIT_MS = 2_000;
/** The range of the delay after which a deferred node returns. Its idle connection stays open for longer than that. */
const MIN_RETRY_MS = 500;
const MAX_RETRY_MS = 10_000;
/** A deferred node that has not returned after this time has failed. */
const DEFERRAL_LIFETIME_MS = 20_000;

export type Turn =
  | { readonly kind: 'admitted'; readonly release: () => void }
  | { readonly kind: 'deferred'; readonly retryAfterMs: number };

export const IMMEDIATE_TURN: Turn = { kind: 'admitted', release: () => undefined };

/**
 * Limits the sessions that open at the same time. A place is free again once the registration is committed, so the rate of
 * admissions follows the speed of this manager and of the leader.
 */
export class AdmissionQueue {
  readonly #options: Pick<DispatcherOptions, 'clock' | 'random'>;
  /** A node holds at most one place, however many requests it sends. */
  readonly #opening = new Set<NodeId>();
  /** The functions that admit the waiting requests, oldest first. */
  readonly #waiting = new Set<() => void>();
  /** The nodes that were deferred or gave up waiting, each with the timer that forgets it. */
  readonly #deferred = new Map<NodeId, Cancel>();
  #lastOpeningMs = 0;

  constructor(options: Pick<DispatcherOptions, 'clock' | 'random'>) {
    this.#options = options;
  }

  get deferredNodes(): number {
    return this.#deferred.size;
  }

  /** Waits briefly for a place. An admitted caller must release it. */
  enter(nodeId: NodeId): Promise<Turn> {
    if (this.#opening.size < MAX_OPENING_SESSIONS) return Promise.resolve(this.#admit(nodeId));
    return new Promise((resolve) => {
      const admit = () => {
        cancelTimeout();
        resolve(this.#admit(nodeId));
      };
      const cancelTimeout = this.#options.clock.after(MAX_QUEUE_WAIT_MS, () => {
        this.#waiting.delete(admit);
        resolve(this.#defer(nodeId));
      });
      this.#waiting.add(admit);
    });
  }

  /** Counts a node as deferred until it has a session, or has not requested one for a while. */
  expect(nodeId: NodeId): void {
    this.forget(nodeId);
    const cancelExpiry = this.#options.clock.after(DEFERRAL_LIFETIME_MS, () => this.forget(nodeId));
    this.#deferred.set(nodeId, cancelExpiry);
  }

  /** Stops expecting a node, because it has a session with some manager. */
  forget(nodeId: NodeId): void {
    this.#deferred.get(nodeId)?.();
    this.#deferred.delete(nodeId);
  }

  #admit(nodeId: NodeId): Turn {
    if (this.#opening.has(nodeId)) return IMMEDIATE_TURN;
    const { clock } = this.#options;
    const admittedAt = clock.now();
    let isReleased = false;
    const release = () => {
      if (isReleased) return;
      isReleased = true;
      cancelTimeout();
      this.#release(nodeId, admittedAt);
    };
    const cancelTimeout = clock.after(MAX_OPENING_MS, release);
    this.#opening.add(nodeId);
    return { kind: 'admitted', release };
  }

  #release(nodeId: NodeId, admittedAt: Instant): void {
    this.#opening.delete(nodeId);
    this.#lastOpeningMs = this.#options.clock.now() - admittedAt;
    for (const admit of this.#waiting) {
      if (this.#opening.size >= MAX_OPENING_SESSIONS) return;
      this.#waiting.delete(admit);
      admit();
    }
  }

  /** Spreads the returns over the time that all deferred nodes will take at the current rate. */
  #defer(nodeId: NodeId): Turn {
    const { random } = this.#options;
    this.expect(nodeId);
    const rounds = this.#deferred.size / MAX_OPENING_SESSIONS;
    const backlogMs = Math.ceil(rounds * Math.max(MAX_QUEUE_WAIT_MS, this.#lastOpeningMs));
    const retryAfterMs = MIN_RETRY_MS + random.below(Math.min(backlogMs, MAX_RETRY_MS - MIN_RETRY_MS));
    return { kind: 'deferred', retryAfterMs };
  }
}
