import { assert, type Random } from '../base/index.ts';
import { advanceCommit, applied, deliver } from './commit.ts';
import type { Effects } from './effects.ts';
import { askBeforehand } from './election.ts';
import type { MemberId, Persisted, Position, Snapshot } from './entry.ts';
import { raftError } from './errors.ts';
import { appendEntry, sendHeartbeats } from './leader.ts';
import { startTransfer } from './leadership-transfer.ts';
import { RaftLog } from './log.ts';
import { isCutOff, type Leading, losePatience, type Member, type Role, send } from './member.ts';
import { changeMembers, type MemberChange } from './membership.ts';
import type { ChunkMessage, Message } from './messages.ts';
import { Persistence } from './persistence.ts';
import { LocalReads } from './reads.ts';
import { sendAppends } from './replication.ts';
import { type Settings, settingsWith } from './settings.ts';
import { storedChunk } from './snapshot-install.ts';
import { dropEntries, requestChunks, snapshotAt } from './snapshots.ts';
import { removedAt, type Status, statusOf } from './status.ts';
import { step, tick } from './step.ts';

export interface RaftOptions {
  readonly id: MemberId;
  /** For the jitter of elections and the numbers of reads. */
  readonly random: Random;
  readonly settings?: Partial<Settings>;
}

/** One member of the cluster. Inputs change it; `takeEffects` says what is to be done after some of them. The loop stands in index.ts. */
export class Raft {
  readonly #member: Member;

  constructor({ id, random, settings: changed = {} }: RaftOptions, persisted: Persisted) {
    const { hardState, snapshot } = persisted;
    const settings = settingsWith(changed);
    const log = new RaftLog(persisted);
    // A term that only entries tell of was never voted in: a vote is durable before it is told.
    const term = Math.max(hardState?.term ?? 0, log.lastTerm);
    const vote = hardState?.term === term ? hardState.vote : '';
    this.#member = {
      id,
      settings,
      random,
      log,
      persistence: new Persistence(log.lastIndex, hardState?.term ?? 0, vote),
      reads: new LocalReads(random, 3 * settings.heartbeatTicks),
      outbox: [],
      chunks: [],
      term,
      vote,
      role: 'follower',
      leader: undefined,
      quietTicks: 0,
      patienceTicks: 0,
      cutOffTicks: 0,
      heard: new Set(),
      lastLeader: undefined,
      gaveWayIn: 0,
      votes: new Map(),
      leading: undefined,
      delivered: log.baseIndex,
      applied: log.baseIndex,
      unappliedBytes: 0,
      snapshot,
      installation: undefined,
      removedAt: 0,
      leaderCommit: 0,
    };
    losePatience(this.#member);
    const { voters, outgoingVoters } = log.configuration;
    // There is nobody to wait for.
    if (voters.length === 1 && voters[0] === id && outgoingVoters.length === 0) askBeforehand(this.#member);
  }

  /** One tick went by. After a pause of the process one call is enough, and it comes after the messages that arrived meanwhile. */
  tick(): void {
    tick(this.#member);
  }

  /** Takes a message of another member. */
  step(message: Message): void {
    assert(message.to === this.#member.id, 'a message reaches its member', { to: message.to, id: this.#member.id });
    step(this.#member, message);
  }

  /**
   * Appends commands, all or none, and returns the place of the first. Each is committed when the entry at its index comes with that term;
   * when one of another term comes it never will be. Throws a retryable `RucheError`, and appended nothing: `not-leader` names the leader,
   * `leadership-moving`, `log-backlog`.
   */
  propose(commands: readonly Uint8Array[]): Position {
    assert(commands.length > 0, 'a proposal has a command');
    const member = this.#member;
    const leading = this.#leading();
    if (leading.transfer !== undefined) throw raftError('leadership-moving', { to: leading.transfer.to });
    const backlogBytes = Math.max(leading.uncommittedBytes, member.persistence.writingBytes);
    const limitBytes = member.settings.uncommittedBytes;
    const sizeBytes = commands.reduce((sum, command) => sum + command.length, 0);
    if (backlogBytes > 0 && backlogBytes + sizeBytes > limitBytes) {
      throw raftError('log-backlog', { backlogBytes, limitBytes });
    }
    const index = member.log.lastIndex + 1;
    for (const command of commands) appendEntry(member, leading, 'command', command);
    return { index, term: member.term };
  }

  /**
   * Begins a read that sees everything committed before this call; it may go on when its ticket is among `reads`, and waits as long as there
   * is no leader. Reads that begin before the next effects share a ticket.
   */
  read(): number {
    return this.#member.reads.begin();
  }

  /** See `changeMembers` in membership.ts. Throws `not-leader` like `propose`. */
  changeMembers(changes: readonly MemberChange[]): number {
    return changeMembers(this.#member, this.#leading(), changes);
  }

  /** See `startTransfer` in transfer.ts. Throws `not-leader` like `propose`. */
  transferLeadership(to?: MemberId): void {
    startTransfer(this.#member, this.#leading(), to);
  }

  #leading(): Leading {
    const { leader, leading } = this.#member;
    if (leading === undefined) throw raftError('not-leader', { leader });
    return leading;
  }

  /** Batches up to this number are durable. */
  persisted(batch: number): void {
    const member = this.#member;
    for (const message of member.persistence.persisted(batch)) this.#release(message);
    if (member.leading !== undefined) advanceCommit(member, member.leading);
  }

  #release(message: Message): void {
    const member = this.#member;
    // Whoever it was for has lost its election or its lead since.
    if (message.term < member.term) return;
    if (message.to === member.id) step(member, message);
    else send(member, message);
  }

  /** The state machine applied everything up to this index. */
  applied(index: number): void {
    applied(this.#member, index);
  }

  /**
   * The connection to a member closed: what was on the way may be lost. A follower that lost its leader's looks for another one soon, which
   * only leads to an election when a majority lost it too.
   */
  disconnected(id: MemberId): void {
    const member = this.#member;
    member.leading?.progress.get(id)?.disconnected();
    if (member.leader !== id || member.role !== 'follower') return;
    member.leader = undefined;
    member.reads.forgetAsked();
    losePatience(member);
  }

  /** What a snapshot of the state as of this applied entry is to be stored with; undefined when it is too early for one. */
  snapshotAt(index: number): Snapshot | undefined {
    return snapshotAt(this.#member, index);
  }

  /** A snapshot of this member's own is durable: see `dropEntries` in compaction.ts. */
  snapshotStored(snapshot: Snapshot, keepEntries: number): void {
    dropEntries(this.#member, snapshot, keepEntries);
  }

  /** A chunk of `chunksToStore` is durable; after the last one the state machine holds the snapshot. */
  chunkStored(chunk: ChunkMessage): void {
    storedChunk(this.#member, chunk);
  }

  /** A chunk could not be stored, or the snapshot was not whole. The leader begins again after a while. */
  chunkRefused(): void {
    this.#member.installation = undefined;
  }

  /** The snapshot of a chunk request can't be read any more. The follower gets the newest one instead. */
  snapshotGone(to: MemberId): void {
    this.#member.leading?.progress.get(to)?.endSnapshot();
  }

  get role(): Role {
    return this.#member.role;
  }

  get term(): number {
    return this.#member.term;
  }

  /** Whom this member follows, itself included. */
  get leader(): MemberId | undefined {
    return this.#member.leader;
  }

  /** See `isCutOff` in member.ts. */
  get isCutOff(): boolean {
    return isCutOff(this.#member);
  }

  /** See `Status.removedAt`. */
  get removedAt(): number {
    return removedAt(this.#member);
  }

  /** For people and metrics: not for every turn. */
  get status(): Status {
    return statusOf(this.#member);
  }

  /**
   * What came of everything since the last call. To be called once for all inputs of a turn: what came together goes together. With `holdsNews`
   * followers hear of what is committed with the next entries or the next heartbeat, and not by a message of its own.
   */
  takeEffects(holdsNews = false): Effects {
    const member = this.#member;
    this.#askForReads();
    const { leading } = member;
    let isNewsHeld = false;
    if (leading !== undefined) {
      this.#confirmReads(leading);
      isNewsHeld = sendAppends(member, leading, holdsNews);
    }
    const { batches, released } = member.persistence.take(member.log, member.term, member.vote);
    for (const message of released) this.#release(message);
    const { chunks, outbox } = member;
    member.outbox = [];
    member.chunks = [];
    return {
      persist: batches,
      messages: outbox,
      isNewsHeld,
      committed: deliver(member),
      reads: member.reads.takeReady(),
      chunksToSend: leading === undefined ? [] : requestChunks(member, leading),
      chunksToStore: chunks,
    };
  }

  #askForReads(): void {
    const { id, leader, leading, reads, term } = this.#member;
    if (leader === undefined) return;
    const ticket = reads.take();
    if (ticket === undefined) return;
    if (leading !== undefined) leading.rounds.request(id, ticket);
    else send(this.#member, { kind: 'read', from: id, to: leader, term, ticket });
  }

  #confirmReads({ rounds, startIndex }: Leading): void {
    const member = this.#member;
    const { id, leading, log, term } = member;
    if (leading === undefined) return;
    // Until the first entry of its term is committed, a leader does not know how much of what came before is.
    if (log.committed < startIndex) return;
    if (rounds.begin(log.committed)) sendHeartbeats(member, leading);
    const round = rounds.finish(log.configuration, id);
    for (const [to, ticket] of round?.requests ?? []) {
      const answer = { ticket, index: round?.index ?? 0 };
      if (to === id) member.reads.answer(answer);
      else send(member, { kind: 'read-response', from: id, to, term, ...answer });
    }
  }
}
