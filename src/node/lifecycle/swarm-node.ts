import { agentError } from '../../agent/index.ts';
import {
  apiError,
  type LogsPort,
  type ResolvedInit,
  type ResolvedJoin,
  type SwarmControl,
  type SwarmMembership,
} from '../../api/index.ts';
import { type Cancel, messageOf, RucheError } from '../../base/index.ts';
import { changeRoot, changeUnlockKey, createJoinToken, parseJoinToken, writeKeyFile } from '../../ca/index.ts';
import type { ContainerLogOptions, ContainerLogRecord } from '../../engine/index.ts';
import { epochAfter, type Manager } from '../../manager/index.ts';
import type { Cluster, NodeId, SwarmSpec, Task } from '../../model/index.ts';
import type { Commit } from '../../store/index.ts';
import { machineInterfaces, withPort } from '../address.ts';
import type { MemberContext } from '../context.ts';
import { nodeError } from '../errors.ts';
import { LiveMember, type LiveMemberOptions, type MemberReport } from './active-member.ts';
import { asOfNow } from './address-change.ts';
import { type Member, readMember, writeMember } from './member-file.ts';
import { describeNew, joinedMember, type NewMember, newSwarm, placeOf, survivorOf } from './new-member.ts';
import { awaited, StartRetry } from './start-retry.ts';
import { SwarmDirectory } from './swarm-directory.ts';
import { takeDown } from './teardown.ts';
import { hasSay, isReadyAt, untilSeen } from './until-seen.ts';
import { waitUntil } from './wait.ts';

/** `swarm init` answers when the node is ready to run tasks, or after this long without. */
const READY_TIMEOUT_MS = 10_000;

/** `swarm join` answers when the session with the manager is open; after this long it says that it takes longer. */
const JOIN_TIMEOUT_MS = 20_000;

/** `swarm join` as a manager answers when the others count on it, or this long after its begin: before the API's own limit. */
const SAY_TIMEOUT_MS = 15_000;

/** `swarm leave` answers when nothing is left of the swarm here; after this long it says that it goes on. Below the API's own limit. */
const LEAVE_TIMEOUT_MS = 15_000;

/**
 * This node's place in a swarm: becomes a member, is one again after a restart, and ceases to be one. One of these at a time; what
 * a crash leaves of one, the next start brings to its end (see `SwarmDirectory`).
 */
export class SwarmNode implements SwarmControl, LogsPort {
  readonly #options: MemberContext;
  readonly #directory: SwarmDirectory;
  readonly #retry: StartRetry;
  readonly #listeners = new Set<(commit: Commit) => void>();
  #running: LiveMember | undefined;
  /** Set while the node becomes a member or ceases to be one: only one of these at a time. */
  #changing: string | undefined;
  #change: Promise<unknown> = Promise.resolve();
  #isStopping = false;
  /** One that failed to start counts as a manager unless its member file says otherwise. */
  #failure: { readonly error: string; readonly isManager?: boolean } | undefined;
  /** What this node knows is locked, and nobody has unlocked it since it started. */
  #isLocked = false;
  /** Of a worker: whether it has had a session with a manager since it was started. */
  #wasConnected = false;
  #onConnected: () => void = () => undefined;
  #written: Promise<void> = Promise.resolve();

  private constructor(options: MemberContext) {
    this.#options = options;
    this.#directory = new SwarmDirectory(options.configuration.stateDirectory);
    this.#retry = new StartRetry(options.clock);
  }

  /**
   * Takes up what the state directory says. State that can't be trusted shows as an error; nothing of it is changed. A disk that is
   * full and a port that is taken show as one too, and are tried again.
   */
  static async open(options: MemberContext): Promise<SwarmNode> {
    const node = new SwarmNode(options);
    await node.#directory.sweep(options.log);
    if (await node.#directory.isLeaving()) node.#goOnLeaving();
    else await node.#takeUp();
    return node;
  }

  membership(): SwarmMembership {
    if (this.#failure !== undefined) return { kind: 'error', ...this.#failure };
    if (this.#isLocked) return { kind: 'locked' };
    if (this.#running === undefined) return this.#changing === undefined ? { kind: 'inactive' } : { kind: 'pending' };
    const { member, managers, role } = this.#running;
    const { nodeId, advertiseHost: nodeAddr, advertisePort } = member;
    const isReady = role === 'manager' ? this.manager() !== undefined : this.#wasConnected;
    const isManager = role === 'manager' && !this.#running.isDemoted;
    if (!isReady) return { kind: 'pending', nodeId, nodeAddr, isManager };
    const known = managers.map((manager) => ({ NodeID: manager.nodeId, Addr: manager.address }));
    const remoteManagers = known.length > 0 ? known : [{ NodeID: nodeId, Addr: withPort(nodeAddr, advertisePort) }];
    return { kind: 'active', role, nodeId, nodeAddr, remoteManagers, place: placeOf(member) };
  }

  /** While it is a member. */
  report(): MemberReport | undefined {
    return this.#running?.report();
  }

  /** Once it has the cluster's state. */
  manager(): Manager | undefined {
    const manager = this.#running?.manager;
    return manager?.view().cluster() === undefined ? undefined : manager;
  }

  async init(init: ResolvedInit, signal: AbortSignal): Promise<NodeId> {
    return this.#exclusively('init', async () => {
      this.#refuseMember();
      const prepare = async () => newSwarm(this.#options, init, await describeNew(this.#options, init, signal));
      const { nodeId } = await this.#become(prepare);
      await this.#untilReady(nodeId, init, signal);
      return nodeId;
    });
  }

  async forceNewCluster(init: ResolvedInit, signal: AbortSignal): Promise<NodeId> {
    return this.#exclusively('force-new-cluster', async () => {
      const running = this.#running;
      const cluster = this.manager()?.view().cluster();
      if (running === undefined || cluster === undefined) throw apiError('manager-not-ready');
      const epoch = epochAfter(Math.max(cluster.Internal.Epoch, running.member.epoch ?? 0), this.#options.wall.now());
      const { unlockKey } = running;
      await this.#directory.checkRoom();
      try {
        await running.stop();
        await this.#written;
        // Whatever happens from here on, the next start goes on with it.
        await writeMember(this.#directory.memberFile, survivorOf(running.member, init, epoch));
      } finally {
        // As what it was, where that failed: a node that seemed to be in no swarm would begin one over its state.
        this.#running = undefined;
        await this.#takeUp(unlockKey);
      }
      if (this.#failure !== undefined) throw apiError('swarm-state-unusable', { reason: this.#failure.error });
      await this.#untilReady(running.member.nodeId, init, signal);
      return running.member.nodeId;
    });
  }

  hasLostManagers(token: string): boolean {
    return this.#running?.hasLostManagers(token) === true;
  }

  async join(join: ResolvedJoin, signal: AbortSignal): Promise<void> {
    parseJoinToken(join.request.JoinToken ?? '');
    await this.#exclusively('join', async () => {
      const { JoinToken = '', RemoteAddrs: [address = ''] = [] } = join.request;
      if (this.#running?.hasLostManagers(JoinToken)) return await this.#running.returnTo(address, signal);
      this.#refuseMember();
      const { clock } = this.#options;
      const begun = clock.now();
      const prepare = async () =>
        joinedMember(this.#options, join, await describeNew(this.#options, join, signal), signal);
      const { nodeId, role } = await this.#become(prepare);
      await this.#untilConnected(signal);
      const timeoutMs = begun + SAY_TIMEOUT_MS - clock.now();
      if (role === 'manager') await untilSeen(this, { nodeId, is: hasSay, clock, timeoutMs, signal });
    });
  }

  /**
   * Once begun it is brought to its end, by the next start if need be. Rejects while another change is under way, and with `leave-timeout`
   * when it takes long, as with an engine that does not answer; it goes on then.
   */
  async leave(signal: AbortSignal): Promise<void> {
    const left = this.#exclusively('leave', async () => {
      signal.throwIfAborted();
      this.#retry.stop();
      await this.#written;
      await this.#directory.beginLeaving();
      await this.#endMembership();
    });
    const late = Promise.withResolvers<never>();
    const stopTimer = this.#options.clock.after(LEAVE_TIMEOUT_MS, () => late.reject(nodeError('leave-timeout')));
    try {
      await Promise.race([left, late.promise]);
    } finally {
      stopTimer();
    }
  }

  /** Resolves when the node manages again, or after a while without: it goes on trying. A wrong key leaves everything as it was. */
  async unlock(unlockKey: string, signal: AbortSignal): Promise<void> {
    await this.#exclusively('unlock', async () => {
      if (!this.#isLocked) throw apiError('swarm-not-locked');
      await this.#takeUp(unlockKey);
      await waitUntil({
        clock: this.#options.clock,
        timeoutMs: READY_TIMEOUT_MS,
        signal,
        isSo: () => this.manager() !== undefined || this.#failure !== undefined,
        watch: (look) => this.watchCommits(look),
      });
    });
  }

  changeUnlockKey(cluster: Cluster, isRotated: boolean): Cluster {
    return changeUnlockKey(cluster, isRotated, this.#options.random);
  }

  changeRoot(cluster: Cluster, config: SwarmSpec['CAConfig']): Promise<Cluster> {
    const { wall, random } = this.#options;
    return changeRoot(cluster, config, { now: wall.now(), random });
  }

  newJoinToken(): string {
    return createJoinToken(this.manager()?.view().cluster()?.Internal.RootCACert ?? '', this.#options.random);
  }

  interfaces(): ReturnType<SwarmControl['interfaces']> {
    return machineInterfaces();
  }

  watchCommits(listener: (commit: Commit) => void): Cancel {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async *taskLogs(task: Task, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogRecord> {
    if (this.#running === undefined) throw agentError('agent-stopped');
    yield* this.#running.taskLogs(task, options, signal);
  }

  /** Ends this process's part; tasks run on. A leave that is under way is not waited for: the next start goes on with it. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#retry.stop();
    if (['start', 'unlock', 'force-new-cluster'].includes(this.#changing ?? '')) await this.#change;
    const running = this.#running;
    this.#running = undefined;
    await running?.stop();
    await this.#written;
  }

  /** State that can't be used is still there, and its key with it. */
  #refuseMember(): void {
    const isMember = this.#running !== undefined || this.#failure !== undefined || this.#isLocked;
    if (isMember) throw apiError('already-in-swarm');
  }

  /** Rejects for a wrong unlock key alone. */
  async #takeUp(unlockKey?: string): Promise<void> {
    let member: Member | undefined;
    try {
      member = await readMember(this.#directory.memberFile);
      if (member !== undefined) await this.#start(await asOfNow(member, this.#directory, this.#options), { unlockKey });
      else await this.#directory.setAside(this.#options.log);
      if (member === undefined) this.#options.node.noteNoSwarm?.();
      this.#failure = undefined;
      this.#isLocked = false;
    } catch (error) {
      const code = error instanceof RucheError ? error.code : undefined;
      if (code === 'unlock-key-wrong' || code === 'unlock-key-malformed') throw error;
      this.#isLocked = code === 'swarm-locked';
      if (this.#isLocked) {
        this.#options.log.warn({}, 'the swarm is locked: this node needs its unlock key');
        return;
      }
      const missing = awaited(error);
      const reason = messageOf(error) + (missing === undefined ? '' : `: this node starts by itself when ${missing}`);
      this.#failure = { error: reason, isManager: member?.role !== 'worker' };
      this.#options.log.error({ reason }, 'swarm state can not be used');
      if (missing !== undefined && !this.#isStopping) this.#retry.schedule(() => this.#tryAgain(unlockKey));
    }
  }

  #tryAgain(unlockKey?: string): void {
    // A leave that is under way comes first, and leaves nothing to start.
    if (this.#changing === undefined) void this.#exclusively('start', () => this.#takeUp(unlockKey));
  }

  /** In the background: the API answers meanwhile, and says what this node is busy with. */
  #goOnLeaving(): void {
    this.#options.log.info({}, 'going on with leaving the swarm');
    // Its error is the node's state.
    this.#exclusively('leave', () => this.#endMembership()).catch(() => undefined);
  }

  /** Ends all tasks and removes everything of the swarm, whether it runs here, could not be started, or was left by a crash. */
  async #endMembership(): Promise<void> {
    const running = this.#running;
    try {
      this.#running = undefined;
      if (running !== undefined) await running.leave();
      else await takeDown(this.#options, this.#directory);
      await this.#directory.remove(this.#options.clock.now());
      this.#failure = undefined;
      this.#isLocked = false;
    } catch (error) {
      const reason = `leaving the swarm did not end: ${messageOf(error)}. Run "docker swarm leave --force" again`;
      this.#failure = { error: reason };
      this.#options.log.error({ reason }, 'swarm not left');
      throw error;
    }
  }

  /** Makes this node a member, durably, or leaves nothing of it: after a failed init the next one begins from the start. */
  async #become(prepare: () => Promise<NewMember>): Promise<Member> {
    try {
      await this.#directory.make();
      await this.#directory.checkRoom();
      const { member, keys, first } = await prepare();
      await writeKeyFile(this.#directory.keyFile, keys);
      // The cluster has the node already: a crash from here on finds it again, and what it runs. Who begins one is a member once its log begins.
      const isInCluster = first === undefined;
      if (isInCluster) await writeMember(this.#directory.memberFile, member);
      await this.#start(member, { first, unlockKey: keys.lock?.unlockKey });
      if (!isInCluster) await writeMember(this.#directory.memberFile, this.#running?.member ?? member);
      return member;
    } catch (error) {
      try {
        const running = this.#running;
        this.#running = undefined;
        await running?.leave();
      } finally {
        await this.#directory.remove(this.#options.clock.now());
      }
      throw this.#directory.explained(error);
    }
  }

  async #start(member: Member, begin: Pick<LiveMemberOptions, 'first' | 'unlockKey'>): Promise<void> {
    this.#wasConnected = false;
    const started: Promise<LiveMember> = LiveMember.start({
      context: this.#options,
      directory: this.#directory,
      member,
      ...begin,
      onCommit: (commit) => {
        for (const listener of this.#listeners) listener(commit);
      },
      onSession: () => {
        this.#wasConnected = true;
        this.#onConnected();
      },
      onRemoved: (reason) => void this.#removed(reason, started),
      keep: (changed) => this.#keep(changed),
    });
    this.#running = await started;
  }

  /** Writes the member file anew. That of a node that leaves goes; who begins a swarm is a member at the end of that. */
  #keep(member: Member): Promise<void> {
    if (this.#changing === 'leave' || this.#changing === 'init') return Promise.resolve();
    const written = this.#written.then(() => writeMember(this.#directory.memberFile, member));
    this.#written = written.catch(() => undefined);
    return written;
  }

  /** What the cluster does not know any more must not run on: its tasks run elsewhere by now. The rest is for a person to decide. */
  async #removed(reason: string, removed: Promise<LiveMember>): Promise<void> {
    const { log } = this.#options;
    log.warn({ reason }, 'removed from the swarm');
    // This is told once: what is under way, such as the join, must not make it forgotten.
    while (this.#changing !== undefined && this.#changing !== 'leave') await this.#change;
    const stopTasks = async (): Promise<void> => {
      const running = await removed;
      if (this.#running !== running) return;
      this.#running = undefined;
      await running.leave();
      this.#failure = { error: nodeError('node-removed').message };
    };
    // A leave that is under way does the same and more.
    this.#exclusively('leave', stopTasks).catch((error: unknown) =>
      log.info({ reason: messageOf(error) }, 'not ended twice'),
    );
  }

  /** Resolves when a manager has let the node's agent in; rejects when that takes long, while the agent goes on trying. */
  async #untilConnected(signal: AbortSignal): Promise<void> {
    const end = await waitUntil({
      clock: this.#options.clock,
      timeoutMs: JOIN_TIMEOUT_MS,
      signal,
      isSo: () => this.#wasConnected && this.membership().kind === 'active',
      watch: (look) => {
        this.#onConnected = look;
        // A manager has to get the cluster's state besides.
        const stopWatching = this.watchCommits(look);
        return () => {
          stopWatching();
          this.#onConnected = () => undefined;
        };
      },
    });
    if (end === 'late') throw nodeError('join-timeout');
    if (end === 'aborted') throw signal.reason;
  }

  #untilReady(nodeId: NodeId, { advertise }: ResolvedInit, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const is = isReadyAt(withPort(advertise.host, advertise.port));
    return untilSeen(this, { nodeId, is, clock, timeoutMs: READY_TIMEOUT_MS, signal });
  }

  async #exclusively<T>(what: string, work: () => Promise<T>): Promise<T> {
    if (this.#changing !== undefined) throw nodeError('membership-changing', { what: this.#changing });
    this.#changing = what;
    const change = work().finally(() => {
      this.#changing = undefined;
    });
    this.#change = change.catch(() => undefined);
    return await change;
  }
}
