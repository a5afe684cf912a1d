import type { Cancel, Clock, Instant } from '../base/index.ts';
import type { ReplicatedLog } from '../replication/index.ts';

/** The interval between probes. */
const PROBE_INTERVAL_MS = 1_000;

/**
 * Contact lasts for two heartbeat periods without a successful probe, and at least for this long. That is longer than an
 * election, but a third of the time that this manager's agents have to find another manager before they are marked down.
 */
const MIN_TIMEOUT_MS = 5_000;
const TIMEOUT_PERIODS = 2;

export interface LeaderContactOptions {
  readonly log: Pick<ReplicatedLog, 'readBarrier' | 'leadership'>;
  readonly clock: Clock;
  /** Returns the process uptime, which excludes time during which the process was suspended. */
  readonly uptimeNow: () => Instant;
  /** Returns the cluster's current heartbeat period for agents, in milliseconds. */
  readonly heartbeatPeriodMs: () => number;
  /** Returns the milliseconds that are added to the timeout. A manager that is only slow must not close its sessions. */
  readonly extraTimeoutMs?: () => number;
  /** Called with the duration of each successful probe that did not have to wait for an election. */
  readonly onProbed?: (durationMs: number) => void;
  readonly onEstablished: () => void;
  readonly onLost: () => void;
}

/**
 * Tracks whether this manager has two-way connectivity with the cluster.
 *
 * The probe is a read barrier. It succeeds only if a leader with a quorum responds and this manager has applied all
 * entries up to that point. A leader stays in contact for as long as it leads, even if its probes are slow. It steps down
 * by itself when it loses the quorum, and closing its sessions would only add to the load that delays the probes.
 */
export class LeaderContact {
  readonly #options: LeaderContactOptions;
  #isEstablished = false;
  /** When the last successful probe was sent. */
  #lastProbeSentAt: Instant = 0;
  /** The same on the clock, which also counts the time during which this process was suspended. */
  #confirmedAt: Instant | undefined;
  #isStopped = false;
  #cancelProbeTimer: Cancel = () => undefined;
  #cancelExpiryTimer: Cancel = () => undefined;

  constructor(options: LeaderContactOptions) {
    this.#options = options;
  }

  get isEstablished(): boolean {
    return this.#isEstablished;
  }

  /** Returns the whole milliseconds since the last successful probe was sent, if there has been one. */
  confirmedAgoMs(): number | undefined {
    return this.#confirmedAt === undefined ? undefined : Math.ceil(this.#options.clock.now() - this.#confirmedAt);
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
    const [sentAt, sentAtOnClock] = [uptimeNow(), clock.now()];
    const { term, leader } = log.leadership();
    // The specific error is irrelevant, because any failure means that the leader did not respond.
    const [result] = await Promise.allSettled([log.readBarrier()]);
    if (this.#isStopped) return;
    if (result.status === 'fulfilled') {
      const hadSameLeader = this.#isEstablished && leader !== undefined && term === log.leadership().term;
      if (hadSameLeader) this.#options.onProbed?.(uptimeNow() - sentAt);
      this.#confirmedAt = sentAtOnClock;
      this.#onProbeSucceeded(sentAt);
    }
    // The interval includes the probe's own duration, so that slow responses use up as little of the timeout as possible.
    const delayMs = Math.max(0, sentAt + PROBE_INTERVAL_MS - uptimeNow());
    this.#cancelProbeTimer = clock.after(delayMs, () => void this.#probe());
  }

  #onProbeSucceeded(sentAt: Instant): void {
    this.#lastProbeSentAt = sentAt;
    if (this.#isEstablished || this.#remainingMs() <= 0) return;
    this.#isEstablished = true;
    this.#checkExpiry();
    this.#options.onEstablished();
  }

  #remainingMs(): number {
    const { heartbeatPeriodMs, uptimeNow, extraTimeoutMs } = this.#options;
    const timeoutMs = Math.max(MIN_TIMEOUT_MS, TIMEOUT_PERIODS * heartbeatPeriodMs()) + (extraTimeoutMs?.() ?? 0);
    return this.#lastProbeSentAt + timeoutMs - uptimeNow();
  }

  #checkExpiry(): void {
    const { clock, log } = this.#options;
    const remainingMs = this.#remainingMs();
    if (remainingMs > 0 || log.leadership().role === 'leader') {
      // The heartbeat period may be shortened in the meantime.
      const delayMs = remainingMs > 0 ? Math.min(remainingMs, MIN_TIMEOUT_MS) : PROBE_INTERVAL_MS;
      this.#cancelExpiryTimer = clock.after(delayMs, () => this.#checkExpiry());
      return;
    }
    this.#isEstablished = false;
    this.#options.onLost();
  }
}
