import { type Configuration, encodeConfiguration, isJoint, isMember, isVoter } from './configuration.ts';
import type { MemberId } from './entry.ts';
import { raftError } from './errors.ts';
import { appendEntry, isActive } from './leader.ts';
import type { Leading, Member } from './member.ts';
import { hasQuorum } from './quorum.ts';

/** `voter` and `learner` add the member or change its part; `none` removes it. */
export interface MemberChange {
  readonly member: MemberId;
  readonly part: 'voter' | 'learner' | 'none';
}

/** A learner may become a voter when it lacks no more entries than this: the cluster may need it for its next commit. */
const CAUGHT_UP_ENTRIES = 1_000;

/**
 * Appends the configuration that these changes lead to, and returns its index; the change is made once that is committed. One voter at a time
 * is changed directly, more through a joint configuration, which the leader leaves by itself (thesis, 4.3). Changes that are in force
 * already return the index of the present one. Refused while an earlier change is under way.
 */
export function changeMembers(member: Member, leading: Leading, changes: readonly MemberChange[]): number {
  const { log } = member;
  const current = log.configuration;
  // A leader that changed the members before its term had a committed entry could overlook a change of the term before: two majorities that
  // do not meet (Ongaro, raft-dev, July 2015).
  const isSettled = log.committed >= Math.max(leading.startIndex, log.configurationIndex) && !isJoint(current);
  if (!isSettled) throw raftError('voters-changing');
  const next = apply(current, changes);
  if (isSame(current, next)) return log.configurationIndex;
  checkNext(member, leading, next);
  const added = next.voters.filter((id) => !current.voters.includes(id)).length;
  const removed = current.voters.filter((id) => !next.voters.includes(id)).length;
  const step = added + removed > 1 ? { ...next, outgoingVoters: current.voters } : next;
  return appendEntry(member, leading, 'configuration', encodeConfiguration(step)).index;
}

function apply({ voters, learners }: Configuration, changes: readonly MemberChange[]): Configuration {
  const parts = new Map<MemberId, MemberChange['part']>();
  for (const id of voters) parts.set(id, 'voter');
  for (const id of learners) parts.set(id, 'learner');
  for (const { member, part } of changes) parts.set(member, part);
  const having = (part: MemberChange['part']) => [...parts].filter(([, its]) => its === part).map(([id]) => id);
  return { voters: having('voter').sort(), learners: having('learner').sort(), outgoingVoters: [] };
}

function isSame(one: Configuration, other: Configuration): boolean {
  return String(one.voters) === String(other.voters) && String(one.learners) === String(other.learners);
}

/** Refuses what would leave the cluster without a majority that can be reached now, and stores what it is sent. */
function checkNext(member: Member, leading: Leading, next: Configuration): void {
  const { log, settings } = member;
  if (next.voters.length === 0) throw raftError('voters-none');
  for (const voter of next.voters) {
    if (isVoter(log.configuration, voter)) continue;
    const match = leading.progress.get(voter)?.match ?? 0;
    const isCaughtUp = isMember(log.configuration, voter) && match > 0 && log.committed - match <= CAUGHT_UP_ENTRIES;
    if (!isCaughtUp) throw raftError('voters-behind', { member: voter, entries: log.committed - match });
  }
  const takesPart = (other: MemberId) =>
    isActive(member, leading, other) && (leading.progress.get(other)?.stalledTicks ?? 0) < settings.electionTicks;
  if (hasQuorum(next, takesPart)) return;
  const silent = next.voters.filter((other) => !takesPart(other));
  throw raftError('voters-loses-quorum', { silent: silent.join(', '), voters: next.voters.length });
}

/** The configuration that a joint one leads to. */
export function leaveJoint({ voters, learners }: Configuration): Uint8Array {
  return encodeConfiguration({ voters, learners, outgoingVoters: [] });
}
