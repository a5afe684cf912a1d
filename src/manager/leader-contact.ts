import type { Cancel, Clock, Instant } from '../base/index.ts';
import type { ReplicatedLog } from '../replication/index.ts';

/** The interval between probes. */
const PROBE_INTERVAL_MS = 1_000;

/**
 * How long contact lasts without a successful probe. This is longer than an election, but short enough for this
 * manager's agents to find another manager before the leader marks them down.
 */
export const CONTACT_TIMEOUT_MS = 5_000;

export interface LeaderContactOptions {
  readonly log: Pick<ReplicatedLog, 'readBarrier'>;
  readonly clock: Clock;
  /** Returns the process uptime, which excludes time during which the process was suspended. */
  readonly uptimeNow: () => Instant;
  readonly onEstablished: () => void;
  readonly onLost: () => void;
}

/**
 * Tracks whether this manager has two-way connectivity with the cluster.
 *
 * The probe is a read barrier. It succeeds only if a leader with a quorum responds and this manager has applied all
 * entries up to that point. A leader is in contact for as long as it leads.
 */
export class LeaderContact {
  readonly #options: LeaderContactOptions;
  #isEstablished = false;
  /** When the last successful probe was sent. */
  #lastProbeSentAt: Instant = 0;
  #isStopped = false;
  #cancelProbeTimer: Cancel = () => undefined;
  #cancelExpiryTimer: Cancel = () => undefined;

  constructor(options: LeaderContactOptions) {
    this.#options = options;
  }

  get isEstablished(): boolean {
    return this.#isEstablished;
  }

  /** Starts probing. Resolves when the first probe has succeeded or failed. */
  async start(): Promise<void> {
    await this.#probe();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelProbeTimer();
    this.#cancelExpiryTimer();
  }

  async #probe(): Promise<void> {
    const { uptimeNow, clock, log } = this.#options;
    const sentAt = uptimeNow();
    // The specific error is irrelevant, because any failure means that the leader did not respond.
    const [result] = await Promise.allSettled([log.readBarrier()]);
    if (this.#isStopped) return;
    if (result.status === 'fulfilled') this.#onProbeSucceeded(sentAt);
    // A probe that succeeded too late says nothing about the current state, so retry immediately.
    const isLate = result.status === 'fulfilled' && !this.#isEstablished;
    this.#cancelProbeTimer = clock.after(isLate ? 0 : PROBE_INTERVAL_MS, () => void this.#probe());
  }

  #onProbeSucceeded(sentAt: Instant): void {
    this.#lastProbeSentAt = sentAt;
    if (this.#isEstablished || this.#remainingMs() <= 0) return;
    this.#isEstablished = true;
    this.#checkExpiry();
    this.#options.onEstablished();
  }

  #remainingMs(): number {
    return this.#lastProbeSentAt + CONTACT_TIMEOUT_MS - this.#options.uptimeNow();
  }

  #checkExpiry(): void {
    const remainingMs = this.#remainingMs();
    if (remainingMs > 0) {
      this.#cancelExpiryTimer = this.#options.clock.after(remainingMs, () => this.#checkExpiry());
      return;
    }
    this.#isEstablished = false;
    this.#options.onLost();
  }
}
