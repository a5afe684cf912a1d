import { isMember, isVoter, type MemberId, membersOf } from './configuration.ts';
import { becomeLeader } from './leader.ts';
import {
  becomeFollower,
  hasLiveLeader,
  isPromotable,
  type Member,
  resetElectionTimer,
  send,
  startRetryTimer,
} from './member.ts';
import type { PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from './messages.ts';
import { voteResult } from './quorum.ts';

/** Advances the election timer of a non-leader, and starts a pre-vote when it expires. */
export function tickElection(member: Member): void {
  member.elapsedTicks++;
  member.noQuorumTicks++;
  if (member.lastLeader !== undefined) member.lastLeader.elapsedTicks++;
  if (member.elapsedTicks < member.electionTimeoutTicks) return;
  member.leaderCommit = 0;
  if (isPromotable(member)) preCampaign(member);
  else resetElectionTimer(member);
}

/**
 * Starts a pre-vote. The term increases only if a quorum would vote for this member, so a partitioned member can rejoin
 * without disrupting the cluster.
 */
export function preCampaign(member: Member): void {
  const { id, log } = member;
  member.role = 'pre-candidate';
  member.leader = undefined;
  member.reads.markUnsent();
  member.votes.clear();
  member.reachable.clear();
  startRetryTimer(member);
  if (isVoter(log.configuration, id)) member.votes.set(id, true);
  if (voteResult(log.configuration, member.votes) === 'won') {
    campaign(member, false);
    return;
  }
  const { lastIndex, lastTerm } = log;
  for (const to of otherVoters(member)) {
    send(member, { kind: 'pre-vote', from: id, to, term: member.term + 1, lastIndex, lastTerm });
  }
}

/**
 * Starts a new term and requests votes. The requests are sent only after this member's own vote and log are durable.
 * Otherwise a crash could shorten the log that the votes were granted for, and elect a leader that lacks committed
 * entries.
 */
export function campaign(member: Member, isTransfer: boolean): void {
  const { id, log, persistence } = member;
  becomeFollower(member, member.term + 1, undefined);
  member.role = 'candidate';
  member.vote = id;
  member.noQuorumTicks = 0;
  resetElectionTimer(member);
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

/** Learners also respond to pre-votes, because a learner's vote may be needed before it learns of its promotion. */
export function handlePreVoteRequest(member: Member, request: PreVoteRequest): void {
  const { id, log, term } = member;
  const { from, lastIndex, lastTerm } = request;
  const isGranted = request.term > term && !hasLiveLeader(member) && !log.isNewerThan(lastIndex, lastTerm);
  send(member, {
    kind: 'pre-vote-response',
    from: id,
    to: from,
    term: isGranted ? request.term : term,
    isGranted,
    removedAt: isGranted ? 0 : removalIndex(member, from),
  });
  if (isGranted) yieldElection(member, from);
}

/**
 * Delays this member's own election after granting a pre-vote, because a new election would cancel the other member's
 * while it waits for slow disks. The timer is reset only once per term: the other member may be unable to reach a
 * quorum and retry forever.
 */
function yieldElection(member: Member, other: MemberId): void {
  // Two simultaneous pre-candidates would split the vote, so only the one with the higher ID continues.
  const hasPriority = member.role === 'candidate' || (member.role === 'pre-candidate' && member.id > other);
  if (hasPriority) return;
  const { electionTimeoutTicks, elapsedTicks, term } = member;
  becomeFollower(member, term, undefined);
  if (member.yieldedTerm !== term) resetElectionTimer(member);
  else if (electionTimeoutTicks > elapsedTicks) member.electionTimeoutTicks = electionTimeoutTicks - elapsedTicks;
  member.yieldedTerm = term;
}

/** Returns the index of the committed configuration if it excludes `id`, or 0 otherwise. */
function removalIndex({ log }: Member, id: MemberId): number {
  const { index, configuration } = log.configurationAt(log.committed);
  return configuration.voters.length === 0 || isMember(configuration, id) ? 0 : index;
}

export function handlePreVoteResponse(member: Member, response: PreVoteResponse): void {
  if (member.role !== 'pre-candidate') return;
  if (response.removedAt > member.log.configurationIndex) {
    member.removedAt = response.removedAt;
    becomeFollower(member, member.term, undefined);
    return;
  }
  if (response.isGranted && response.term !== member.term + 1) return;
  member.votes.set(response.from, response.isGranted);
  if (voteResult(member.log.configuration, member.votes) === 'won') campaign(member, false);
}

/** Responds to a vote request. The caller has already advanced this member to the request's term. */
export function handleVoteRequest(member: Member, { from, lastIndex, lastTerm }: VoteRequest): void {
  const { id, log, term } = member;
  // A candidate has won a pre-vote, which shows that a quorum is reachable.
  member.noQuorumTicks = 0;
  const canVote = member.vote === from || (member.vote === '' && member.leader === undefined);
  if (!canVote || log.isNewerThan(lastIndex, lastTerm)) {
    send(member, { kind: 'vote-response', from: id, to: from, term, isGranted: false });
    return;
  }
  member.vote = from;
  resetElectionTimer(member);
  member.persistence.defer({ kind: 'vote-response', from: id, to: from, term, isGranted: true });
}

export function handleVoteResponse(member: Member, { from, isGranted }: VoteResponse): void {
  if (member.role !== 'candidate') return;
  // The vote requests are sent only now, and the voters' disks may be slow too. Restart the timer so that the election
  // can finish.
  if (from === member.id) resetElectionTimer(member);
  member.votes.set(from, isGranted);
  const result = voteResult(member.log.configuration, member.votes);
  if (result === 'won') becomeLeader(member);
  else if (result === 'lost') becomeFollower(member, member.term, undefined);
}
