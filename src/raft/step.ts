import { unreachable } from '../base/index.ts';
import { advanceCommit } from './commit.ts';
import { answerPreVote, answerVote, stand, takePreVote, takeVote, tickElection } from './election.ts';
import { hearLeader, takeAppend, takeHeartbeat } from './follower.ts';
import { isActive, sendHeartbeats } from './leader.ts';
import { askSuccessor, tickTransfer } from './leadership-transfer.ts';
import { canLead, follow, hasLiveLeader, hear, type Leading, type Member, send } from './member.ts';
import type {
  AppendRejection,
  AppendResponse,
  ChunkResponse,
  HeartbeatResponse,
  Message,
  ReadRequest,
} from './messages.ts';
import { hasQuorum } from './quorum.ts';
import { takeAccepted, takeRejected } from './replication.ts';
import { takeChunk } from './snapshot-install.ts';
import { takeChunkResponse, tickSnapshots } from './snapshots.ts';

/** With these a member is led, or asked to have another one lead it. */
const claims: readonly Message['kind'][] = ['append', 'heartbeat', 'chunk', 'vote', 'elect'];

/** Takes one message. Any may come late, twice, out of order or never. */
export function step(member: Member, message: Message): void {
  if (claims.includes(message.kind) && leadsAlone(member)) return;
  if (member.lastLeader?.id === message.from) member.lastLeader.quietTicks = 0;
  if (member.leader === undefined) hear(member, message.from);
  // Questions beforehand leave all terms as they are.
  if (message.kind === 'pre-vote') answerPreVote(member, message);
  else if (message.kind === 'pre-vote-response' && (message.isGranted || message.removedAt > 0))
    takePreVote(member, message);
  else if (message.term < member.term) answerOldTerm(member, message);
  else {
    if (message.term > member.term) {
      // Whoever hears of its leader keeps it: an election can only be the mistake of one that does not.
      if (message.kind === 'vote' && !message.isTransfer && hasLiveLeader(member)) return;
      follow(member, message.term, undefined);
    }
    stepInTerm(member, message);
  }
}

/**
 * Whether this member alone has a say, and has taken it up: whoever else claims to lead belongs to the cluster that a survivor was made to
 * leave behind (`soleMember`), and terms say nothing between the two.
 */
function leadsAlone({ id, role, log }: Member): boolean {
  const { voters, outgoingVoters } = log.configuration;
  return role !== 'follower' && voters.length === 1 && voters[0] === id && outgoingVoters.length === 0;
}

/** Tells a leader or a candidate that its time is over; it would go on as long as nobody answers. Other old messages say nothing. */
function answerOldTerm(member: Member, { kind, from }: Message): void {
  const { id, term } = member;
  if (kind === 'vote') send(member, { kind: 'vote-response', from: id, to: from, term, isGranted: false });
  if (kind !== 'append' && kind !== 'heartbeat' && kind !== 'chunk') return;
  send(member, { kind: 'heartbeat-response', from: id, to: from, term, round: 0 });
}

function stepInTerm(member: Member, message: Exclude<Message, { kind: 'pre-vote' }>): void {
  switch (message.kind) {
    case 'pre-vote-response':
      takePreVote(member, message);
      break;
    case 'vote':
      answerVote(member, message);
      break;
    case 'vote-response':
      takeVote(member, message);
      break;
    case 'append':
      hearLeader(member, message.from);
      takeAppend(member, message);
      break;
    case 'heartbeat':
      hearLeader(member, message.from);
      takeHeartbeat(member, message);
      break;
    case 'chunk':
      hearLeader(member, message.from);
      takeChunk(member, message);
      break;
    case 'elect':
      // Its leader gave up the lead, so there is nobody to ask beforehand.
      if (member.leader === message.from && canLead(member)) stand(member, true);
      break;
    case 'read-response':
      member.reads.answer(message);
      break;
    default:
      stepLeader(member, message);
      break;
  }
}

type ToLeader = ReadRequest | AppendResponse | AppendRejection | HeartbeatResponse | ChunkResponse;

function stepLeader(member: Member, message: ToLeader): void {
  const { leading } = member;
  const progress = leading?.progress.get(message.from);
  if (leading === undefined || progress === undefined) return;
  const wasAway = progress.quietTicks > 2 * member.settings.heartbeatTicks;
  progress.quietTicks = 0;
  switch (message.kind) {
    case 'append-response':
      if (takeAccepted(member, progress, message.match)) advanceCommit(member, leading);
      askSuccessor(member, leading);
      break;
    case 'append-rejection':
      takeRejected(member, progress, message);
      break;
    case 'heartbeat-response':
      progress.heartbeatAnswered(wasAway);
      leading.rounds.confirm(message.from, message.round);
      break;
    case 'chunk-response':
      takeChunkResponse(member, leading, message);
      break;
    case 'read':
      leading.rounds.request(message.from, message.ticket);
      break;
    default:
      unreachable(message);
  }
}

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
