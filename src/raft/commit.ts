import { isJoint, isVoter } from './configuration.ts';
import type { MemberId } from './entry.ts';
import { appendEntry } from './leader.ts';
import { chooseSuccessor } from './leadership-transfer.ts';
import { follow, type Leading, type Member, send } from './member.ts';
import { leaveJoint } from './membership.ts';
import { quorumIndex } from './quorum.ts';
import { sendAppends } from './replication.ts';

/** Commits what a majority holds durably, this member's own disk included where it votes, and does what follows from that. */
export function advanceCommit(member: Member, leading: Leading): void {
  const { id, log, persistence } = member;
  const matchOf = (other: MemberId) =>
    other === id ? persistence.durableIndex : (leading.progress.get(other)?.match ?? 0);
  const index = quorumIndex(log.configuration, matchOf);
  // Entries of earlier terms may still be replaced, however many hold them (Raft, figure 8).
  if (index <= log.committed || log.termAt(index) !== member.term) return;
  leading.uncommittedBytes -= log.bytesBetween(log.committed, index);
  log.commitTo(index);
  if (log.configurationIndex > index) return;
  if (isJoint(log.configuration)) appendEntry(member, leading, 'configuration', leaveJoint(log.configuration));
  else if (!isVoter(log.configuration, id)) retire(member, leading);
}

/** This leader brought the configuration that leaves it out to a majority, its last duty (thesis, 4.2.2): tells so, and lets another lead. */
function retire(member: Member, leading: Leading): void {
  sendAppends(member, leading);
  const to = chooseSuccessor(member, leading);
  if (to !== undefined) send(member, { kind: 'elect', from: member.id, to, term: member.term });
  follow(member, member.term, undefined);
}
