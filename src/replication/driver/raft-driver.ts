import { baseError, type Cancel, type Clock, type Random, RucheError } from '../../base/index.ts';
import {
  type Effects,
  isMember,
  type MemberChange,
  type MemberId,
  type MemberStatus,
  Raft,
  raftError,
  type Settings,
  type Snapshot,
  type Status,
} from '../../raft/index.ts';
import { storeError } from '../../store/index.ts';
import type { Recovered, WriteAheadLog } from '../../wal/index.ts';
import { replicationError } from '../errors.ts';
import { LeadershipNews } from '../leadership-notifier.ts';
import type { CommittedEntry, Leadership, ReplicatedLog, StateMachine } from '../replicated-log.ts';
import type { ManagerLog, NextTurn } from '../runtime.ts';
import { SnapshotKeeper, type SnapshotWishes } from '../snapshotter.ts';
import { Applier } from './applier.ts';
import { CommitNews } from './commit-notifier.ts';
import { handOver } from './leadership-transfer.ts';
import { type EpochFence, Mail } from './message-router.ts';
import { Proposals } from './proposals.ts';
import { Barriers } from './read-barriers.ts';
import { markOf, type persistedOf } from './records.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';
import type { MemberTransport } from './transport.ts';
import { DiskWriter } from './wal-writer.ts';

/** The core's unit of time, ms. Its settings are made for this one. */
export const TICK_MS = 100;

/** A disk that takes nothing for so long, ms, is full or hangs, and is not only slow. */
export const DISK_STALL_MS = 5_000;

/** Whether a member can't vote, nor count for a commit, however well it is heard. */
export function isStalled({ stalledTicks }: MemberStatus): boolean {
  return stalledTicks * TICK_MS >= DISK_STALL_MS;
}

/** Proposals without an outcome; more are refused. The proposer above has one on its way at a time. */
const MAX_OPEN_PROPOSALS = 64;

export interface ClusterLogOptions extends SnapshotWishes, EpochFence {
  readonly id: MemberId;
  readonly wal: WriteAheadLog;
  readonly recovered: Recovered;
  readonly machine: StateMachine;
  readonly transport: MemberTransport;
  /** Whether an empty log begins a cluster with this member; otherwise it waits for a leader to write to it. */
  readonly isFounder: boolean;
  /** The others are lost: this member goes on alone with all that it has, whatever its log says of them. */
  readonly isSurvivor?: boolean;
  readonly settings?: Partial<Settings>;
  /** Entries between two snapshots, and those kept before one for followers that are behind, as the cluster's settings say now. */
  readonly snapshotInterval: () => number;
  readonly entriesForSlowFollowers: () => number;
  readonly oldSnapshots?: () => number;
  readonly snapshotBytes?: number;
  /** What another member proposes, as this leader writes it. */
  readonly adopt?: (command: Uint8Array) => Uint8Array;
  /** Whether the state machine does not answer: such a member must not stand for an election. */
  readonly isStuck?: () => boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
  /** Called once, when the log or the state can't be trusted any more: the process must end. */
  readonly onFatal: (error: Error) => void;
  /** Called once, when the others have gone on without this member: it neither leads nor votes any more, nor holds what they send: its log may go. */
  readonly onRemoved?: () => void;
}

/**
 * The replicated log of one member among several: runs the consensus core, and does what it asks for. Inputs change the core at once; what
 * follows from them is done at the end of the turn of the event loop, once for all that came in it.
 */
export class ClusterLog implements ReplicatedLog {
  readonly #options: Omit<ClusterLogOptions, 'recovered'>;
  readonly #raft: Raft;
  readonly #writer: DiskWriter;
  readonly #applier: Applier;
  readonly #snapshots: SnapshotKeeper;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #proposals = new Proposals();
  readonly #barriers: Barriers;
  readonly #mail: Mail;
  readonly #news: CommitNews;
  readonly #leave: Cancel;
  #stopTicks: Cancel = () => undefined;
  readonly #leadership: LeadershipNews;
  /** The last term in which this member led and had applied all that was committed before. */
  #ledTerm = 0;
  #isFlushing = false;
  #isClosed = false;
  #hasEnded = false;
  #wasRemoved = false;
  #failure: Error | undefined;

  constructor({ recovered: _applied, ...options }: ClusterLogOptions, persisted: ReturnType<typeof persistedOf>) {
    this.#options = options;
    const { id, wal, machine, random, settings = {}, clock, log, nextTurn, transport } = options;
    this.#raft = new Raft({ id, random, settings }, persisted);
    const onFailed = (error: unknown) => this.#fail(error);
    const onDurable = (batch: number) => this.#tell((raft) => raft.persisted(batch));
    this.#writer = new DiskWriter({ wal, clock, log, onDurable, onFailed });
    this.#applier = new Applier(
      {
        machine,
        nextTurn,
        isAwaited: (entry) => this.#proposals.isAwaited(entry),
        onApplied: (entries) => this.#applied(entries),
        onFailed,
      },
      persisted.snapshot?.index ?? 0,
    );
    let writing: Snapshot | undefined;
    this.#snapshots = new SnapshotKeeper(
      {
        ...options,
        describe: ({ index }) => {
          writing = this.#raft.snapshotAt(index);
          return writing && markOf(writing);
        },
        onWritten: () => {
          const [written, entries] = [writing, options.entriesForSlowFollowers()];
          if (written !== undefined) this.#tell((raft) => raft.snapshotStored(written, entries));
        },
      },
      { entries: persisted.entries.length, bytes: persisted.entries.reduce((sum, { bytes }) => sum + bytes.length, 0) },
      onFailed,
    );
    this.#barriers = new Barriers(clock);
    this.#news = new CommitNews(clock, () => this.#flushSoon());
    this.#mail = new Mail({
      ...options,
      life: random.below(2 ** 32),
      step: (message) => this.#wasRemoved || this.#tell((raft) => raft.step(message)),
      propose: (command, from) => {
        // Its certificate may still be good for others: only who shares the log writes to it.
        if (!isMember(this.#raft.status.configuration, from))
          throw replicationError('log-not-shared', { member: from });
        const adopted = options.adopt?.(command) ?? command;
        // Whoever sent it did so as well, but may be of a later version than this leader.
        machine.check(adopted);
        const place = this.#place(adopted);
        this.#news.await(place.index);
        return place;
      },
      proposals: this.#proposals,
      applied: () => this.#applier.index,
    });
    this.#sender = new SnapshotSender({
      wal,
      send: (chunk) => this.#mail.send(chunk),
      onGone: (to) => this.#tell((raft) => raft.snapshotGone(to)),
      onFailed,
    });
    this.#receiver = new SnapshotReceiver({
      clock,
      wal,
      machine,
      log,
      settled: async () => {
        await this.#writer.settled();
        await this.#applier.settled();
      },
      onStored: (chunk) => this.#tell((raft) => raft.chunkStored(chunk)),
      onInstalled: ({ index }) => this.#installed(index),
      onRefused: () => this.#tell((raft) => raft.chunkRefused()),
      onFailed,
    });
    this.#leadership = new LeadershipNews(this.#leadershipNow());
    this.#leave = transport.listen({
      received: (from, message) => this.#mail.receive(from, message),
      disconnected: (other) => this.#tell((raft) => raft.disconnected(other)),
    });
    this.#tick();
    this.#flush();
  }

  /** Resolves when what the disk knew to be committed is applied. */
  async recovered(): Promise<void> {
    await this.#applier.settled();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async propose(bytes: Uint8Array, asLeader = false): Promise<CommittedEntry> {
    // Others would keep what finds no room here. Alone it is refused before it stands in the log, which takes nothing back.
    if (this.#isAlone) await this.#options.wal.reserve(bytes.length);
    return await this.#propose(bytes, asLeader);
  }

  get #isAlone(): boolean {
    const { voters, outgoingVoters } = this.#raft.status.configuration;
    return voters.length === 1 && outgoingVoters.length === 0 && voters[0] === this.#options.id;
  }

  #propose(bytes: Uint8Array, asLeader: boolean): Promise<CommittedEntry> {
    try {
      this.#refuse();
      this.#options.machine.check(bytes);
      const { leader } = this.#raft;
      if (leader === undefined) throw storeError('no-leader');
      if (leader === this.#options.id) return this.#proposals.placed(this.#place(bytes));
      if (asLeader) throw raftError('not-leader', { leader });
      return this.#proposals.forwarded((ticket) => this.#mail.forward(leader, ticket, bytes));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  readBarrier(isUrgent = false): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#isClosed) return Promise.reject(replicationError('manager-stopping'));
    if (isUrgent && this.#raft.isCutOff) return Promise.reject(storeError('no-leader'));
    return this.#barriers.wait(
      this.#ask((raft) => raft.read()),
      isUrgent,
    );
  }

  leadership(): Leadership {
    return this.#leadership.now;
  }

  onLeadership(listener: (leadership: Leadership) => void): Cancel {
    return this.#leadership.listen(listener);
  }

  /** For people and metrics. */
  status(): Status {
    return this.#raft.status;
  }

  /** For how long its disk has taken nothing of what waits for it, ms: it hangs, or is full. */
  get diskStalledMs(): number {
    return this.#writer.stalledMs;
  }

  /** Begins a change of the members and returns its index; throws where it can't be made now. */
  changeMembers(changes: readonly MemberChange[]): number {
    this.#refuse();
    return this.#ask((raft) => raft.changeMembers(changes));
  }

  /** Begins to hand the lead to another member; throws where there is none to take it. */
  transferLeadership(): void {
    this.#ask((raft) => raft.transferLeadership());
  }

  /** Hands the lead over where there is somebody to take it, then ends. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#failure === undefined && this.#raft.role === 'leader') await handOver(this, this.#options);
    this.#end(replicationError('manager-stopping'));
    // First, for a snapshot that arrives waits for the disk, which may wait for room.
    const written = this.#writer.close();
    await this.#receiver.close();
    await this.#sender.stop();
    await this.#applier.close();
    await written;
    await this.#snapshots.settled();
    await this.#options.wal.close();
  }

  #refuse(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#isClosed) throw replicationError('manager-stopping');
    if (this.#proposals.count >= MAX_OPEN_PROPOSALS)
      throw baseError('queue-full', { what: 'the log', limit: MAX_OPEN_PROPOSALS });
  }

  /** Writes a command behind the leader's log. */
  #place(command: Uint8Array) {
    return this.#ask((raft) => raft.propose([command]));
  }

  /** Asks something of the core. What it refuses comes out; what is broken in it ends this member. */
  #ask<T>(change: (raft: Raft) => T): T {
    if (this.#hasEnded) throw this.#failure ?? replicationError('manager-stopping');
    this.#flushSoon();
    try {
      return change(this.#raft);
    } catch (error) {
      if (error instanceof RucheError) throw error;
      this.#fail(error);
      throw replicationError('outcome-unknown', { cause: error });
    }
  }

  /** Tells the core what happened. It refuses nothing then. */
  #tell(change: (raft: Raft) => void): void {
    if (this.#hasEnded) return;
    this.#flushSoon();
    try {
      change(this.#raft);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** In a later microtask, so that all inputs of a turn share their effects. */
  #flushSoon(): void {
    if (this.#isFlushing || this.#hasEnded) return;
    this.#isFlushing = true;
    Promise.resolve().then(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushing = false;
    if (this.#hasEnded) return;
    try {
      const effects = this.#raft.takeEffects(this.#news.mayWait(this.#applier.index));
      this.#news.note(effects.isNewsHeld);
      this.#carryOut(effects);
    } catch (error) {
      this.#fail(error);
    }
  }

  #carryOut({ persist, messages, committed, reads, chunksToSend, chunksToStore }: Effects): void {
    for (const message of messages) this.#mail.send(message);
    this.#writer.write(persist);
    this.#noteLeadership();
    this.#applier.take(committed);
    this.#barriers.ready(reads, this.#applier.index);
    if (chunksToSend.length > 0) this.#sender.request(chunksToSend);
    if (chunksToStore.length > 0) this.#receiver.take(chunksToStore);
  }

  #applied(entries: Parameters<Proposals['applied']>[0]): void {
    const { role, term, leader } = this.#raft;
    const { index } = this.#applier;
    this.#tell((raft) => raft.applied(index));
    this.#proposals.applied(entries, leader);
    this.#barriers.applied(index);
    // A leader's first entry: all that was committed before it stands in front of it.
    if (role === 'leader' && entries.some((entry) => entry.kind === 'no-op' && entry.term === term)) {
      this.#ledTerm = term;
      this.#noteLeadership();
    }
    const commands = entries.filter(({ kind }) => kind === 'command');
    if (commands.length > 0) this.#snapshots.noteApplied(commands);
  }

  #installed(index: number): void {
    this.#applier.restored(index);
    this.#barriers.applied(index);
  }

  #tick(): void {
    this.#stopTicks = this.#options.clock.after(TICK_MS, () => {
      this.#tick();
      this.#proposals.tick();
      if (this.#raft.role === 'leader' || this.#options.isStuck?.() !== true) this.#tell((raft) => raft.tick());
      if (this.#raft.isCutOff) this.#barriers.rejectUrgent();
      if (this.#wasRemoved || this.#raft.removedAt === 0) return;
      this.#wasRemoved = true;
      this.#options.onRemoved?.();
    });
  }

  #leadershipNow(): Leadership {
    const { role, term, leader } = this.#raft;
    const known = leader === undefined || this.#hasEnded ? {} : { leader };
    if (this.#hasEnded || role === 'follower') return { role: 'follower', term, ...known };
    return { role: role === 'leader' && this.#ledTerm === term ? 'leader' : 'candidate', term, ...known };
  }

  #noteLeadership(): void {
    const before = this.#leadership.now;
    const now = this.#leadershipNow();
    if (now.role === before.role && now.term === before.term && now.leader === before.leader) return;
    // Whoever placed them can't tell what becomes of them any more.
    if (before.leader !== undefined && (now.leader !== before.leader || now.term !== before.term)) {
      this.#proposals.loseAll();
      if (before.leader === this.#options.id) this.#sender.stop().catch((error: unknown) => this.#fail(error));
    }
    if (now.role !== before.role) this.#options.log.info({ ...now }, 'leadership changed');
    this.#leadership.tell(now);
  }

  #fail(error: unknown): void {
    if (this.#hasEnded) return;
    this.#failure = error instanceof Error ? error : new Error(String(error));
    this.#end(this.#failure);
    this.#options.onFatal(this.#failure);
  }

  /** Nothing goes in or out any more. */
  #end(error: Error): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#stopTicks();
    this.#news.stop();
    this.#leave();
    this.#proposals.loseAll(error);
    this.#barriers.rejectAll(error);
    this.#noteLeadership();
  }
}
