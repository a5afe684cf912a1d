import { assert } from '../base/index.ts';
import { isJoint, isVoter, type MemberId } from './configuration.ts';
import type { Entry } from './entry.ts';
import { appendEntry } from './leader.ts';
import { chooseSuccessor } from './leadership-transfer.ts';
import { becomeFollower, type LeaderState, type Member, send } from './member.ts';
import { leaveJoint } from './membership.ts';
import { quorumIndex } from './quorum.ts';
import { sendAppends } from './replication.ts';

/**
 * Advances the commit index to the highest entry that a quorum has persisted, counting this member's own disk if it is
 * a voter. Then leaves a committed joint configuration, or steps down if this member was removed.
 */
export function advanceCommit(member: Member, leaderState: LeaderState): void {
  const { id, log, persistence } = member;
  const matchOf = (other: MemberId) =>
    other === id ? persistence.durableIndex : (leaderState.progress.get(other)?.match ?? 0);
  const index = quorumIndex(log.configuration, matchOf);
  // An entry from an earlier term can still be overwritten, however many members have it (Raft paper, figure 8).
  if (index <= log.committed || log.termAt(index) !== member.term) return;
  leaderState.uncommittedBytes -= log.bytesBetween(log.committed, index);
  log.commitTo(index);
  if (log.configurationIndex > index) return;
  if (isJoint(log.configuration)) appendEntry(member, leaderState, 'configuration', leaveJoint(log.configuration));
  else if (!isVoter(log.configuration, id)) stepDownAfterRemoval(member, leaderState);
}

/**
 * Steps down after committing a configuration in which this leader is not a voter (thesis, 4.2.2). Announces the commit
 * and transfers leadership first.
 */
function stepDownAfterRemoval(member: Member, leaderState: LeaderState): void {
  sendAppends(member, leaderState);
  const to = chooseSuccessor(member, leaderState);
  if (to !== undefined) send(member, { kind: 'timeout-now', from: member.id, to, term: member.term });
  becomeFollower(member, member.term, undefined);
}

const NO_ENTRIES: readonly Entry[] = [];

/** Returns the next committed entries, up to the `unappliedBytes` limit, or none while a snapshot is restored. */
export function nextCommittedEntries(member: Member): readonly Entry[] {
  const { delivered, installation, log, settings, unappliedBytes } = member;
  const isBusy = unappliedBytes >= settings.unappliedBytes || installation?.isRestoring === true;
  if (delivered === log.committed || isBusy) return NO_ENTRIES;
  const entries = log.slice(delivered + 1, log.committed, settings.unappliedBytes - unappliedBytes);
  member.delivered += entries.length;
  member.unappliedBytes += log.bytesBetween(delivered, member.delivered);
  return entries;
}

/** Records that the state machine has applied all entries up to `index`. */
export function appliedTo(member: Member, index: number): void {
  // A snapshot has already advanced the applied index past this report.
  if (index <= member.applied) return;
  assert(index <= member.delivered, 'the applied index must not exceed the delivered index', {
    index,
    delivered: member.delivered,
  });
  member.unappliedBytes -= member.log.bytesBetween(member.applied, index);
  member.applied = index;
}
