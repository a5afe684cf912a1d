import {
  assert,
  type Cancel,
  type Clock,
  type Instant,
  messageOf,
  type Random,
  RucheError,
  type Stopwatch,
} from '../base/index.ts';
import { createLoops, demotion, type Loop, type Quarantined } from '../control/index.ts';
import {
  entriesForSlowFollowers,
  type KindName,
  kindNames,
  kinds,
  type NodeId,
  type NodeState,
  oldSnapshots,
  type RucheVersion,
  snapshotInterval,
  type TaskState,
} from '../model/index.ts';
import type { Status } from '../raft/index.ts';
import {
  type Leadership,
  type ManagerLog,
  type NextTurn,
  nextTurn,
  openLinkedLog,
  type ReplicatedLog,
  replicationError,
  type SnapshotWishes,
  type StoreLine,
  StoreMachine,
} from '../replication/index.ts';
import type { ManagerConnection } from '../rpc/index.ts';
import {
  type Commit,
  type Outcome,
  Store,
  type Transaction,
  type View,
  type Watch,
  type WatchOptions,
} from '../store/index.ts';
import { takeOver } from './bootstrap.ts';
import { type AskManager, Dispatcher, NO_CONTACT, type Peer, UnheldNodes } from './dispatcher/index.ts';
import { managerError } from './errors.ts';
import { LeaderContact } from './leader-contact.ts';
import { LoopRunner } from './loop-runner.ts';
import { Admission, Certificates, MemberKeeper, Members, RemoteManagers } from './membership/index.ts';
import { Proposer } from './proposer.ts';
import { StoreClock } from './store-clock.ts';
import { AwakeTime } from './uptime-clock.ts';
import { noteBrake, noteOverlaps } from './warnings.ts';

export interface ManagerOptions extends SnapshotWishes {
  readonly nodeId: NodeId;
  /** To its log, which runs elsewhere: `LogServer` at the other end. */
  readonly line: StoreLine;
  /** The first entry of a new swarm; of no effect where there is a cluster already. */
  readonly bootstrap?: Transaction;
  /** Too many of the other managers are lost for good: this one goes on without them, from what it has, in this epoch (`epochAfter`). */
  readonly survivorEpoch?: number;
  /** What runs here; a test has others than this version. */
  readonly runs?: RucheVersion;
  readonly clock: Clock;
  /** For certificates; `clock` where that is one and the same. */
  readonly wall?: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly log: ManagerLog;
  /** Called once, when the state can't be trusted any more: the process must end. */
  readonly onFatal: (error: Error) => void;
  /** All of `control/` unless a test wants others. */
  readonly loops?: readonly Loop[];
  /** Measures each entry from its proposal until it is applied here. */
  readonly timeCommit?: Stopwatch;
  readonly onQuarantined?: (report: Quarantined) => void;
  /**
   * Called once, when the cluster has taken this manager out of its log: it decides nothing any more, and its agent has no session. The daemon
   * stops it, and goes on as what the cluster says that its node is now: a worker, most often. Only then may the log be deleted.
   */
  readonly onRemoved?: () => void;
  /** A snapshot took the place of `view`: whoever follows commits has missed some. */
  readonly onRestored?: () => void;
  readonly nextTurn?: NextTurn;
  /** How this manager asks others whether their nodes know of a change; absent where there are none. */
  readonly askManager?: AskManager;
  /** Tasks of one message of assignments, where a test wants fewer than there fit. */
  readonly partTasks?: number;
}

/** What operators watch of a manager. Plain data. */
export interface ManagerFigures {
  readonly log: Status;
  /** By observed state; those that no object is in may be missing. */
  readonly tasks: ReadonlyMap<TaskState, number>;
  readonly nodes: ReadonlyMap<NodeState, number>;
  /** The number of objects of each kind that sets `countInMetrics`. */
  readonly objects: ReadonlyMap<KindName, number>;
  /** Agents whose session this manager holds. */
  readonly sessions: number;
}

/**
 * Recovers the state and starts a manager on it; resolves when it leads and serves, or follows another one. Rejects with `cluster-state-empty` when there is
 * no cluster in the log and none to begin, or with what the log says; then nothing is left running.
 */
export async function startManager(options: ManagerOptions): Promise<Manager> {
  const turn = options.nextTurn ?? nextTurn;
  const store = new Store();
  const machine = new StoreMachine(store, turn, options.runs);
  const storeClock = new StoreClock(options.clock, () => store.storeTime);
  const { promise: removal, resolve: onRemoved } = Promise.withResolvers<void>();
  const { line, clock, onFatal, isSnapshotWanted, onSnapshot = () => undefined } = options;
  const pulse = () => {
    const spec = store.cluster()?.Spec ?? {};
    return {
      storeTime: storeClock.now(),
      snapshotInterval: snapshotInterval(spec),
      entriesForSlowFollowers: entriesForSlowFollowers(spec),
      oldSnapshots: oldSnapshots(spec),
      isSnapshotWanted: isSnapshotWanted?.() === true,
    };
  };
  const log = await openLinkedLog({ line, machine, clock, nextTurn: turn, pulse, onFatal, onRemoved, onSnapshot });
  const members = new Members(options.nodeId, log);
  if (options.onRemoved !== undefined) removal.then(options.onRemoved);
  options.log.info({ index: store.index, ...log.found, term: log.leadership().term }, 'state recovered');
  const manager = new Manager(options, { store, storeClock, machine, log, members, removal, turn });
  try {
    await manager.begin(options.bootstrap, options.survivorEpoch);
  } catch (error) {
    await manager.stop();
    throw error;
  }
  return manager;
}

interface Parts {
  readonly store: Store;
  readonly storeClock: StoreClock;
  readonly machine: StoreMachine;
  readonly log: ReplicatedLog;
  readonly members: Members;
  /** Resolves when the cluster goes on without this manager. */
  readonly removal: Promise<void>;
  readonly turn: NextTurn;
}

/** One manager: the store and its log, the leader's loops, the agents' sessions. */
export class Manager {
  readonly #members: Members;
  readonly #removal: Promise<void>;
  readonly #keeper: MemberKeeper;
  readonly #nodeId: NodeId;
  readonly #notes: ManagerLog;
  readonly #store: Store;
  readonly #log: ReplicatedLog;
  readonly #machine: StoreMachine;
  readonly #storeClock: StoreClock;
  readonly #proposer: Proposer;
  readonly #runners: readonly LoopRunner[];
  readonly #awake: AwakeTime;
  readonly #contact: LeaderContact;
  readonly #remoteManagers: RemoteManagers;
  readonly #dispatcher: Dispatcher;
  readonly #unheld: UnheldNodes;
  /** Of the nodes that there are. */
  readonly certificates: Certificates;
  readonly #leave: Cancel[] = [];
  #isLeading = false;
  #ledTerm = 0;
  #stopping: Promise<void> | undefined;

  constructor(options: ManagerOptions, { store, storeClock, machine, log, members, removal, turn }: Parts) {
    const { clock, nodeId } = options;
    this.#members = members;
    this.#nodeId = nodeId;
    this.#notes = options.log;
    this.#store = store;
    this.#log = log;
    this.#machine = machine;
    this.#storeClock = storeClock;
    storeClock.noteApplied();
    this.#awake = new AwakeTime(clock);
    const awakeNow = () => this.#awake.now();
    const storeNow = () => this.storeNow();
    const { timeCommit } = options;
    this.#proposer = new Proposer({ log, machine, view: store, clock, storeNow, nextTurn: turn, timeCommit });
    this.#removal = removal;
    const shared = { ...options, view: store, proposer: this.#proposer, storeNow, awakeNow, nextTurn: turn };
    const hold = () => machine.hold();
    this.#runners = (options.loops ?? createLoops()).map((loop) => new LoopRunner({ ...shared, hold, loop }));
    this.#remoteManagers = new RemoteManagers(store, nodeId);
    const managers = () => this.#remoteManagers.all();
    const certifying = { ...shared, wall: options.wall ?? clock };
    const admission = new Admission({ ...certifying, managers });
    this.#leave.push(() => admission.stop());
    const fence = () => ({ epoch: store.cluster()?.Internal.Epoch ?? 1, term: machine.term, index: store.index });
    const caughtUp = () => log.readBarrier();
    this.certificates = new Certificates({ ...certifying, caughtUp });
    this.#dispatcher = new Dispatcher({ ...shared, fence, caughtUp, admission, managers });
    const silentMs = (manager: NodeId) => members.silentMs(manager);
    this.#unheld = new UnheldNodes({ ...shared, managers: () => members.heard(), silentMs });
    this.#keeper = new MemberKeeper({ ...shared, members });
    machine.onRestored(() => {
      this.#remoteManagers.noteRestored();
      this.#dispatcher.noteRestored();
      options.onRestored?.();
    });
    this.#contact = new LeaderContact({
      log,
      clock,
      awakeNow,
      onMade: () => this.#dispatcher.start(),
      onLost: () => this.#dispatcher.stop(NO_CONTACT),
    });
  }

  /** Called by `startManager`: writes the first entry where there is none, and takes up leading. */
  async begin(bootstrap: Transaction | undefined, survivorEpoch?: number): Promise<void> {
    // With others there is nothing to begin, and they tell what there is. Alone it leads at once.
    const isAlone = this.#members.isAlone();
    if (isAlone) await this.#untilItLeads();
    if (isAlone) this.#storeClock.start();
    if (isAlone && this.#store.cluster() === undefined) {
      if (bootstrap === undefined) throw managerError('cluster-state-empty');
      const { applied } = await this.#proposer.submit(bootstrap, 'request');
      assert(applied, 'nothing stands in the way of the first entry');
    }
    if (survivorEpoch !== undefined) await this.#proposer.update((view) => takeOver(view, this.#nodeId, survivorEpoch));
    this.#leave.push(
      this.#store.onCommit((commit) => {
        this.#storeClock.noteApplied();
        this.#remoteManagers.noteCommit(commit);
        for (const runner of this.#runners) runner.noteCommit(commit);
        this.#dispatcher.noteCommit(commit);
        this.#unheld.noteCommit(commit);
        this.#keeper.noteCommit(commit);
        if (!this.#isLeading) return;
        noteOverlaps(commit, this.#store, this.#notes);
        noteBrake(commit, this.#notes);
      }),
      this.#log.onLeadership((leadership) => this.#follow(leadership)),
    );
    this.#follow(this.#log.leadership());
    const contact = this.#contact.begin();
    if (!isAlone) return;
    await contact;
    // Who asks now is not to be told that a node is ready of which nobody has heard since, nor is a task to be put there.
    await this.#dispatcher.nodesWritten();
  }

  /** Nobody else can hold it up but its own disk, which has to take its vote: one that hangs or is full is waited for. */
  async #untilItLeads(): Promise<void> {
    for (;;) {
      const [led] = await Promise.allSettled([this.#log.readBarrier()]);
      if (led.status === 'fulfilled') return;
      const error: unknown = led.reason;
      if (!(error instanceof RucheError && error.code === 'no-leader')) throw error;
      this.#notes.warn({}, 'this manager waits for its disk to take what it writes');
    }
  }

  /** The local state; valid until the next `await`. */
  view(): View {
    return this.#store;
  }

  /** All state as of now, encoded while it is read; `Store.restore` takes it. */
  state(): AsyncIterable<Uint8Array> {
    return this.#machine.snapshot().chunks;
  }

  /** For people and metrics: costs no look at the objects. */
  figures(): ManagerFigures {
    const store = this.#store;
    const { task: tasks, node: nodes } = store.states;
    return {
      log: this.#members.status(),
      tasks,
      nodes,
      objects: new Map(kindNames.filter((kind) => kinds[kind].countInMetrics).map((kind) => [kind, store.count(kind)])),
      sessions: this.#dispatcher.sessionCount,
    };
  }

  /** Store time now, ms. */
  storeNow(): Instant {
    return this.#storeClock.now();
  }

  /** Resolves when everything that was committed before this call is in `view()`. Rejects with `no-leader` as soon as none is to be expected. */
  async readBarrier(signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (this.#stopping !== undefined) throw replicationError('manager-stopping');
    await this.#log.readBarrier(true);
  }

  /**
   * Proposes what `build` makes of the current view and resolves with what became of it; see `Proposer`. What `build` throws comes
   * out unchanged.
   */
  update(build: (view: View, now: Instant) => Transaction, signal?: AbortSignal): Promise<Outcome> {
    return this.#proposer.update(build, signal);
  }

  /**
   * Every commit from now on, in log order, within the turn that applied it. The listener must not block, and must not throw: what it
   * throws is logged, since an error in apply would end the daemon.
   */
  watch(listener: (commit: Commit) => void): Cancel {
    return this.#store.onCommit((commit) => {
      try {
        listener(commit);
      } catch (error) {
        this.#notes.error({ index: commit.index, error: messageOf(error) }, 'watcher failed');
      }
    });
  }

  /** Every commit from this turn on, for a reader at its own pace. */
  watchBatches(options?: WatchOptions): Watch {
    return this.#store.watch(options);
  }

  leadership(): Leadership {
    return this.#log.leadership();
  }

  /** Calls back after each change of who leads, until cancelled. */
  onLeadership(listener: (leadership: Leadership) => void): Cancel {
    return this.#log.onLeadership(listener);
  }

  /** The node that leads, as this one knows it. */
  leader(): NodeId | undefined {
    const { role, leader } = this.#log.leadership();
    // Members of the log have the ids of their nodes.
    return role === 'leader' ? this.#nodeId : (leader as NodeId | undefined);
  }

  /**
   * An agent's connection, from the network or from this process. Every manager takes them, whether it leads or not, as long as it has contact
   * with a leader; else it refuses, and the agent tries the next of those that `session` messages name.
   */
  acceptAgent(connection: ManagerConnection, peer?: Peer): void {
    this.#dispatcher.accept(connection, peer);
  }

  /** The manager that holds the session of a node, and reaches its agent. */
  holderOf(nodeId: NodeId): NodeId | undefined {
    return this.#store.get('node', nodeId)?.Internal.Holder;
  }

  get dispatcher(): Pick<Dispatcher, 'applied' | 'sessionOf' | 'sessionCount' | 'taskLogs' | 'withdrawals'> {
    return this.#dispatcher;
  }

  /**
   * Has the cluster go on without this manager, for a daemon that leaves it: its node becomes a worker, and this resolves when the log does
   * without it. `stop` comes after it. Rejects where the others can't go on alone, with the reasons of a demotion.
   */
  async resign(signal: AbortSignal): Promise<void> {
    await this.demote(this.#nodeId, signal);
    const aborted = Promise.withResolvers<never>();
    const abort = () => aborted.reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    try {
      signal.throwIfAborted();
      await Promise.race([this.#removal, aborted.promise]);
    } finally {
      signal.removeEventListener('abort', abort);
    }
  }

  /** Asks for a manager to become a worker, as `docker node demote` does. Nothing where it is one, or is gone. */
  async demote(nodeId: NodeId, signal: AbortSignal): Promise<void> {
    while (this.#store.get('node', nodeId)?.Spec.Role === 'manager') {
      await this.readBarrier(signal);
      await this.update((view) => demotion(view, nodeId), signal);
    }
  }

  /** Ends sessions and loops, writes out what is on its way and closes the log. Agents go on running what they run. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    const reason = 'this manager is stopping';
    for (const runner of this.#runners) runner.stop();
    const hasContact = this.#contact.isMade;
    this.#contact.stop();
    if (hasContact) await this.#dispatcher.disconnect(reason);
    for (const leave of this.#leave.splice(0)) leave();
    this.#endLeading();
    this.#dispatcher.stop(reason);
    this.#proposer.close();
    this.#awake.stop();
    await this.#log.close();
  }

  #follow({ role, term }: Leadership): void {
    // It lost the lead and has it again: others may have decided in between.
    if (this.#isLeading && term !== this.#ledTerm) this.#endLeading();
    if (role === 'leader' && !this.#isLeading) {
      this.#isLeading = true;
      this.#ledTerm = term;
      this.#storeClock.start();
      this.#unheld.start();
      this.#keeper.start();
      for (const runner of this.#runners) runner.start();
    } else if (role !== 'leader') this.#endLeading();
  }

  #endLeading(): void {
    this.#storeClock.stop();
    if (!this.#isLeading) return;
    this.#isLeading = false;
    this.#unheld.stop();
    this.#keeper.stop();
    for (const runner of this.#runners) runner.stop();
    this.#proposer.dropControl();
  }
}
