import { assert, type Random } from '../base/index.ts';
import { advanceCommit, appliedTo, nextCommittedEntries } from './commit.ts';
import type { MemberId } from './configuration.ts';
import type { Effects } from './effects.ts';
import { preCampaign } from './election.ts';
import type { Persisted, Position, Snapshot } from './entry.ts';
import { raftError } from './errors.ts';
import { appendEntry, sendHeartbeats } from './leader.ts';
import { startTransfer } from './leadership-transfer.ts';
import { RaftLog } from './log.ts';
import { isQuorumLost, type LeaderState, type Member, type Role, send, startRetryTimer } from './member.ts';
import { changeMembers, type MemberChange } from './membership.ts';
import type { ChunkMessage, Message } from './messages.ts';
import { Persistence } from './persistence.ts';
import { LocalReads } from './reads.ts';
import { sendAppends } from './replication.ts';
import { resolveSettings, type Settings } from './settings.ts';
import { handleChunkStored } from './snapshot-install.ts';
import { compactLog, requestChunks, snapshotAt } from './snapshots.ts';
import { removedAt, type Status, statusOf } from './status.ts';
import { step, tick } from './step.ts';

export interface RaftOptions {
  readonly id: MemberId;
  /** Used for election jitter and read request IDs. */
  readonly random: Random;
  readonly settings?: Partial<Settings>;
}

/** One member of a Raft cluster. Inputs change its state, and `takeEffects` returns the work to do (see index.ts). */
export class Raft {
  readonly #member: Member;

  constructor({ id, random, settings: overrides = {} }: RaftOptions, persisted: Persisted) {
    const { hardState, snapshot } = persisted;
    const settings = resolveSettings(overrides);
    const log = new RaftLog(persisted);
    // If only the entries show the latest term, this member has sent no vote in it, because a vote is persisted before
    // it is sent.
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
      elapsedTicks: 0,
      electionTimeoutTicks: 0,
      noQuorumTicks: 0,
      reachable: new Set(),
      lastLeader: undefined,
      yieldedTerm: 0,
      votes: new Map(),
      leaderState: undefined,
      delivered: log.baseIndex,
      applied: log.baseIndex,
      unappliedBytes: 0,
      snapshot,
      installation: undefined,
      removedAt: 0,
      leaderCommit: 0,
    };
    startRetryTimer(this.#member);
    const { voters, outgoingVoters } = log.configuration;
    // A sole voter does not need to wait for an election timeout.
    if (voters.length === 1 && voters[0] === id && outgoingVoters.length === 0) preCampaign(this.#member);
  }

  /** Advances the logical clock. After a process pause, deliver the pending messages first and tick only once. */
  tick(): void {
    tick(this.#member);
  }

  /** Handles a message from another member. */
  step(message: Message): void {
    assert(message.to === this.#member.id, 'the message must be addressed to this member', {
      to: message.to,
      id: this.#member.id,
    });
    step(this.#member, message);
  }

  /**
   * Appends all of the commands or none, and returns the position of the first. A command is committed if the entry
   * applied at its index has the returned term. If that entry has another term, the command was lost.
   *
   * @throws {RucheError} `not-leader`, `leadership-transferring` or `log-backlog`. All are retryable, and nothing was
   *   appended.
   */
  propose(commands: readonly Uint8Array[]): Position {
    assert(commands.length > 0, 'a proposal must have at least one command');
    const member = this.#member;
    const leaderState = this.#requireLeader();
    if (leaderState.transfer !== undefined) throw raftError('leadership-transferring', { to: leaderState.transfer.to });
    const backlogBytes = Math.max(leaderState.uncommittedBytes, member.persistence.writingBytes);
    const limitBytes = member.settings.uncommittedBytes;
    const sizeBytes = commands.reduce((sum, command) => sum + command.length, 0);
    if (backlogBytes > 0 && backlogBytes + sizeBytes > limitBytes) {
      throw raftError('log-backlog', { backlogBytes, limitBytes });
    }
    const index = member.log.lastIndex + 1;
    for (const command of commands) appendEntry(member, leaderState, 'command', command);
    return { index, term: member.term };
  }

  /**
   * Starts a linearizable read and returns its request ID. The read can proceed once the ID appears in `Effects.reads`.
   * It waits while there is no leader. Reads that start before the next effects share an ID.
   */
  read(): number {
    return this.#member.reads.start();
  }

  /** See `changeMembers` in membership.ts. Throws `not-leader` like `propose`. */
  changeMembers(changes: readonly MemberChange[]): number {
    return changeMembers(this.#member, this.#requireLeader(), changes);
  }

  /** See `startTransfer` in leadership-transfer.ts. Throws `not-leader` like `propose`. */
  transferLeadership(to?: MemberId): void {
    startTransfer(this.#member, this.#requireLeader(), to);
  }

  #requireLeader(): LeaderState {
    const { leader, leaderState } = this.#member;
    if (leaderState === undefined) throw raftError('not-leader', { leader });
    return leaderState;
  }

  /** Reports that all batches up to this number are durable. */
  persisted(batch: number): void {
    const member = this.#member;
    for (const message of member.persistence.persisted(batch)) this.#release(message);
    if (member.leaderState !== undefined) advanceCommit(member, member.leaderState);
  }

  #release(message: Message): void {
    const member = this.#member;
    // The message is obsolete, because its term has ended.
    if (message.term < member.term) return;
    if (message.to === member.id) step(member, message);
    else send(member, message);
  }

  /** Reports that the state machine has applied all entries up to this index. */
  applied(index: number): void {
    appliedTo(this.#member, index);
  }

  /**
   * Reports that the connection to a member closed, so in-flight messages may be lost. A follower that loses its
   * leader's connection soon starts a pre-vote, which succeeds only if a quorum has lost the leader too.
   */
  disconnected(id: MemberId): void {
    const member = this.#member;
    member.leaderState?.progress.get(id)?.disconnected();
    if (member.leader !== id || member.role !== 'follower') return;
    member.leader = undefined;
    member.reads.markUnsent();
    startRetryTimer(member);
  }

  /** Returns the metadata for a snapshot at this applied index, or undefined if the entry is not durable yet. */
  snapshotAt(index: number): Snapshot | undefined {
    return snapshotAt(this.#member, index);
  }

  /** Reports that a local snapshot is durable, and compacts the log. See `compactLog` in snapshots.ts. */
  snapshotStored(snapshot: Snapshot, keepEntries: number): void {
    compactLog(this.#member, snapshot, keepEntries);
  }

  /** Reports that a chunk is durable. For the last chunk, the state machine must have restored the snapshot. */
  chunkStored(chunk: ChunkMessage): void {
    handleChunkStored(this.#member, chunk);
  }

  /** Reports that a snapshot could not be stored completely. The leader restarts the transfer after a timeout. */
  snapshotInstallFailed(): void {
    this.#member.installation = undefined;
  }

  /** Reports that the requested snapshot can no longer be read. The follower is sent the latest snapshot instead. */
  snapshotUnavailable(to: MemberId): void {
    this.#member.leaderState?.progress.get(to)?.endSnapshot();
  }

  get role(): Role {
    return this.#member.role;
  }

  get term(): number {
    return this.#member.term;
  }

  /** The current leader, which may be this member. */
  get leader(): MemberId | undefined {
    return this.#member.leader;
  }

  /** See `isQuorumLost` in member.ts. */
  get isQuorumLost(): boolean {
    return isQuorumLost(this.#member);
  }

  /** See `Status.removedAt`. */
  get removedAt(): number {
    return removedAt(this.#member);
  }

  /** For diagnostics and metrics. It allocates, so avoid calling it for every input. */
  get status(): Status {
    return statusOf(this.#member);
  }

  /**
   * Returns the effects of all inputs since the last call. Call it once per batch of inputs so that they share writes
   * and messages.
   *
   * @param delayCommitNotice If true, followers learn the commit index from the next append or heartbeat rather than
   *   from a separate message.
   */
  takeEffects(delayCommitNotice = false): Effects {
    const member = this.#member;
    this.#requestReadIndex();
    const { leaderState } = member;
    let isCommitNoticeDelayed = false;
    if (leaderState !== undefined) {
      this.#confirmReads(leaderState);
      isCommitNoticeDelayed = sendAppends(member, leaderState, delayCommitNotice);
    }
    const { batches, released } = member.persistence.takeBatches(member.log, member.term, member.vote);
    for (const message of released) this.#release(message);
    const { chunks, outbox } = member;
    member.outbox = [];
    member.chunks = [];
    return {
      persist: batches,
      messages: outbox,
      isCommitNoticeDelayed,
      committed: nextCommittedEntries(member),
      reads: member.reads.takeReady(),
      chunksToSend: leaderState === undefined ? [] : requestChunks(member, leaderState),
      chunksToStore: chunks,
    };
  }

  #requestReadIndex(): void {
    const { id, leader, leaderState, reads, term } = this.#member;
    if (leader === undefined) return;
    const requestId = reads.nextToSend();
    if (requestId === undefined) return;
    if (leaderState !== undefined) leaderState.rounds.request(id, requestId);
    else send(this.#member, { kind: 'read', from: id, to: leader, term, requestId });
  }

  #confirmReads({ rounds, startIndex }: LeaderState): void {
    const member = this.#member;
    const { id, leaderState, log, term } = member;
    if (leaderState === undefined) return;
    // A leader does not know the true commit index until the first entry of its term is committed.
    if (log.committed < startIndex) return;
    if (rounds.start(log.committed)) sendHeartbeats(member, leaderState);
    const round = rounds.finish(log.configuration, id);
    for (const [to, requestId] of round?.requests ?? []) {
      const response = { requestId, index: round?.index ?? 0 };
      if (to === id) member.reads.handleResponse(response);
      else send(member, { kind: 'read-response', from: id, to, term, ...response });
    }
  }
}
