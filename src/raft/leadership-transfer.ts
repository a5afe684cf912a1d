import type { MemberId } from './entry.ts';
import { raftError } from './errors.ts';
import { isActive } from './leader.ts';
import { type Leading, type Member, send } from './member.ts';

/**
 * Begins to hand the leadership over, to the voter that is furthest if none is named (thesis, 3.10). Proposals are refused meanwhile. If
 * nobody has taken over after `electionTicks`, this member leads on.
 */
export function startTransfer(member: Member, leading: Leading, wanted: MemberId | undefined): void {
  const to = wanted ?? chooseSuccessor(member, leading);
  if (to === undefined) throw raftError('leadership-no-successor');
  if (to === member.id) return;
  if (!member.log.configuration.voters.includes(to)) throw raftError('leadership-not-a-voter', { member: to });
  if (leading.transfer?.to === to) return;
  leading.transfer = { to, ticksLeft: member.settings.electionTicks, isAsked: false };
  askSuccessor(member, leading);
}

/** The voter that lacks least of the log, of those that were heard of lately. */
export function chooseSuccessor(member: Member, leading: Leading): MemberId | undefined {
  let best: MemberId | undefined;
  let furthest = -1;
  for (const id of member.log.configuration.voters) {
    const match = leading.progress.get(id)?.match ?? -1;
    if (id === member.id || match <= furthest || !isActive(member, leading, id)) continue;
    best = id;
    furthest = match;
  }
  return best;
}

/** Asks the successor to stand as soon as it holds the whole log: it would not be elected before. */
export function askSuccessor(member: Member, { transfer, progress }: Leading): void {
  if (transfer === undefined || transfer.isAsked) return;
  if (progress.get(transfer.to)?.match !== member.log.lastIndex) return;
  transfer.isAsked = true;
  send(member, { kind: 'elect', from: member.id, to: transfer.to, term: member.term });
}

export function tickTransfer(member: Member, leading: Leading): void {
  if (leading.transfer === undefined) return;
  leading.transfer.ticksLeft--;
  const isVoter = member.log.configuration.voters.includes(leading.transfer.to);
  if (leading.transfer.ticksLeft <= 0 || !isVoter) leading.transfer = undefined;
}
