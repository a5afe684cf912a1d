import type { MemberId } from './configuration.ts';
import { raftError } from './errors.ts';
import { isActive } from './leader.ts';
import { type LeaderState, type Member, send } from './member.ts';

/**
 * Starts a leadership transfer (thesis, 3.10). The default target is the most up-to-date voter. Proposals are rejected
 * during the transfer. If no member takes over within `electionTicks`, this member remains the leader.
 */
export function startTransfer(member: Member, leaderState: LeaderState, target: MemberId | undefined): void {
  const to = target ?? chooseSuccessor(member, leaderState);
  if (to === undefined) throw raftError('leadership-no-successor');
  if (to === member.id) return;
  if (!member.log.configuration.voters.includes(to)) throw raftError('leadership-not-a-voter', { member: to });
  if (leaderState.transfer?.to === to) return;
  leaderState.transfer = { to, ticksLeft: member.settings.electionTicks, isTimeoutNowSent: false };
  maybeSendTimeoutNow(member, leaderState);
}

/** Returns the most up-to-date of the other active voters. */
export function chooseSuccessor(member: Member, leaderState: LeaderState): MemberId | undefined {
  let best: MemberId | undefined;
  let bestMatch = -1;
  for (const id of member.log.configuration.voters) {
    const match = leaderState.progress.get(id)?.match ?? -1;
    if (id === member.id || match <= bestMatch || !isActive(member, leaderState, id)) continue;
    best = id;
    bestMatch = match;
  }
  return best;
}

/** Sends `timeout-now` to the transfer target once it has the complete log, which it needs to win the election. */
export function maybeSendTimeoutNow(member: Member, { transfer, progress }: LeaderState): void {
  if (transfer === undefined || transfer.isTimeoutNowSent) return;
  if (progress.get(transfer.to)?.match !== member.log.lastIndex) return;
  transfer.isTimeoutNowSent = true;
  send(member, { kind: 'timeout-now', from: member.id, to: transfer.to, term: member.term });
}

export function tickTransfer(member: Member, leaderState: LeaderState): void {
  if (leaderState.transfer === undefined) return;
  leaderState.transfer.ticksLeft--;
  const isVoter = member.log.configuration.voters.includes(leaderState.transfer.to);
  if (leaderState.transfer.ticksLeft <= 0 || !isVoter) leaderState.transfer = undefined;
}
