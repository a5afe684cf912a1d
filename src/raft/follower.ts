import { assert } from '../base/index.ts';
import type { MemberId } from './entry.ts';
import { follow, type Member, send } from './member.ts';
import type { AppendRequest, Heartbeat } from './messages.ts';

/** Something came from the leader of this term. */
export function hearLeader(member: Member, from: MemberId): void {
  assert(member.role !== 'leader' && (member.leader ?? from) === from, 'a term has one leader', {
    term: member.term,
    known: member.leader,
    heard: from,
  });
  if (member.role !== 'follower' || member.leader !== from) follow(member, member.term, from);
  member.quietTicks = 0;
  member.cutOffTicks = 0;
  if (member.lastLeader?.id !== from) member.lastLeader = { id: from, quietTicks: 0 };
}

/** Takes entries that follow one that both logs hold, or says where they may agree. */
export function takeAppend(member: Member, request: AppendRequest): void {
  const { id, log, persistence, term } = member;
  const { from, previousIndex, previousTerm, entries } = request;
  member.leaderCommit = request.commit;
  if (member.installation?.isRestoring) return;
  // What is committed here is in every later leader's log.
  if (previousIndex > log.committed && log.termAt(previousIndex) !== previousTerm) {
    const { index, term: hintTerm } = log.lastWithin(previousIndex, previousTerm);
    send(member, { kind: 'append-rejection', from: id, to: from, term, previousIndex, hintIndex: index, hintTerm });
    return;
  }
  const firstNew = log.merge(entries);
  if (firstNew !== undefined) persistence.replacedFrom(firstNew);
  // What follows the last entry of this message may be another leader's.
  const known = previousIndex + entries.length;
  log.commitTo(Math.min(request.commit, known));
  if (!request.wantsAnswer) return;
  persistence.defer({ kind: 'append-response', from: id, to: from, term, match: Math.max(known, log.committed) });
}

/** Answered at once: a slow disk is no reason to miss a leader, and none to give up leading. */
export function takeHeartbeat(member: Member, { from, commit, round }: Heartbeat): void {
  // A leader goes by what this member has held. One that lost its disk holds less until it has said so.
  if (!member.installation?.isRestoring) member.log.commitTo(Math.min(commit, member.log.lastIndex));
  send(member, { kind: 'heartbeat-response', from: member.id, to: from, term: member.term, round });
}
