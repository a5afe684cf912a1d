import { type Cancel, type Clock, RucheError } from '../../base/index.ts';
import type { Effects, Raft } from '../../raft/index.ts';
import { replicationError } from '../errors.ts';

/**
 * How long the leader may delay telling followers about a new commit index, in milliseconds.
 *
 * Under load, the next append carries the commit index. A separate message would cost the leader one more write for
 * every entry (see the `raft` benchmark).
 */
const COMMIT_NOTICE_DELAY_MS = 5;

export interface RaftRunnerOptions {
  readonly raft: Raft;
  readonly clock: Clock;
  readonly appliedIndex: () => number;
  /** Performs the I/O that the core requests. */
  readonly onEffects: (effects: Effects) => void;
  /** Called once, after the runner has stopped because of an unrecoverable error. */
  readonly onFailure: (error: Error) => void;
}

/**
 * Owns the pure Raft core and feeds it inputs. An input changes the core immediately. The resulting effects are
 * collected in a later microtask, so that inputs that arrive together share their disk writes and messages.
 */
export class RaftRunner {
  readonly #options: RaftRunnerOptions;
  #isFlushScheduled = false;
  #isStopped = false;
  #failure: Error | undefined;
  /** The highest index that a follower is waiting for. Commit notices are not delayed until it is applied. */
  #awaitedIndex = 0;
  #isCommitNoticeDue = false;
  #cancelCommitNotice: Cancel | undefined;

  constructor(options: RaftRunnerOptions) {
    this.#options = options;
  }

  /** The state of the core. Use `request` or `notify` to change it. */
  get state(): Pick<Raft, 'role' | 'term' | 'leader' | 'status' | 'isQuorumLost' | 'removedAt' | 'snapshotAt'> {
    return this.#options.raft;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  get failure(): Error | undefined {
    return this.#failure;
  }

  /** Runs an operation that the core may reject. A rejection is thrown to the caller, and other errors are fatal. */
  request<T>(operation: (raft: Raft) => T): T {
    if (this.#isStopped) throw this.#failure ?? replicationError('manager-stopping');
    this.#scheduleFlush();
    try {
      return operation(this.#options.raft);
    } catch (error) {
      if (error instanceof RucheError) throw error;
      this.fail(error);
      throw replicationError('outcome-unknown', { cause: error });
    }
  }

  /** Reports an event to the core. The core never rejects an event, so every error is fatal for this member. */
  notify(event: (raft: Raft) => void): void {
    if (this.#isStopped) return;
    this.#scheduleFlush();
    try {
      event(this.#options.raft);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Announces the commit of the entry at `index` without delay, because a follower is waiting for it. */
  expediteCommit(index: number): void {
    this.#awaitedIndex = index;
  }

  /** Collects and performs the pending effects. */
  flush(): void {
    const { raft, appliedIndex, onEffects } = this.#options;
    this.#isFlushScheduled = false;
    if (this.#isStopped) return;
    try {
      const mayDelayCommitNotice = !this.#isCommitNoticeDue && this.#awaitedIndex <= appliedIndex();
      const effects = raft.takeEffects(mayDelayCommitNotice);
      this.#isCommitNoticeDue = false;
      if (effects.isCommitNoticeDelayed) this.#startCommitNoticeTimer();
      else this.#stopCommitNoticeTimer();
      onEffects(effects);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Stops the runner because the log or the state can no longer be trusted. */
  fail(error: unknown): void {
    if (this.#isStopped) return;
    this.#failure = error instanceof Error ? error : new Error(String(error));
    this.stop();
    this.#options.onFailure(this.#failure);
  }

  /** Stops accepting inputs and producing effects. */
  stop(): void {
    this.#isStopped = true;
    this.#stopCommitNoticeTimer();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled || this.#isStopped) return;
    this.#isFlushScheduled = true;
    void Promise.resolve().then(() => this.flush());
  }

  #startCommitNoticeTimer(): void {
    this.#cancelCommitNotice ??= this.#options.clock.after(COMMIT_NOTICE_DELAY_MS, () => {
      this.#cancelCommitNotice = undefined;
      this.#isCommitNoticeDue = true;
      this.#scheduleFlush();
    });
  }

  #stopCommitNoticeTimer(): void {
    this.#cancelCommitNotice?.();
    this.#cancelCommitNotice = undefined;
  }
}
