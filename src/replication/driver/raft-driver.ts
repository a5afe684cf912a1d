import type { Cancel, Clock, Random } from '../../base/index.ts';
import {
  type Effects,
  type Entry,
  type MemberChange,
  type MemberId,
  type MemberStatus,
  type Persisted,
  Raft,
  type Settings,
  type Status,
  singleMemberBootstrap,
} from '../../raft/index.ts';
import { storeError } from '../../store/index.ts';
import type { RecoveredState, WriteAheadLog } from '../../wal/index.ts';
import { replicationError } from '../errors.ts';
import type { CommittedEntry, Leadership, ReplicatedLog, StateMachine } from '../replicated-log.ts';
import type { ManagerLog, NextTurn } from '../runtime.ts';
import { SnapshotMeter } from '../snapshot-meter.ts';
import { type SnapshotPolicy, Snapshotter } from '../snapshotter.ts';
import { Applier } from './applier.ts';
import { LeadershipTracker } from './leadership.ts';
import { type EpochFence, MessageRouter } from './message-router.ts';
import { ProposalTracker } from './proposals.ts';
import { RaftRunner } from './raft-runner.ts';
import { ReadBarriers } from './read-barriers.ts';
import { hasConfiguration, toPersisted, toRecord } from './records.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';
import { SnapshotSender } from './snapshot-sender.ts';
import type { MemberTransport } from './transport.ts';
import { WalWriter } from './wal-writer.ts';

/** The duration of one Raft tick, in milliseconds. The core's default settings assume this value. */
export const TICK_MS = 100;

/** A follower checks its connections to the other voters once in this many ticks. */
const PRECONNECT_TICKS = 50;

/** A disk that completes no write for this many milliseconds is considered full or hung rather than slow. */
export const DISK_STALL_MS = 5_000;

/** A member whose disk is stalled can neither vote nor count toward a commit, even if it is reachable. */
export function isStalled({ stalledTicks }: MemberStatus): boolean {
  return stalledTicks * TICK_MS >= DISK_STALL_MS;
}

export interface RaftDriverOptions extends SnapshotPolicy, EpochFence {
  readonly id: MemberId;
  readonly wal: WriteAheadLog;
  readonly recovered: RecoveredState;
  readonly machine: StateMachine;
  readonly transport: MemberTransport;
  /** Whether to bootstrap a single-member cluster if the log is empty. Otherwise the member waits for a leader. */
  readonly shouldBootstrap: boolean;
  /** Whether to force a new single-member cluster from the local log, whatever members that log lists. */
  readonly forceNewCluster?: boolean;
  readonly settings?: Partial<Settings>;
  /** Rewrites a forwarded command before the leader appends it. */
  readonly rewriteForwarded?: (command: Uint8Array) => Uint8Array;
  /** Whether the state machine is unresponsive. Such a member does not start an election. */
  readonly isStuck?: () => boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
  /** Called once if the log or the state can no longer be trusted. The process must exit. */
  readonly onFatal: (error: Error) => void;
  /** Called once when this member is removed. It then ignores Raft messages, so its log may be deleted. */
  readonly onRemoved?: () => void;
}

/** Runs one Raft member. It drives the clock and routes the core's effects to the components that perform them. */
export class RaftDriver implements ReplicatedLog {
  readonly #options: Omit<RaftDriverOptions, 'recovered'>;
  readonly #runner: RaftRunner;
  readonly #router: MessageRouter;
  readonly #writer: WalWriter;
  readonly #applier: Applier;
  readonly #proposals: ProposalTracker;
  readonly #barriers: ReadBarriers;
  readonly #leadership: LeadershipTracker;
  readonly #snapshotter: Snapshotter;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  readonly #stopListening: Cancel;
  #stopTicking: Cancel = () => undefined;
  #ticks = 0;
  #isClosed = false;
  #isRemoved = false;

  /**
   * Restores the snapshot, applies the entries that are known to be committed, and starts the member.
   *
   * @throws `entry-not-applied` if a recovered entry cannot be applied.
   */
  static async open({ recovered, ...options }: RaftDriverOptions): Promise<RaftDriver> {
    const { id, wal, machine, shouldBootstrap, forceNewCluster = false } = options;
    let persisted = toPersisted(recovered);
    const { snapshot } = recovered;
    const meter = new SnapshotMeter();
    if (snapshot !== undefined) await machine.restore(snapshot, meter.measure(snapshot.chunks()));
    if (forceNewCluster || (shouldBootstrap && !hasConfiguration(persisted))) {
      const { entry, hardState } = singleMemberBootstrap(id, persisted);
      await wal.append([toRecord(entry)], hardState);
      persisted = { ...persisted, hardState, entries: [...persisted.entries, entry] };
    } else if (recovered.hardState !== undefined) {
      // This write makes a full disk fail the start. Otherwise the member would start but never respond.
      await wal.append([], recovered.hardState);
    }
    const driver = new RaftDriver(options, persisted, meter);
    await driver.#applier.settled();
    driver.#checkOpen();
    return driver;
  }

  private constructor(options: Omit<RaftDriverOptions, 'recovered'>, persisted: Persisted, meter: SnapshotMeter) {
    this.#options = options;
    const { id, random, settings = {}, clock, transport, onFatal } = options;
    const appliedIndex = () => this.#applier.index;
    const runner = new RaftRunner({
      raft: new Raft({ id, random, settings }, persisted),
      clock,
      appliedIndex,
      onEffects: (effects) => this.#perform(effects),
      onFailure: (error) => {
        this.#onStopped(error);
        onFatal(error);
      },
    });
    const router = new MessageRouter({
      ...options,
      onRaftMessage: (message) => {
        if (!this.#isRemoved) runner.notify((raft) => raft.step(message));
      },
      onProposalMessage: (from, message) => this.#proposals.onMessage(from, message),
    });
    const shared = { ...options, runner, router, meter };
    this.#runner = runner;
    this.#router = router;
    this.#writer = new WalWriter(shared);
    this.#applier = new Applier(
      {
        ...options,
        isAwaited: (entry) => this.#proposals.isAwaited(entry),
        onApplied: (entries) => this.#onApplied(entries),
        onFailed: (error) => runner.fail(error),
      },
      persisted.snapshot?.index ?? 0,
    );
    this.#proposals = new ProposalTracker({ ...shared, appliedIndex });
    this.#barriers = new ReadBarriers(clock);
    this.#leadership = new LeadershipTracker({ ...shared, onLeaderLost: (leader) => this.#onLeaderLost(leader) });
    this.#snapshotter = new Snapshotter(shared);
    this.#sender = new SnapshotSender(shared);
    this.#receiver = new SnapshotReceiver({
      ...shared,
      settled: async () => {
        await this.#writer.settled();
        await this.#applier.settled();
      },
      onInstalled: ({ index }) => {
        this.#applier.restored(index);
        this.#barriers.applied(index);
      },
    });
    this.#stopListening = transport.listen({
      received: (from, message) => router.receive(from, message),
      disconnected: (member) => runner.notify((raft) => raft.disconnected(member)),
    });
    this.#scheduleTick();
    runner.flush();
  }

  async propose(bytes: Uint8Array, asLeader = false): Promise<CommittedEntry> {
    // An appended entry cannot be withdrawn. With other voters it can commit without this disk, but a sole voter must
    // reserve the space first.
    if (this.#isSoleVoter()) await this.#options.wal.reserve(bytes.length);
    this.#checkOpen();
    return await this.#proposals.propose(bytes, asLeader);
  }

  readBarrier(failFast = false): Promise<void> {
    const runner = this.#runner;
    if (runner.failure !== undefined) return Promise.reject(runner.failure);
    if (this.#isClosed) return Promise.reject(replicationError('manager-stopping'));
    if (failFast && runner.state.isQuorumLost) return Promise.reject(storeError('no-leader'));
    const readId = runner.request((raft) => raft.read());
    return this.#barriers.wait(readId, failFast);
  }

  leadership(): Leadership {
    return this.#leadership.current;
  }

  onLeadership(listener: (leadership: Leadership) => void): Cancel {
    return this.#leadership.subscribe(listener);
  }

  status(): Status {
    return this.#runner.state.status;
  }

  /** How long the current WAL write has been in flight, in milliseconds. */
  get diskStalledMs(): number {
    return this.#writer.stalledMs;
  }

  /** Starts a membership change and returns the index of its entry. Throws if the change is not possible now. */
  changeMembers(changes: readonly MemberChange[]): number {
    this.#checkOpen();
    this.#proposals.checkCapacity();
    return this.#runner.request((raft) => raft.changeMembers(changes));
  }

  /** Starts a leadership transfer. Throws if no other member can take over. */
  transferLeadership(): void {
    this.#leadership.transfer();
  }

  /** Transfers leadership if possible, finishes the pending writes and closes the WAL. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const runner = this.#runner;
    if (!runner.isStopped && runner.state.role === 'leader') await this.#leadership.stepDown();
    if (!runner.isStopped) {
      runner.stop();
      this.#onStopped(replicationError('manager-stopping'));
    }
    // The writer closes first, because the receiver waits for it and it may be waiting for disk space.
    const written = this.#writer.close();
    await this.#receiver.close();
    await this.#sender.stop();
    await this.#applier.close();
    await written;
    await this.#snapshotter.settled();
    await this.#options.wal.close();
  }

  #checkOpen(): void {
    if (this.#runner.failure !== undefined) throw this.#runner.failure;
    if (this.#isClosed) throw replicationError('manager-stopping');
  }

  #isSoleVoter(): boolean {
    const { voters, outgoingVoters } = this.status().configuration;
    return voters.length === 1 && outgoingVoters.length === 0 && voters[0] === this.#options.id;
  }

  #scheduleTick(): void {
    const { clock, isStuck, onRemoved } = this.#options;
    const runner = this.#runner;
    this.#stopTicking = clock.after(TICK_MS, () => {
      this.#scheduleTick();
      this.#proposals.tick();
      if (++this.#ticks % PRECONNECT_TICKS === 0) this.#preconnect();
      if (runner.state.role === 'leader' || isStuck?.() !== true) runner.notify((raft) => raft.tick());
      if (runner.state.isQuorumLost) this.#barriers.rejectFailFast();
      if (this.#isRemoved || runner.state.removedAt === 0) return;
      this.#isRemoved = true;
      onRemoved?.();
    });
  }

  /** Followers exchange no messages. A connection made for an election would queue behind those of the lost leader's agents. */
  #preconnect(): void {
    const { id, transport } = this.#options;
    const { role, leader } = this.#runner.state;
    if (role !== 'follower' || leader === undefined) return;
    for (const voter of this.status().configuration.voters) if (voter !== id) transport.preconnect?.(voter);
  }

  #perform({ persist, messages, committed, reads, chunksToSend, chunksToStore }: Effects): void {
    for (const message of messages) this.#router.send(message.to, message);
    this.#writer.write(persist);
    this.#leadership.refresh();
    this.#applier.enqueue(committed);
    this.#barriers.ready(reads, this.#applier.index);
    if (chunksToSend.length > 0) this.#sender.request(chunksToSend);
    if (chunksToStore.length > 0) this.#receiver.receive(chunksToStore);
  }

  #onApplied(entries: readonly Entry[]): void {
    const { index } = this.#applier;
    this.#runner.notify((raft) => raft.applied(index));
    this.#proposals.onApplied(entries);
    this.#barriers.applied(index);
    this.#leadership.onApplied(entries);
    this.#snapshotter.onApplied(entries);
  }

  #onLeaderLost(formerLeader: string): void {
    this.#proposals.abandonAll();
    if (formerLeader === this.#options.id) this.#sender.stop().catch((error: unknown) => this.#runner.fail(error));
  }

  #onStopped(reason: Error): void {
    this.#stopTicking();
    this.#stopListening();
    this.#proposals.abandonAll(reason);
    this.#barriers.rejectAll(reason);
    this.#leadership.refresh();
  }
}
