import { type Configuration, isMember, type MemberId, membersOf } from './configuration.ts';
import { isActive } from './leader.ts';
import type { Member, Role } from './member.ts';

/** The leader's view of another member. */
export interface MemberStatus {
  readonly id: MemberId;
  /** Whether the member has sent a message within `electionTicks`. */
  readonly isActive: boolean;
  /** Ticks since its last message. */
  readonly inactiveTicks: number;
  /** Ticks for which it has lacked committed entries without persisting any. */
  readonly stalledTicks: number;
  /** The member has persisted the leader's log up to this index. */
  readonly match: number;
  readonly state: 'probe' | 'replicate' | 'snapshot';
}

export interface Status {
  readonly role: Role;
  readonly term: number;
  readonly leader: MemberId | undefined;
  readonly committed: number;
  readonly applied: number;
  readonly lastIndex: number;
  /** The current configuration, committed or not. */
  readonly configuration: Configuration;
  /**
   * The index of the committed configuration that removed this member, according to its log or another member. It is 0
   * if the member belongs to the cluster or has not joined yet. A later configuration may have added it again, so ask
   * the cluster before deleting its state.
   */
  readonly removedAt: number;
  /** The other members. Empty unless this member is the leader. */
  readonly others: readonly MemberStatus[];
}

export function statusOf(member: Member): Status {
  const { applied, leader, leaderState, log, role, term } = member;
  const others = membersOf(log.configuration).flatMap((other): readonly MemberStatus[] => {
    const progress = leaderState?.progress.get(other);
    if (leaderState === undefined || progress === undefined) return [];
    const { match, inactiveTicks, stalledTicks, state } = progress;
    return [{ id: other, isActive: isActive(member, leaderState, other), inactiveTicks, stalledTicks, match, state }];
  });
  return {
    role,
    term,
    leader,
    committed: log.committed,
    applied,
    lastIndex: log.lastIndex,
    configuration: log.configuration,
    removedAt: removedAt(member),
    others,
  };
}

export function removedAt({ id, leaderCommit, log, removedAt: reportedAt }: Member): number {
  if (reportedAt > log.configurationIndex) return reportedAt;
  // A member that rejoined replays its earlier removal while it catches up.
  if (log.committed < leaderCommit) return 0;
  // A configuration that is not yet known to be committed may have added it again, and other members rely on its log.
  return isMember(log.configuration, id) ? 0 : log.removalIndex(id);
}
