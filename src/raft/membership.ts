import { type Configuration, encodeConfiguration, isJoint, isMember, isVoter, type MemberId } from './configuration.ts';
import { raftError } from './errors.ts';
import { appendEntry, isActive } from './leader.ts';
import type { LeaderState, Member } from './member.ts';
import { hasQuorum } from './quorum.ts';

/** `voter` and `learner` add the member or change its role. `none` removes it. */
export interface MemberChange {
  readonly member: MemberId;
  readonly membership: 'voter' | 'learner' | 'none';
}

/** A learner can be promoted only if it is at most this many entries behind, because the next commit may need it. */
const MAX_PROMOTION_LAG = 1_000;

/**
 * Appends the configuration that results from the changes and returns its index. The change is complete once that entry
 * is committed. A change of one voter is applied directly. Larger changes use a joint configuration, which the leader
 * exits automatically (thesis, 4.3).
 *
 * If nothing changes, returns the index of the current configuration. Throws while an earlier change is in progress.
 */
export function changeMembers(member: Member, leaderState: LeaderState, changes: readonly MemberChange[]): number {
  const { log } = member;
  const current = log.configuration;
  // A leader must commit an entry in its own term first. Otherwise it could miss a change from the previous term, which
  // would allow two disjoint quorums (Ongaro, raft-dev, July 2015).
  const isSettled = log.committed >= Math.max(leaderState.startIndex, log.configurationIndex) && !isJoint(current);
  if (!isSettled) throw raftError('voters-changing');
  const next = applyChanges(current, changes);
  if (isSame(current, next)) return log.configurationIndex;
  validateConfiguration(member, leaderState, next);
  const added = next.voters.filter((id) => !current.voters.includes(id)).length;
  const removed = current.voters.filter((id) => !next.voters.includes(id)).length;
  const configuration = added + removed > 1 ? { ...next, outgoingVoters: current.voters } : next;
  return appendEntry(member, leaderState, 'configuration', encodeConfiguration(configuration)).index;
}

function applyChanges({ voters, learners }: Configuration, changes: readonly MemberChange[]): Configuration {
  const roles = new Map<MemberId, MemberChange['membership']>();
  for (const id of voters) roles.set(id, 'voter');
  for (const id of learners) roles.set(id, 'learner');
  for (const { member, membership } of changes) roles.set(member, membership);
  const withRole = (role: MemberChange['membership']) =>
    [...roles].filter(([, memberRole]) => memberRole === role).map(([id]) => id);
  return { voters: withRole('voter').sort(), learners: withRole('learner').sort(), outgoingVoters: [] };
}

function isSame(a: Configuration, b: Configuration): boolean {
  return String(a.voters) === String(b.voters) && String(a.learners) === String(b.learners);
}

/** Rejects a configuration that has no voters, promotes a lagging member, or lacks a quorum of healthy members. */
function validateConfiguration(member: Member, leaderState: LeaderState, next: Configuration): void {
  const { log, settings } = member;
  if (next.voters.length === 0) throw raftError('voters-none');
  for (const voter of next.voters) {
    if (isVoter(log.configuration, voter)) continue;
    const match = leaderState.progress.get(voter)?.match ?? 0;
    const isCaughtUp = isMember(log.configuration, voter) && match > 0 && log.committed - match <= MAX_PROMOTION_LAG;
    if (!isCaughtUp) throw raftError('voters-behind', { member: voter, entries: log.committed - match });
  }
  const isHealthy = (other: MemberId) =>
    isActive(member, leaderState, other) &&
    (leaderState.progress.get(other)?.stalledTicks ?? 0) < settings.electionTicks;
  if (hasQuorum(next, isHealthy)) return;
  const unresponsive = next.voters.filter((other) => !isHealthy(other));
  throw raftError('voters-loses-quorum', { unresponsive: unresponsive.join(', '), voters: next.voters.length });
}

/** Encodes the configuration that ends a joint configuration. */
export function leaveJoint({ voters, learners }: Configuration): Uint8Array {
  return encodeConfiguration({ voters, learners, outgoingVoters: [] });
}
