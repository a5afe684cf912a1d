import type { MemberChange, MembershipView } from '../../control/index.ts';
import type { MemberId, MemberStatus, Status } from '../../raft/index.ts';
import { isStalled, type MemberLog, TICK_MS } from '../../replication/index.ts';

/** Reads and changes the Raft membership. Only `MemberReconciler` makes changes, following the roles of the nodes. */
export class RaftMembers {
  readonly #id: MemberId;
  readonly #log: Pick<MemberLog, 'changeMembers' | 'status' | 'transferLeadership'>;

  constructor(id: MemberId, log: Pick<MemberLog, 'changeMembers' | 'status' | 'transferLeadership'>) {
    this.#id = id;
    this.#log = log;
  }

  /** Returns this member's view of the Raft log and of the other members. */
  status(): Status {
    return this.#log.status();
  }

  /** Whether this member is the only voter, in which case no other member can have newer state. */
  isSoleVoter(): boolean {
    const { voters } = this.#log.status().configuration;
    return voters.length === 1 && voters[0] === this.#id;
  }

  /**
   * Returns the voters, learners and reachable members, including this one. Only the leader knows reachability. A
   * member is reachable if it responds and has, or will soon have, all committed entries.
   */
  membership(): MembershipView {
    const { voters, learners } = this.#log.status().configuration;
    return { leader: this.#id, voters, learners, reachable: this.#activeMembers((other) => !isStalled(other)) };
  }

  /** Returns the reachable members plus those with stalled disks, which still report on the nodes they own. */
  activeMembers(): ReadonlySet<MemberId> {
    return this.#activeMembers(() => true);
  }

  #activeMembers(predicate: (other: MemberStatus) => boolean): ReadonlySet<MemberId> {
    const active = this.#log.status().others.filter(({ isActive, state }) => isActive && state !== 'snapshot');
    return new Set([this.#id, ...active.filter(predicate).map(({ id }) => id)]);
  }

  /** Returns how long this leader has not heard from a member, in milliseconds. */
  silentMs(id: MemberId): number {
    return (this.#log.status().others.find((other) => other.id === id)?.inactiveTicks ?? 0) * TICK_MS;
  }

  /**
   * Starts a membership change. Only one can be in flight. Rejects with a `RucheError` if the change is not possible
   * now or would leave too few reachable members.
   */
  change(change: MemberChange): Promise<void> {
    return this.#log.changeMembers([change]);
  }

  /** Rejects with a `RucheError` if no other member can take over as leader. */
  transferLeadership(): Promise<void> {
    return this.#log.transferLeadership();
  }
}
