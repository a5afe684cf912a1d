import { type Cancel, type Clock, formatMs, messageOf } from '../../base/index.ts';
import type { Entry, MemberId } from '../../raft/index.ts';
import { type Leadership, LeadershipNotifier } from '../replicated-log.ts';
import type { ManagerLog } from '../runtime.ts';
import type { RaftRunner } from './raft-runner.ts';

/** How long a leader that is shutting down waits for a successor, in milliseconds. */
const TRANSFER_TIMEOUT_MS = 2_000;

export interface LeadershipTrackerOptions {
  readonly id: MemberId;
  readonly runner: RaftRunner;
  readonly clock: Clock;
  readonly log: ManagerLog;
  /** Called before the listeners when the term of a known leader ends. */
  readonly onLeaderLost: (formerLeader: string) => void;
}

/**
 * Derives the leadership that the manager sees from the state of the Raft core. A member that wins an election is
 * reported as a candidate until it has applied every entry of the earlier terms, so that a leader never decides on
 * stale state.
 */
export class LeadershipTracker {
  readonly #options: LeadershipTrackerOptions;
  readonly #notifier: LeadershipNotifier;
  /** The last term in which this member was the leader and had applied all earlier entries. */
  #readyTerm = 0;

  constructor(options: LeadershipTrackerOptions) {
    this.#options = options;
    this.#notifier = new LeadershipNotifier(this.#derive());
  }

  get current(): Leadership {
    return this.#notifier.current;
  }

  subscribe(listener: (leadership: Leadership) => void): Cancel {
    return this.#notifier.subscribe(listener);
  }

  /** A new leader first appends a no-op. Once that is applied, so is everything that was committed before. */
  onApplied(entries: readonly Entry[]): void {
    const { role, term } = this.#options.runner.state;
    if (role !== 'leader' || !entries.some((entry) => entry.kind === 'no-op' && entry.term === term)) return;
    this.#readyTerm = term;
    this.refresh();
  }

  /** Notifies the listeners if the leadership has changed. */
  refresh(): void {
    const { log, onLeaderLost } = this.#options;
    const before = this.current;
    const after = this.#derive();
    const isSameLeader = after.leader === before.leader && after.term === before.term;
    if (isSameLeader && after.role === before.role) return;
    if (!isSameLeader && before.leader !== undefined) onLeaderLost(before.leader);
    if (after.role !== before.role) log.info({ ...after }, 'leadership changed');
    this.#notifier.publish(after);
  }

  /** Starts a leadership transfer. Throws if no other member can take over. */
  transfer(): void {
    this.#options.runner.request((raft) => raft.transferLeadership());
  }

  /** Transfers leadership and waits until it is lost or the timeout expires. A failed transfer is only logged. */
  async stepDown(): Promise<void> {
    const { id, clock, log } = this.#options;
    const logFailure = (reason: string) => log.info({ reason }, 'failed to transfer leadership');
    try {
      this.transfer();
    } catch (error) {
      logFailure(messageOf(error));
      return;
    }
    await new Promise<void>((resolve) => {
      const cancelTimer = clock.after(TRANSFER_TIMEOUT_MS, () => {
        logFailure(`no member took over within ${formatMs(TRANSFER_TIMEOUT_MS)}`);
        done();
      });
      const unsubscribe = this.subscribe(({ leader }) => {
        if (leader !== id) done();
      });
      const done = () => {
        cancelTimer();
        unsubscribe();
        resolve();
      };
    });
  }

  #derive(): Leadership {
    const { state, isStopped } = this.#options.runner;
    const { role, term, leader } = state;
    const leaderField = leader === undefined || isStopped ? {} : { leader };
    if (isStopped || role === 'follower') return { role: 'follower', term, ...leaderField };
    return { role: role === 'leader' && this.#readyTerm === term ? 'leader' : 'candidate', term, ...leaderField };
  }
}
