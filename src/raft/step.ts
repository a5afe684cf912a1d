import { unreachable } from '../base/index.ts';
import { advanceCommit } from './commit.ts';
import {
  campaign,
  handlePreVoteRequest,
  handlePreVoteResponse,
  handleVoteRequest,
  handleVoteResponse,
  tickElection,
} from './election.ts';
import { handleAppend, handleHeartbeat, recordLeaderContact } from './follower.ts';
import { isActive, sendHeartbeats } from './leader.ts';
import { maybeSendTimeoutNow, tickTransfer } from './leadership-transfer.ts';
import {
  becomeFollower,
  hasLiveLeader,
  isPromotable,
  type LeaderState,
  type Member,
  recordReachable,
  send,
} from './member.ts';
import type {
  AppendRejection,
  AppendResponse,
  ChunkResponse,
  HeartbeatResponse,
  Message,
  ReadRequest,
} from './messages.ts';
import { hasQuorum } from './quorum.ts';
import { handleAppendRejection, handleAppendResponse } from './replication.ts';
import { handleChunk } from './snapshot-install.ts';
import { handleChunkResponse, tickSnapshots } from './snapshots.ts';

/** Messages with which the sender acts as a leader or tries to change the leader. */
const LEADERSHIP_MESSAGES: readonly Message['kind'][] = ['append', 'heartbeat', 'chunk', 'vote', 'timeout-now'];

/** Handles one message. Messages may be lost, duplicated, delayed or reordered. */
export function step(member: Member, message: Message): void {
  if (LEADERSHIP_MESSAGES.includes(message.kind) && isSoleActiveVoter(member)) return;
  if (member.lastLeader?.id === message.from) member.lastLeader.elapsedTicks = 0;
  if (member.leader === undefined) recordReachable(member, message.from);
  // Pre-votes never change the term.
  if (message.kind === 'pre-vote') handlePreVoteRequest(member, message);
  else if (message.kind === 'pre-vote-response' && (message.isGranted || message.removedAt > 0))
    handlePreVoteResponse(member, message);
  else if (message.term < member.term) handleStaleTerm(member, message);
  else {
    if (message.term > member.term) {
      // Ignore vote requests while the leader is alive (leader stickiness), unless the leader requested the election.
      if (message.kind === 'vote' && !message.isTransfer && hasLiveLeader(member)) return;
      becomeFollower(member, message.term, undefined);
    }
    stepInTerm(member, message);
  }
}

/**
 * Returns whether this member is the only voter and is leading or campaigning. Any other would-be leader then belongs
 * to the cluster that was abandoned by force-new-cluster (`singleMemberBootstrap`), and terms are not comparable
 * between the two clusters.
 */
function isSoleActiveVoter({ id, role, log }: Member): boolean {
  const { voters, outgoingVoters } = log.configuration;
  return role !== 'follower' && voters.length === 1 && voters[0] === id && outgoingVoters.length === 0;
}

/** Sends the current term to a stale leader or candidate so that it steps down. Other stale messages are ignored. */
function handleStaleTerm(member: Member, { kind, from }: Message): void {
  const { id, term } = member;
  if (kind === 'vote') send(member, { kind: 'vote-response', from: id, to: from, term, isGranted: false });
  if (kind !== 'append' && kind !== 'heartbeat' && kind !== 'chunk') return;
  send(member, { kind: 'heartbeat-response', from: id, to: from, term, round: 0 });
}

function stepInTerm(member: Member, message: Exclude<Message, { kind: 'pre-vote' }>): void {
  switch (message.kind) {
    case 'pre-vote-response':
      handlePreVoteResponse(member, message);
      break;
    case 'vote':
      handleVoteRequest(member, message);
      break;
    case 'vote-response':
      handleVoteResponse(member, message);
      break;
    case 'append':
      recordLeaderContact(member, message.from);
      handleAppend(member, message);
      break;
    case 'heartbeat':
      recordLeaderContact(member, message.from);
      handleHeartbeat(member, message);
      break;
    case 'chunk':
      recordLeaderContact(member, message.from);
      handleChunk(member, message);
      break;
    case 'timeout-now':
      // The leader requested this election, so no pre-vote is needed.
      if (member.leader === message.from && isPromotable(member)) campaign(member, true);
      break;
    case 'read-response':
      member.reads.handleResponse(message);
      break;
    default:
      stepLeader(member, message);
      break;
  }
}

type LeaderMessage = ReadRequest | AppendResponse | AppendRejection | HeartbeatResponse | ChunkResponse;

function stepLeader(member: Member, message: LeaderMessage): void {
  const { leaderState } = member;
  const progress = leaderState?.progress.get(message.from);
  if (leaderState === undefined || progress === undefined) return;
  const wasUnreachable = progress.inactiveTicks > 2 * member.settings.heartbeatTicks;
  progress.inactiveTicks = 0;
  switch (message.kind) {
    case 'append-response':
      if (handleAppendResponse(member, progress, message.match)) advanceCommit(member, leaderState);
      maybeSendTimeoutNow(member, leaderState);
      break;
    case 'append-rejection':
      handleAppendRejection(member, progress, message);
      break;
    case 'heartbeat-response':
      progress.onHeartbeatResponse(wasUnreachable);
      leaderState.rounds.confirm(message.from, message.round);
      break;
    case 'chunk-response':
      handleChunkResponse(member, leaderState, message);
      break;
    case 'read':
      leaderState.rounds.request(message.from, message.requestId);
      break;
    default:
      unreachable(message);
  }
}

/** Advances the member's timers by one tick. */
export function tick(member: Member): void {
  member.reads.tick();
  if (member.leaderState === undefined) tickElection(member);
  else tickLeader(member, member.leaderState);
}

function tickLeader(member: Member, leaderState: LeaderState): void {
  for (const progress of leaderState.progress.values()) {
    progress.inactiveTicks++;
    if (progress.match < member.log.committed) progress.stalledTicks++;
  }
  if (!hasQuorum(member.log.configuration, (id) => isActive(member, leaderState, id))) {
    // Step down without a quorum (CheckQuorum). Followers that still hear this leader would otherwise never elect one
    // that can reach a quorum.
    becomeFollower(member, member.term, undefined);
    member.noQuorumTicks = member.settings.electionTicks;
    return;
  }
  tickTransfer(member, leaderState);
  tickSnapshots(member, leaderState);
  if (--leaderState.heartbeatInTicks <= 0) sendHeartbeats(member, leaderState);
}
