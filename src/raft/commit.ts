import { assert } from '../base/index.ts';
import { isJoint, isVoter } from './configuration.ts';
import type { Entry, MemberId } from './entry.ts';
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

const NO_ENTRIES: readonly Entry[] = [];

/** The committed entries that the state machine may get now: no more than it can hold, and none while a snapshot replaces its state. */
export function deliver(member: Member): readonly Entry[] {
  const { delivered, installation, log, settings, unappliedBytes } = member;
  const isBusy = unappliedBytes >= settings.unappliedBytes || installation?.isRestoring === true;
  if (delivered === log.committed || isBusy) return NO_ENTRIES;
  const entries = log.slice(delivered + 1, log.committed, settings.unappliedBytes - unappliedBytes);
  member.delivered += entries.length;
  member.unappliedBytes += log.bytesBetween(delivered, member.delivered);
  return entries;
}

/** The state machine applied everything up to `index`. */
export function applied(member: Member, index: number): void {
  // It was told so before a snapshot came in between.
  if (index <= member.applied) return;
  assert(index <= member.delivered, 'only what was handed out is applied', { index, delivered: member.delivered });
  member.unappliedBytes -= member.log.bytesBetween(member.applied, index);
  member.applied = index;
}
