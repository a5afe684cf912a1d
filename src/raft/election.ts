import { isMember, isVoter, membersOf } from './configuration.ts';
import type { MemberId } from './entry.ts';
import { startLeading } from './leader.ts';
import { canLead, follow, hasLiveLeader, losePatience, type Member, resetPatience, send } from './member.ts';
import type { PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from './messages.ts';
import { voteResult } from './quorum.ts';

/** Counts towards the next election. */
export function tickElection(member: Member): void {
  member.quietTicks++;
  member.cutOffTicks++;
  if (member.lastLeader !== undefined) member.lastLeader.quietTicks++;
  if (member.quietTicks < member.patienceTicks) return;
  member.leaderCommit = 0;
  if (canLead(member)) askBeforehand(member);
  else resetPatience(member);
}

/** Asks who would vote. Terms rise only when a majority would: a member that was cut off comes back without disturbing anybody. */
export function askBeforehand(member: Member): void {
  const { id, log } = member;
  member.role = 'pre-candidate';
  member.leader = undefined;
  member.reads.forgetAsked();
  member.votes.clear();
  member.heard.clear();
  losePatience(member);
  if (isVoter(log.configuration, id)) member.votes.set(id, true);
  if (voteResult(log.configuration, member.votes) === 'won') {
    stand(member, false);
    return;
  }
  const { lastIndex, lastTerm } = log;
  for (const to of otherVoters(member)) {
    send(member, { kind: 'pre-vote', from: id, to, term: member.term + 1, lastIndex, lastTerm });
  }
}

/**
 * Begins a term and asks for votes. Others are asked only when this member's own vote and log are durable: a vote that was given to a
 * log which a crash then shortened would elect a leader without entries that are committed.
 */
export function stand(member: Member, isTransfer: boolean): void {
  const { id, log, persistence } = member;
  follow(member, member.term + 1, undefined);
  member.role = 'candidate';
  member.vote = id;
  member.cutOffTicks = 0;
  resetPatience(member);
  const { term } = member;
  if (isVoter(log.configuration, id)) {
    persistence.defer({ kind: 'vote-response', from: id, to: id, term, isGranted: true });
  }
  const { lastIndex, lastTerm } = log;
  for (const to of otherVoters(member)) {
    persistence.defer({ kind: 'vote', from: id, to, term, lastIndex, lastTerm, isTransfer });
  }
}

function otherVoters({ id, log }: Member): string[] {
  return membersOf(log.configuration).filter((other) => other !== id && isVoter(log.configuration, other));
}

/** Learners answer too: one that was made a voter may be needed before it knows of it. */
export function answerPreVote(member: Member, request: PreVoteRequest): void {
  const { id, log, term } = member;
  const { from, lastIndex, lastTerm } = request;
  const isGranted = request.term > term && !hasLiveLeader(member) && !log.isNewerThan(lastIndex, lastTerm);
  send(member, {
    kind: 'pre-vote-response',
    from: id,
    to: from,
    term: isGranted ? request.term : term,
    isGranted,
    removedAt: isGranted ? 0 : exclusionOf(member, from),
  });
  if (isGranted) giveWay(member, from);
}

/**
 * Leaves the election to another member. Disks may take long, and whoever asked again meanwhile would end it by the next one. Waits once a
 * term only: the other one may see too few to be elected, and ask for ever.
 */
function giveWay(member: Member, other: MemberId): void {
  // Two that ask at the same time would split the votes: one of them goes on.
  const isAhead = member.role === 'candidate' || (member.role === 'pre-candidate' && member.id > other);
  if (isAhead) return;
  const { patienceTicks, quietTicks, term } = member;
  follow(member, term, undefined);
  if (member.gaveWayIn !== term) resetPatience(member);
  else if (patienceTicks > quietTicks) member.patienceTicks = patienceTicks - quietTicks;
  member.gaveWayIn = term;
}

/** Index as of which a committed configuration does not have `id`, 0 when it does. */
function exclusionOf({ log }: Member, id: MemberId): number {
  const { index, configuration } = log.configurationAt(log.committed);
  return configuration.voters.length === 0 || isMember(configuration, id) ? 0 : index;
}

export function takePreVote(member: Member, response: PreVoteResponse): void {
  if (member.role !== 'pre-candidate') return;
  if (response.removedAt > member.log.configurationIndex) {
    member.removedAt = response.removedAt;
    follow(member, member.term, undefined);
    return;
  }
  if (response.isGranted && response.term !== member.term + 1) return;
  member.votes.set(response.from, response.isGranted);
  if (voteResult(member.log.configuration, member.votes) === 'won') stand(member, false);
}

/** The request's term is this member's own by now. */
export function answerVote(member: Member, { from, lastIndex, lastTerm }: VoteRequest): void {
  const { id, log, term } = member;
  // Whoever stands has found a majority that misses the leader.
  member.cutOffTicks = 0;
  const isFree = member.vote === from || (member.vote === '' && member.leader === undefined);
  if (!isFree || log.isNewerThan(lastIndex, lastTerm)) {
    send(member, { kind: 'vote-response', from: id, to: from, term, isGranted: false });
    return;
  }
  member.vote = from;
  resetPatience(member);
  member.persistence.defer({ kind: 'vote-response', from: id, to: from, term, isGranted: true });
}

export function takeVote(member: Member, { from, isGranted }: VoteResponse): void {
  if (member.role !== 'candidate') return;
  // The others are asked only now, and their disks may be slow as well: an election must not end before it is decided.
  if (from === member.id) resetPatience(member);
  member.votes.set(from, isGranted);
  const result = voteResult(member.log.configuration, member.votes);
  if (result === 'won') startLeading(member);
  else if (result === 'lost') follow(member, member.term, undefined);
}
