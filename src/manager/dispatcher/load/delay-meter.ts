import type { Cancel, Clock, Instant } from '../../../base/index.ts';

const SAMPLE_INTERVAL_MS = 500;
/** A delay is forgotten after this many milliseconds. Its effects, such as the backoff of an agent, outlast it. */
const WINDOW_MS = 30_000;
/** A single delay, such as a pause or a network outage, is not overload. It counts for this many times its own length. */
const SINGLE_DELAY_LIFETIMES = 2;
/** A healthy manager runs a timer, and completes a read barrier, within these times. Only the excess counts. */
const NORMAL_TIMER_DELAY_MS = 200;
const NORMAL_BARRIER_MS = 500;
/** The most that one measurement counts, so that a single pause of the process does not look like lasting overload. */
const MAX_SAMPLE_MS = 10_000;
/** What a sample counts at least while writes are queuing up. */
const BACKLOG_SAMPLE_MS = 250;

/** Adds up the time by which this manager has recently been late. */
export class DelayMeter {
  readonly #clock: Clock;
  readonly #hasBacklog: () => boolean;
  #samples: { readonly at: Instant; readonly ms: number }[] = [];
  #dueAt: Instant = Number.POSITIVE_INFINITY;
  #cancel: Cancel = () => undefined;

  constructor(clock: Clock, hasBacklog: () => boolean) {
    this.#clock = clock;
    this.#hasBacklog = hasBacklog;
  }

  /** The sum of the recent delays, in whole milliseconds. It is zero on a manager that keeps up. */
  get delayMs(): number {
    // The timer of a node's deadline may run before that of the next sample.
    const overdueMs = this.#overdueMs();
    if (overdueMs === 0 && this.#hasRecoveredFromSingleDelay()) return 0;
    return this.#samples.reduce((sum, { ms }) => sum + ms, overdueMs);
  }

  start(): void {
    this.#dueAt = this.#clock.now() + SAMPLE_INTERVAL_MS;
    this.#cancel = this.#clock.after(SAMPLE_INTERVAL_MS, () => {
      const now = this.#clock.now();
      this.#samples = this.#samples.filter(({ at }) => now - at < WINDOW_MS);
      this.#add(Math.max(this.#overdueMs(), this.#hasBacklog() ? BACKLOG_SAMPLE_MS : 0));
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
    this.#dueAt = Number.POSITIVE_INFINITY;
  }

  /** A read barrier shows what timers do not: a busy Raft thread, and entries that wait to be applied. */
  recordBarrier(durationMs: number): void {
    this.#add(durationMs - NORMAL_BARRIER_MS);
  }

  #hasRecoveredFromSingleDelay(): boolean {
    const [first, second] = this.#samples;
    if (first === undefined || second !== undefined) return false;
    return this.#clock.now() - first.at >= SINGLE_DELAY_LIFETIMES * first.ms;
  }

  #overdueMs(): number {
    const excessMs = Math.ceil(this.#clock.now() - this.#dueAt - NORMAL_TIMER_DELAY_MS);
    return Math.min(Math.max(0, excessMs), MAX_SAMPLE_MS);
  }

  #add(ms: number): void {
    if (ms > 0) this.#samples.push({ at: this.#clock.now(), ms: Math.min(Math.ceil(ms), MAX_SAMPLE_MS) });
  }
}
