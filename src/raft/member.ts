import type { Random } from '../base/index.ts';
import { isVoter, type MemberId } from './configuration.ts';
import type { Snapshot } from './entry.ts';
import type { RaftLog } from './log.ts';
import type { ChunkMessage, Message } from './messages.ts';
import type { Persistence } from './persistence.ts';
import type { Progress } from './progress.ts';
import { hasQuorum } from './quorum.ts';
import type { LocalReads, ReadRounds } from './reads.ts';
import type { Settings } from './settings.ts';

/** A snapshot that is being received. The transfer restarts in each term, because leaders may chunk it differently. */
export interface Installation {
  readonly snapshot: Snapshot;
  readonly term: number;
  /** The number of the next expected chunk. */
  next: number;
  /** All chunks below this number are durable. */
  stored: number;
  /** True once the last chunk has arrived. No entries are applied until the state machine has been restored. */
  isRestoring: boolean;
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** State that exists only while the member is the leader. */
export interface LeaderState {
  /** The index of this term's no-op entry. Once it is committed, so is everything that earlier leaders committed. */
  readonly startIndex: number;
  /** Progress of all other members, including removed ones that have not learned of their removal yet. */
  readonly progress: Map<MemberId, Progress>;
  /** Removed members that have not been notified yet, with the index of the configuration that removed them. */
  readonly removing: Map<MemberId, number>;
  readonly rounds: ReadRounds;
  heartbeatInTicks: number;
  uncommittedBytes: number;
  transfer: { readonly to: MemberId; ticksLeft: number; isTimeoutNowSent: boolean } | undefined;
}

/** The complete state of one member. Only the functions in this package modify it. */
export interface Member {
  readonly id: MemberId;
  readonly settings: Settings;
  readonly random: Random;
  readonly log: RaftLog;
  readonly persistence: Persistence;
  readonly reads: LocalReads;
  /** Messages to send with the next effects. */
  outbox: Message[];
  /** Snapshot chunks to store with the next effects. */
  chunks: ChunkMessage[];

  term: number;
  vote: MemberId;
  role: Role;
  leader: MemberId | undefined;
  /** Ticks since the last message from the leader, the last granted vote, or the start of an election. */
  elapsedTicks: number;
  /** The randomized timeout. A pre-vote starts when `elapsedTicks` reaches it. */
  electionTimeoutTicks: number;
  /** Ticks since the last evidence that a quorum is reachable, either from this member or from a candidate. */
  noQuorumTicks: number;
  /** The members that have sent a message since the last pre-vote started, while there was no leader. */
  readonly reachable: Set<MemberId>;
  /**
   * The last leader that this member followed, and the ticks since its last message. A new leader uses this to decide
   * whether its predecessor is active.
   */
  lastLeader: { readonly id: MemberId; elapsedTicks: number } | undefined;
  /** The last term in which this member delayed its own election for another member's. */
  yieldedTerm: number;
  /** The responses in this member's current pre-vote or election. */
  votes: Map<MemberId, boolean>;
  leaderState: LeaderState | undefined;

  /** The last committed index that was handed to the state machine. `applied` is the last one that it has applied. */
  delivered: number;
  applied: number;
  unappliedBytes: number;
  /** The latest snapshot on this member's disk. */
  snapshot: Snapshot | undefined;
  /** The snapshot that is being received from the leader. */
  installation: Installation | undefined;
  /** The index of a committed configuration that excludes this member, as reported by another member, or 0. */
  removedAt: number;
  /** The commit index in the leader's last append. Reset to 0 when the election timer expires. */
  leaderCommit: number;
}

/** Queues a message that does not depend on durable state. Messages that do must use `persistence.defer`. */
export function send(member: Member, message: Message): void {
  member.outbox.push(message);
}

/** Becomes a follower in `term`, ending any candidacy or leadership. `leader` is undefined if it is not known yet. */
export function becomeFollower(member: Member, term: number, leader: MemberId | undefined): void {
  if (term > member.term) {
    member.term = term;
    member.vote = '';
  }
  if (leader !== member.leader || member.role === 'leader') member.reads.markUnsent();
  member.role = 'follower';
  member.leader = leader;
  member.leaderState = undefined;
  member.votes.clear();
  if (leader !== undefined) member.reachable.clear();
  if (leader === undefined) startRetryTimer(member);
  else resetElectionTimer(member);
}

/** Restarts the election timer with a new randomized timeout. */
export function resetElectionTimer(member: Member): void {
  const { electionTicks, jitterTicks } = member.settings;
  member.elapsedTicks = 0;
  member.electionTimeoutTicks = electionTicks + member.random.below(jitterTicks + 1);
}

/** Records a message from another member while there is no leader. */
export function recordReachable(member: Member, from: MemberId): void {
  const { id, reachable, log } = member;
  reachable.add(from);
  if (hasQuorum(log.configuration, (other) => other === id || reachable.has(other))) member.noQuorumTicks = 0;
}

/**
 * Returns whether waiting for a leader is pointless. That is the case once a quorum has been unreachable for the
 * longest election timeout plus the time for which a voter may stall.
 */
export function isQuorumLost({ role, noQuorumTicks, settings }: Member): boolean {
  return role !== 'leader' && noQuorumTicks > 2 * settings.electionTicks + settings.jitterTicks;
}

/**
 * Restarts the election timer with the short retry timeout, for when there is no leader. An early pre-vote is harmless,
 * because members that have a leader reject it.
 */
export function startRetryTimer(member: Member): void {
  const { retryTicks } = member.settings;
  member.elapsedTicks = 0;
  member.electionTimeoutTicks = retryTicks + member.random.below(retryTicks + 1);
}

/** Whether the leader was in contact so recently that an election would be disruptive (thesis, 4.2.3 and 6.4.1). */
export function hasLiveLeader(member: Member): boolean {
  return (
    member.role === 'leader' || (member.leader !== undefined && member.elapsedTicks < member.settings.electionTicks)
  );
}

/**
 * Returns whether this member may become the leader. It must be a voter in the current configuration, or in the
 * committed one while the current one is uncommitted. A member that has the only copy of its own removal entry must be
 * able to replicate it, or the others would wait forever.
 */
export function isPromotable({ id, log, installation, removedAt }: Member): boolean {
  if (installation?.isRestoring || removedAt > log.configurationIndex) return false;
  if (isVoter(log.configuration, id)) return true;
  return log.configurationIndex > log.committed && isVoter(log.configurationAt(log.committed).configuration, id);
}
