/**
 * Turns the results of a probe into the status that is reported to the managers.
 *
 * Each change of that status is a Raft write, and the container controls the results. Two delays therefore bound the
 * rate of changes, and both double with each use: a flapping task waits before it is ready again, and a new message for
 * an unchanged state waits for the previous one. The loss of readiness is never delayed.
 */
import { type BackoffPolicy, backoffDelay, type Instant } from '../../base/index.ts';
import { MAX_PROBE_MESSAGE, type Probe, type ProbeStatus, type ProbeStatuses } from '../../model/index.ts';
import type { ProbeResult } from '../dependencies.ts';

/** A task may lose its readiness this many times before it counts as flapping. */
const UNDAMPED_LOSSES = 2;
/** Each failover can cost every member of a service with a primary its readiness, and a delay would prolong the next outage. */
const UNDAMPED_MEMBER_LOSSES = 30;
const FLAP_BACKOFF: BackoffPolicy = { initialMs: 10_000, maxMs: 120_000 };
const MESSAGE_BACKOFF: BackoffPolicy = { initialMs: 1_000, maxMs: 120_000 };
/** Both delays start over when the status has not changed for this long, in milliseconds. */
const STABLE_MS = 600_000;
/** A probe also cannot run just after its container has exited, which is not worth a report. */
const ERROR_THRESHOLD = 3;
/** A readiness probe that has not passed yet starts at the shorter interval, and slows down to the longer one. In milliseconds. */
const MIN_START_INTERVAL_MS = 100;
const MAX_START_INTERVAL_MS = 1_000;

export const PENDING: ProbeStatus = { State: 'pending', Message: 'no result yet' };

/** Returns the statuses of probes that have not run yet, or `undefined` if there are no probes. */
export function pendingStatuses(probes: readonly Probe[] = []): ProbeStatuses | undefined {
  return probes.length === 0 ? undefined : Object.fromEntries(probes.map(({ kind }) => [kind, PENDING]));
}

type TrackedProbe = Omit<Probe, 'target' | 'timeoutMs'>;

export class ProbeTracker {
  readonly #probe: TrackedProbe;
  readonly #startedAt: Instant;
  readonly #undampedLosses: number;
  #status: ProbeStatus;
  #changedAt: Instant;
  /** The numbers of consecutive results. An error of the node interrupts neither successes nor failures. */
  #successes = 0;
  #failures = 0;
  #errors = 0;
  #losses = 0;
  #heldUntil = Number.NEGATIVE_INFINITY;
  #messages = 0;
  #nextMessageAt = Number.NEGATIVE_INFINITY;

  /**
   * @param status The status that an earlier agent process reported, if any.
   * @param isMember Whether the task has a primary probe.
   */
  constructor(probe: TrackedProbe, now: Instant, status = PENDING, isMember = false) {
    this.#undampedLosses = isMember ? UNDAMPED_MEMBER_LOSSES : UNDAMPED_LOSSES;
    this.#probe = probe;
    this.#status = status;
    this.#startedAt = now;
    this.#changedAt = now;
  }

  /**
   * Returns the time until the next probe, in milliseconds. A task that has never been ready is probed early, so that
   * the wait adds at most a quarter to the time that it takes to start. Its failures count toward no threshold.
   */
  delayMs(now: Instant): number {
    const { kind, intervalMs } = this.#probe;
    const isStarting = kind === 'Readiness' && this.#status.State === 'pending';
    if (!isStarting) return intervalMs;
    // Successes and errors do count toward thresholds, which would mean little if they were reached within moments.
    const isCounting = this.#successes > 0 || this.#errors > 0;
    const earlyMs = isCounting ? MAX_START_INTERVAL_MS : Math.max(MIN_START_INTERVAL_MS, (now - this.#startedAt) / 4);
    return Math.min(intervalMs, MAX_START_INTERVAL_MS, earlyMs);
  }

  /** Records a result, and returns the new status if it must be reported. */
  record(result: ProbeResult, now: Instant): ProbeStatus | undefined {
    if (now - this.#changedAt >= STABLE_MS) {
      this.#losses = 0;
      this.#messages = 0;
    }
    const next = this.#statusAfter({ ...result, message: result.message.slice(0, MAX_PROBE_MESSAGE) }, now);
    const current = this.#status;
    if (next === undefined) return undefined;
    if (next.State === current.State) {
      const isSame = next.Message === current.Message && next.CannotRun === current.CannotRun;
      if (isSame || now < this.#nextMessageAt) return undefined;
      this.#nextMessageAt = now + backoffDelay(MESSAGE_BACKOFF, this.#messages++);
    } else if (next.State === 'failing') {
      this.#losses++;
      const flaps = this.#losses - this.#undampedLosses;
      if (flaps > 0) this.#heldUntil = now + backoffDelay(FLAP_BACKOFF, flaps - 1);
    }
    this.#status = next;
    this.#changedAt = now;
    return next;
  }

  /** Returns `undefined` for a result that disagrees with the state but has not reached its threshold. */
  #statusAfter({ outcome, message: Message }: ProbeResult, now: Instant): ProbeStatus | undefined {
    const { kind, successThreshold, failureThreshold, startPeriodMs } = this.#probe;
    const { State } = this.#status;
    // A fault of the node says nothing about the task, so it must not stop the task or take away its traffic.
    if (outcome === 'error') return ++this.#errors >= ERROR_THRESHOLD ? { State, Message, CannotRun: true } : undefined;
    this.#errors = 0;
    if (outcome === 'success') {
      this.#failures = 0;
      this.#successes++;
      if (State === 'passing') return { State, Message };
      if (this.#successes < successThreshold) return undefined;
      if (now < this.#heldUntil) return { State, Message: 'the probe is flapping, so its return is delayed' };
      return { State: 'passing', Message };
    }
    this.#successes = 0;
    // A task that has never been ready has no readiness to lose.
    const isStarting = State === 'pending' && (kind === 'Readiness' || now < this.#startedAt + startPeriodMs);
    if (isStarting || State === 'failing') return { State, Message };
    return ++this.#failures >= failureThreshold ? { State: 'failing', Message } : undefined;
  }
}
