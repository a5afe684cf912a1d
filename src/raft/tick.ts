import { tickElection } from './election.ts';
import { isActive, sendHeartbeats } from './leader.ts';
import { tickTransfer } from './leadership-transfer.ts';
import { follow, type Leading, type Member } from './member.ts';
import { hasQuorum } from './quorum.ts';
import { tickSnapshots } from './snapshots.ts';

/** One tick went by. */
export function tick(member: Member): void {
  member.reads.tick();
  if (member.leading === undefined) tickElection(member);
  else tickLeading(member, member.leading);
}

function tickLeading(member: Member, leading: Leading): void {
  for (const progress of leading.progress.values()) {
    progress.quietTicks++;
    if (progress.match < member.log.committed) progress.stalledTicks++;
  }
  if (!hasQuorum(member.log.configuration, (id) => isActive(member, leading, id))) {
    // Some followers may still hear this leader, and as long as they do they elect no other, who could reach a majority.
    follow(member, member.term, undefined);
    member.cutOffTicks = member.settings.electionTicks;
    return;
  }
  tickTransfer(member, leading);
  tickSnapshots(member, leading);
  if (--leading.heartbeatInTicks <= 0) sendHeartbeats(member, leading);
}
