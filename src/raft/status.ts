import { type Configuration, isMember, membersOf } from './configuration.ts';
import type { MemberId } from './entry.ts';
import { isActive } from './leader.ts';
import type { Member, Role } from './member.ts';

/** Another member, as the leader sees it. */
export interface MemberStatus {
  readonly id: MemberId;
  /** Whether it was heard of within `electionTicks`. */
  readonly isActive: boolean;
  /** For how long it was not. */
  readonly quietTicks: number;
  /** For how long it has lacked committed entries and stored none. */
  readonly stalledTicks: number;
  /** Its log is the leader's up to here. */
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
  /** The one in force, committed or not. */
  readonly configuration: Configuration;
  /**
   * Index of the committed configuration that leaves this member out, as its log or the others say; 0 while it belongs or has not joined yet.
   * It may be a member again in a later one that did not reach it: whether to delete its state is to be asked of the cluster.
   */
  readonly removedAt: number;
  /** Only the leader knows them; empty elsewhere. */
  readonly others: readonly MemberStatus[];
}

export function statusOf(member: Member): Status {
  const { applied, leader, leading, log, role, term } = member;
  const others = membersOf(log.configuration).flatMap((other): readonly MemberStatus[] => {
    const progress = leading?.progress.get(other);
    if (leading === undefined || progress === undefined) return [];
    const { match, quietTicks, stalledTicks, state } = progress;
    return [{ id: other, isActive: isActive(member, leading, other), quietTicks, stalledTicks, match, state }];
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

export function removedAt({ id, leaderCommit, log, removedAt: toldAt }: Member): number {
  if (toldAt > log.configurationIndex) return toldAt;
  // One that was a member before comes past that removal while it catches up.
  if (log.committed < leaderCommit) return 0;
  // It may be back by a configuration that it does not know to be committed, and others count on what it holds.
  return isMember(log.configuration, id) ? 0 : log.removalOf(id);
}
