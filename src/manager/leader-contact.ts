import type { Cancel, Clock, Instant } from '../base/index.ts';
import type { ReplicatedLog } from '../replication/index.ts';

/** Between two questions, ms. */
const ASK_MS = 1_000;

/**
 * How long a manager goes on without an answer, ms: longer than an election takes, and short enough for its agents to find another manager before
 * the leader gives them up.
 */
export const CONTACT_TIMEOUT_MS = 5_000;

export interface LeaderContactOptions {
  readonly log: Pick<ReplicatedLog, 'readBarrier'>;
  readonly clock: Clock;
  /** Time in which this process ran. */
  readonly awakeNow: () => Instant;
  readonly onMade: () => void;
  readonly onLost: () => void;
}

/**
 * Whether this manager and the cluster reach each other, in both directions: a read barrier says so, for its answer comes from a leader that
 * a majority follows, and everything up to it is applied here. Who leads has contact with itself as long as it does.
 */
export class LeaderContact {
  readonly #options: LeaderContactOptions;
  #isMade = false;
  /** When the last question that was answered was asked. */
  #askedAt: Instant = 0;
  #isOver = false;
  #stopAsking: Cancel = () => undefined;
  #stopWaiting: Cancel = () => undefined;

  constructor(options: LeaderContactOptions) {
    this.#options = options;
  }

  get isMade(): boolean {
    return this.#isMade;
  }

  /** Begins to ask; resolves with the first answer, or refusal. */
  async begin(): Promise<void> {
    await this.#ask();
  }

  stop(): void {
    this.#isOver = true;
    this.#stopAsking();
    this.#stopWaiting();
  }

  async #ask(): Promise<void> {
    const { awakeNow, clock, log } = this.#options;
    const askedAt = awakeNow();
    // What it is refused with says no more than that there is no answer.
    const [answer] = await Promise.allSettled([log.readBarrier()]);
    if (this.#isOver) return;
    if (answer.status === 'fulfilled') this.#answered(askedAt);
    // One that waited for a leader says nothing of now: it is asked again at once.
    const isLate = answer.status === 'fulfilled' && !this.#isMade;
    this.#stopAsking = clock.after(isLate ? 0 : ASK_MS, () => void this.#ask());
  }

  #answered(askedAt: Instant): void {
    this.#askedAt = askedAt;
    if (this.#isMade || this.#leftMs() <= 0) return;
    this.#isMade = true;
    this.#wait();
    this.#options.onMade();
  }

  #leftMs(): number {
    return this.#askedAt + CONTACT_TIMEOUT_MS - this.#options.awakeNow();
  }

  #wait(): void {
    const leftMs = this.#leftMs();
    if (leftMs > 0) {
      this.#stopWaiting = this.#options.clock.after(leftMs, () => this.#wait());
      return;
    }
    this.#isMade = false;
    this.#options.onLost();
  }
}
