import { assert } from '../base/index.ts';
import type { MemberId } from './configuration.ts';
import { becomeFollower, type Member, send } from './member.ts';
import type { AppendRequest, Heartbeat } from './messages.ts';

/** Records a message from the leader of the current term and resets the election timer. */
export function recordLeaderContact(member: Member, from: MemberId): void {
  assert(member.role !== 'leader' && (member.leader ?? from) === from, 'a term must have at most one leader', {
    term: member.term,
    currentLeader: member.leader,
    sender: from,
  });
  if (member.role !== 'follower' || member.leader !== from) becomeFollower(member, member.term, from);
  member.elapsedTicks = 0;
  member.noQuorumTicks = 0;
  if (member.lastLeader?.id !== from) member.lastLeader = { id: from, elapsedTicks: 0 };
}

/** Appends the entries if the logs match at `previousIndex`. Otherwise responds with a hint of where they may match. */
export function handleAppend(member: Member, request: AppendRequest): void {
  const { id, log, persistence, term } = member;
  const { from, previousIndex, previousTerm, entries } = request;
  member.leaderCommit = request.commit;
  if (member.installation?.isRestoring) return;
  // Committed entries are in the log of every later leader, so they need no term check.
  if (previousIndex > log.committed && log.termAt(previousIndex) !== previousTerm) {
    const { index, term: hintTerm } = log.findConflictByTerm(previousIndex, previousTerm);
    send(member, { kind: 'append-rejection', from: id, to: from, term, previousIndex, hintIndex: index, hintTerm });
    return;
  }
  const firstNew = log.merge(entries);
  if (firstNew !== undefined) persistence.replacedFrom(firstNew);
  // Entries after the end of this message may come from another leader, so do not commit them.
  const lastNewIndex = previousIndex + entries.length;
  log.commitTo(Math.min(request.commit, lastNewIndex));
  if (!request.needsResponse) return;
  persistence.defer({
    kind: 'append-response',
    from: id,
    to: from,
    term,
    match: Math.max(lastNewIndex, log.committed),
  });
}

/** Responds without waiting for the disk, so that a slow disk causes neither an election nor a step-down. */
export function handleHeartbeat(member: Member, { from, commit, round }: Heartbeat): void {
  // The leader's commit index assumes that this member still has what it acknowledged. After a disk loss, it has less.
  if (!member.installation?.isRestoring) member.log.commitTo(Math.min(commit, member.log.lastIndex));
  send(member, { kind: 'heartbeat-response', from: member.id, to: from, term: member.term, round });
}
