import type { Random } from '../base/index.ts';
import { isVoter } from './configuration.ts';
import type { MemberId, Snapshot } from './entry.ts';
import type { RaftLog } from './log.ts';
import type { ChunkMessage, Message } from './messages.ts';
import type { Persistence } from './persistence.ts';
import type { Progress } from './progress.ts';
import { hasQuorum } from './quorum.ts';
import type { LocalReads, ReadRounds } from './reads.ts';
import type { Settings } from './settings.ts';
import type { Installation } from './snapshot-install.ts';

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** What only a leader knows; gone with its leadership. */
export interface Leading {
  /** The no-op that began this leadership. Once it is committed, so is everything that was committed before. */
  readonly startIndex: number;
  /** Of everybody else, also of those whose removal they were not told yet. */
  readonly progress: Map<MemberId, Progress>;
  /** Members that a configuration left out, with its index, until they know. */
  readonly leaving: Map<MemberId, number>;
  readonly rounds: ReadRounds;
  heartbeatInTicks: number;
  uncommittedBytes: number;
  transfer: { readonly to: MemberId; ticksLeft: number; isAsked: boolean } | undefined;
}

/** All that one member knows. The functions of this folder, one file a subject, are the only ones to change it. */
export interface Member {
  readonly id: MemberId;
  readonly settings: Settings;
  readonly random: Random;
  readonly log: RaftLog;
  readonly persistence: Persistence;
  readonly reads: LocalReads;
  /** To be sent with the next effects. */
  outbox: Message[];
  /** To be stored by the shell, likewise. */
  chunks: ChunkMessage[];

  term: number;
  vote: MemberId;
  role: Role;
  leader: MemberId | undefined;
  /** Since the leader was heard, a vote was given, or an election was begun. */
  quietTicks: number;
  /** How many of these end in an election. */
  patienceTicks: number;
  /** Since there was a sign that a majority of the members can be reached, here or by another that asks for votes. */
  cutOffTicks: number;
  /** Who said anything while there was no leader, since this member asked the others last. */
  readonly heard: Set<MemberId>;
  /** Whom this member followed last, and for how long it has not heard of it since: what a leader must know of the one before. */
  lastLeader: { readonly id: MemberId; quietTicks: number } | undefined;
  /** The last term in which it waited for somebody else's election. */
  gaveWayIn: number;
  /** Answers in the election that this member holds. */
  votes: Map<MemberId, boolean>;
  leading: Leading | undefined;

  /** The last committed entry that the state machine got, and the last that it applied. */
  delivered: number;
  applied: number;
  unappliedBytes: number;
  /** The newest one on this member's disk. */
  snapshot: Snapshot | undefined;
  /** One that is arriving. */
  installation: Installation | undefined;
  /** A committed configuration that others told of, and that leaves this member out; 0 when there is none. */
  removedAt: number;
  /** What the leader had committed when it sent entries last; 0 once it is missed. */
  leaderCommit: number;
}

/** To the outbox: for what binds nobody after a crash. What does goes through `persistence.defer`. */
export function send(member: Member, message: Message): void {
  member.outbox.push(message);
}

/** Follows `leader`, or nobody yet, in `term`. Whatever this member was before ends. */
export function follow(member: Member, term: number, leader: MemberId | undefined): void {
  if (term > member.term) {
    member.term = term;
    member.vote = '';
  }
  if (leader !== member.leader || member.role === 'leader') member.reads.forgetAsked();
  member.role = 'follower';
  member.leader = leader;
  member.leading = undefined;
  member.votes.clear();
  if (leader !== undefined) member.heard.clear();
  if (leader === undefined) losePatience(member);
  else resetPatience(member);
}

/** From now on a leader is missed after the usual time. */
export function resetPatience(member: Member): void {
  const { electionTicks, jitterTicks } = member.settings;
  member.quietTicks = 0;
  member.patienceTicks = electionTicks + member.random.below(jitterTicks + 1);
}

/** Another member said something while there is no leader. */
export function hear(member: Member, from: MemberId): void {
  const { id, heard, log } = member;
  heard.add(from);
  if (hasQuorum(log.configuration, (other) => other === id || heard.has(other))) member.cutOffTicks = 0;
}

/**
 * Whether there is no leader to wait for: a majority has been out of reach for longer than it takes to miss a leader, and than one that is asked
 * may stall.
 */
export function isCutOff({ role, cutOffTicks, settings }: Member): boolean {
  return role !== 'leader' && cutOffTicks > 2 * settings.electionTicks + settings.jitterTicks;
}

/** There is no leader to wait for. Asking too early harms nobody: who has one refuses. */
export function losePatience(member: Member): void {
  const { retryTicks } = member.settings;
  member.quietTicks = 0;
  member.patienceTicks = retryTicks + member.random.below(retryTicks + 1);
}

/** Whether a leader was heard of so recently that an election would only disturb (thesis, 4.2.3 and 6.4.1). */
export function hasLiveLeader(member: Member): boolean {
  return member.role === 'leader' || (member.leader !== undefined && member.quietTicks < member.settings.electionTicks);
}

/**
 * Whether this member may lead: as a voter of the configuration in force, or of the one before while the newest is not committed. A member
 * that alone holds the entry which removes it must be able to bring it to the others: they would wait for it for ever.
 */
export function canLead({ id, log, installation, removedAt }: Member): boolean {
  if (installation?.isRestoring || removedAt > log.configurationIndex) return false;
  if (isVoter(log.configuration, id)) return true;
  return log.configurationIndex > log.committed && isVoter(log.configurationAt(log.committed).configuration, id);
}
