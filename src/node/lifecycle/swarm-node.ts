import type { Duplex } from 'node:stream';
import { agentError, type StandIn, type StandInRequest, type TaskImage } from '../../agent/index.ts';
import {
  apiError,
  type ImagesPort,
  type LogsPort,
  type ResolvedInit,
  type ResolvedJoin,
  type SwarmControl,
  type SwarmMembership,
  type TunnelsPort,
} from '../../api/index.ts';
import {
  type Cancel,
  messageOf,
  RucheError,
  sleep,
  type WaitOutcome,
  waitUntil,
  withTimeout,
} from '../../base/index.ts';
import { changeRoot, changeUnlockKey, createJoinToken, parseJoinToken } from '../../ca/index.ts';
import type { ImageResolver } from '../../control/index.ts';
import type { ContainerLogBatch, ContainerLogOptions } from '../../engine/index.ts';
import type { History } from '../../history/index.ts';
import type { ImageSource } from '../../images/index.ts';
import { type Manager, nextEpoch } from '../../manager/index.ts';
import type {
  Cluster,
  DnsChallenge,
  Node,
  NodeExamination,
  NodeId,
  NodeQuery,
  OwnHealth,
  SwarmSpec,
  Task,
  UsageQuery,
  UsageReport,
} from '../../model/index.ts';
import type { Commit } from '../../store/index.ts';
import { hostInterfaces, withPort } from '../address.ts';
import { nodeError } from '../errors.ts';
import type { MemberContext } from '../member-context.ts';
import type { ActiveMember, MemberReport } from './active-member.ts';
import type { AcceptTunnel } from './api-tunnels.ts';
import { withFirstReachable } from './join.ts';
import { MemberSupervisor } from './member-supervisor.ts';
import {
  describeNewNode,
  joinSwarm,
  memberAddresses,
  newSwarm,
  requireSameAddresses,
  withForceNewCluster,
} from './new-member.ts';
import { OperationLock } from './operation-lock.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

/** How long `swarm init` and `swarm unlock` wait for the node to become ready. They succeed after this time even if it is not. */
const READY_TIMEOUT_MS = 10_000;

/** How long `swarm join` waits for a session with a manager. It then fails, while the agent keeps trying. */
const JOIN_TIMEOUT_MS = 20_000;

/** The interval at which a join is repeated while the external CA is down. */
const JOIN_RETRY_MS = 3_000;

/** How long after its start a manager's `swarm join` waits to become a Raft voter. It is below the API's request timeout. */
const VOTER_TIMEOUT_MS = 15_000;

/** How long `swarm leave` waits for the cleanup. It then fails, while the cleanup continues. The tasks' longest stop grace period is added to it. */
const LEAVE_TIMEOUT_MS = 15_000;

/**
 * Implements the `docker swarm` commands for this node. It runs one command at a time, delegates the state transition to
 * `MemberSupervisor`, and waits until the result is visible to the client.
 */
export class SwarmNode implements SwarmControl, TunnelsPort, LogsPort {
  readonly #context: MemberContext;
  readonly #operations = new OperationLock();
  readonly #supervisor: MemberSupervisor;
  readonly #commitListeners = new Set<(commit: Commit) => void>();
  readonly #sessionListeners = new Set<() => void>();
  #acceptTunnel: AcceptTunnel | undefined;
  /** A join that is repeated in the background, with the reason why its last attempt failed. */
  #waitingJoin: { readonly canceled: AbortController; error: string } | undefined;

  private constructor(context: MemberContext) {
    this.#context = context;
    this.#supervisor = new MemberSupervisor(context, this.#operations, {
      onCommit: (commit) => {
        for (const listener of this.#commitListeners) listener(commit);
      },
      onTunnel: (connection, from) => {
        if (this.#acceptTunnel === undefined) throw nodeError('api-starting');
        this.#acceptTunnel(connection, from);
      },
      onSession: () => {
        for (const listener of this.#sessionListeners) listener();
      },
    });
  }

  /** Restores the node from its state directory. Unusable state is left unchanged and is reported by `membership()`. */
  static async open(context: MemberContext): Promise<SwarmNode> {
    const node = new SwarmNode(context);
    await node.#supervisor.recover();
    return node;
  }

  membership(): SwarmMembership {
    const { state } = this.#supervisor;
    switch (state.kind) {
      case 'inactive':
        if (this.#waitingJoin !== undefined) return { kind: 'pending', error: this.#waitingJoin.error };
        return { kind: this.#operations.current === undefined ? 'inactive' : 'pending' };
      case 'locked':
      case 'error':
        return state;
      case 'running':
        return this.#describe(state.member);
    }
  }

  /** Returns the member's status for metrics and readiness checks, or `undefined` if no member is running. */
  report(): MemberReport | undefined {
    return this.#supervisor.member?.report();
  }

  ownHealth(): OwnHealth | undefined {
    return this.#supervisor.member?.health;
  }

  /** Returns the local manager once it has loaded the cluster state. */
  manager(): Manager | undefined {
    const manager = this.#supervisor.member?.manager;
    return manager?.view().cluster() === undefined ? undefined : manager;
  }

  history(): History | undefined {
    return this.#supervisor.member?.history;
  }

  init(init: ResolvedInit, signal: AbortSignal): Promise<NodeId> {
    const context = this.#context;
    return this.#operations.run('init', async () => {
      const prepare = async () => newSwarm(context, init, await describeNewNode(context, init, signal));
      const { nodeId } = await this.#supervisor.enroll(prepare);
      await this.#waitUntilReady(nodeId, init, signal);
      return nodeId;
    });
  }

  forceNewCluster(init: ResolvedInit, signal: AbortSignal): Promise<NodeId> {
    return this.#operations.run('force-new-cluster', async () => {
      const running = this.#supervisor.member;
      const cluster = this.manager()?.view().cluster();
      if (running === undefined || cluster === undefined) throw apiError('manager-not-ready');
      const { nodeId, epoch: memberEpoch = 0 } = running.member;
      const epoch = nextEpoch(Math.max(cluster.Internal.Epoch, memberEpoch), this.#context.wall.now());
      await this.#supervisor.restart(running, (member) => withForceNewCluster(member, init, epoch));
      await this.#waitUntilReady(nodeId, init, signal);
      return nodeId;
    });
  }

  /** Makes this node the only manager of a restored state. See `MemberSupervisor.restore`. */
  restore(
    write: (directory: SwarmDirectory) => Promise<void>,
    unlockKey: string | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    return this.#operations.run('force-new-cluster', async () => {
      await this.#supervisor.restore(write, unlockKey);
      await this.#waitFor(() => this.#supervisor.member?.hasConnected === true, READY_TIMEOUT_MS, signal);
    });
  }

  hasLostManagers(token: string): boolean {
    return this.#supervisor.member?.hasLostManagers(token) === true;
  }

  /** Rejects with `join-waiting` if the swarm's external CA is down. The join then continues in the background. */
  async join(join: ResolvedJoin, signal: AbortSignal): Promise<void> {
    parseJoinToken(join.request.JoinToken ?? '');
    try {
      await this.#operations.run('join', () => this.#join(join, signal));
    } catch (error) {
      const isCaDown = error instanceof RucheError && error.code === 'join-ca-unavailable';
      if (!isCaDown || this.#supervisor.state.kind !== 'inactive') throw error;
      this.#operations
        .run('join', () => this.#keepJoining(join, error.message))
        .catch((cause: unknown) => this.#context.log.warn({ reason: messageOf(cause) }, 'background join failed'));
      throw nodeError('join-waiting', { reason: error.message });
    }
  }

  /** Repeats a join until the node is admitted, the token is no longer valid, or the join is canceled. */
  async #keepJoining(join: ResolvedJoin, reason: string): Promise<void> {
    const waiting = { canceled: new AbortController(), error: reason };
    const { signal } = waiting.canceled;
    this.#waitingJoin = waiting;
    try {
      for (;;) {
        await sleep(this.#context.clock, JOIN_RETRY_MS, signal);
        if (signal.aborted) return;
        try {
          return await this.#join(join, signal);
        } catch (error) {
          const isFinal =
            error instanceof RucheError && ['join-token-invalid', 'join-ca-mismatch'].includes(error.code);
          if (isFinal || this.#supervisor.state.kind !== 'inactive') throw error;
          waiting.error = messageOf(error);
        }
      }
    } finally {
      this.#waitingJoin = undefined;
    }
  }

  async #join(join: ResolvedJoin, signal: AbortSignal): Promise<void> {
    const context = this.#context;
    const { JoinToken: token = '', RemoteAddrs: addresses = [] } = join.request;
    const running = this.#supervisor.member;
    const isCutOff = running?.hasLostManagers(token) === true;
    if (isCutOff && (await this.#rejoin(running, join, signal))) return;
    const voterDeadline = context.clock.now() + VOTER_TIMEOUT_MS;
    const prepare = async () => {
      const description = await describeNewNode(context, join, signal);
      return await withFirstReachable(addresses, (address) => joinSwarm(context, join, address, description, signal));
    };
    // The old identity is given up only after the swarm has accepted the token.
    const admitted = isCutOff ? await prepare() : undefined;
    if (admitted !== undefined) await this.#supervisor.leave();
    const { nodeId, role } = await this.#supervisor.enroll(async () => admitted ?? (await prepare()));

    const isActive = () => this.#supervisor.member?.hasConnected === true && this.membership().kind === 'active';
    const outcome = await this.#waitFor(isActive, JOIN_TIMEOUT_MS, signal);
    if (outcome === 'timeout') throw nodeError('join-timeout');
    if (outcome === 'aborted') throw signal.reason;

    if (role !== 'manager') return;
    const isVoter = () => this.#storedNode(nodeId)?.ManagerStatus?.Reachability === 'reachable';
    await this.#waitFor(isVoter, voterDeadline - context.clock.now(), signal);
  }

  /**
   * Reconnects with the node's identity. Returns false if this is a worker that must join as a new node. A replaced
   * certificate may have been stolen, so not even a join token makes it valid again.
   */
  async #rejoin(running: ActiveMember, join: ResolvedJoin, signal: AbortSignal): Promise<boolean> {
    requireSameAddresses(running.member, join);
    try {
      await withFirstReachable(join.request.RemoteAddrs ?? [], (address) => running.rejoin(address, signal));
      return true;
    } catch (error) {
      if (error instanceof RucheError && error.code === 'certificate-replaced' && running.member.role === 'worker')
        return false;
      throw error;
    }
  }

  /** Rejects with `leave-timeout` if the cleanup is slow, for example because the engine hangs. The cleanup then continues. */
  async leave(signal: AbortSignal): Promise<void> {
    if (this.#waitingJoin !== undefined) {
      this.#waitingJoin.canceled.abort();
      await this.#operations.settled;
      if (this.#supervisor.state.kind === 'inactive') return;
    }
    const timeoutMs = LEAVE_TIMEOUT_MS + (this.#supervisor.member?.longestStopGraceMs ?? 0);
    const timeout = { timeoutMs, what: () => nodeError('leave-timeout') };
    return withTimeout(this.#context.clock, timeout, () =>
      this.#operations.run('leave', async () => {
        signal.throwIfAborted();
        await this.#supervisor.leave();
      }),
    );
  }

  /** Starts a locked manager. A wrong key changes nothing. */
  unlock(unlockKey: string, signal: AbortSignal): Promise<void> {
    return this.#operations.run('unlock', async () => {
      if (this.#supervisor.state.kind !== 'locked') throw apiError('swarm-not-locked');
      await this.#supervisor.resume(unlockKey);
      const isSettled = () => this.manager() !== undefined || this.#supervisor.state.kind === 'error';
      await this.#waitFor(isSettled, READY_TIMEOUT_MS, signal);
    });
  }

  changeUnlockKey(cluster: Cluster, isRotated: boolean): Cluster {
    return changeUnlockKey(cluster, isRotated, this.#context.random);
  }

  changeRoot(cluster: Cluster, config: SwarmSpec['CAConfig']): Promise<Cluster> {
    const { wall, random } = this.#context;
    return changeRoot(cluster, config, { now: wall.now(), random, client: this.#supervisor.member?.credentials });
  }

  newJoinToken(): string {
    return createJoinToken(this.manager()?.view().cluster()?.Internal.RootCACert ?? '', this.#context.random);
  }

  interfaces(): ReturnType<SwarmControl['interfaces']> {
    return hostInterfaces();
  }

  /** Returns this node's copies of images, while it is a member of a swarm. */
  imageCopies(): ImagesPort | undefined {
    return this.#supervisor.member?.imageCopies;
  }

  async queryUsage(nodeId: NodeId, query: UsageQuery): Promise<UsageReport> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.usage.query(nodeId, query);
  }

  async examineNode(nodeId: NodeId, query: NodeQuery, signal: AbortSignal): Promise<NodeExamination> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.examineNode(nodeId, query, signal);
  }

  async examineLocally(query: NodeQuery): Promise<NodeExamination> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.examineLocally(query);
  }

  async publishChallengeLocally(challenge: DnsChallenge): Promise<void> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    await member.publishChallengeLocally(challenge);
  }

  /** Resolves image tags while this node is a manager. */
  readonly imageResolver: ImageResolver = {
    findInCluster: async (query, signal) => await this.#memberResolver().findInCluster(query, signal),
    resolve: async (query, signal) => await this.#memberResolver().resolve(query, signal),
  };

  #memberResolver(): ImageResolver {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return member.imageResolver;
  }

  watchCommits(listener: (commit: Commit) => void): Cancel {
    this.#commitListeners.add(listener);
    return () => this.#commitListeners.delete(listener);
  }

  async openTunnel(node: Node, signal: AbortSignal): Promise<Duplex> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.openTunnel(node, signal);
  }

  async openViewerTunnel(manager: NodeId, signal: AbortSignal): Promise<Duplex> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.openViewerTunnel(manager, signal);
  }

  acceptTunnels(accept: AcceptTunnel): void {
    this.#acceptTunnel = accept;
  }

  /** Has the agent get the image of a task that is about to move here. */
  async pullAhead(image: TaskImage, signal: AbortSignal): Promise<void> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    await member.pullAhead(image, signal);
  }

  async startStandIn(request: StandInRequest, signal: AbortSignal): Promise<StandIn> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.startStandIn(request, signal);
  }

  /** Finds a manager from which this node can read an image. */
  async openImage(id: string, signal: AbortSignal): Promise<ImageSource> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    return await member.openImage(id, signal);
  }

  async *taskLogs(task: Task, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogBatch> {
    const { member } = this.#supervisor;
    if (member === undefined) throw agentError('agent-stopped');
    yield* member.taskLogs(task, options, signal);
  }

  /** Has the standbys of this node's volumes take over. Call it before `stop`, and only if the host is shutting down. */
  async handOver(): Promise<void> {
    await this.#supervisor.member?.handOver();
  }

  /** Stops the node for a daemon shutdown. Tasks keep running. */
  stop(): Promise<void> {
    this.#waitingJoin?.canceled.abort();
    return this.#supervisor.stop();
  }

  #describe({
    member,
    managers,
    role,
    hasConnected,
    hasBeenWorker,
    isDemoted,
    connectionError,
  }: ActiveMember): SwarmMembership {
    const { nodeId, advertiseHost: nodeAddr, advertisePort } = member;
    // A node stays active while its role changes. Only a node that starts as a manager waits for its manager component.
    const isReady = this.manager() !== undefined || (hasConnected && (hasBeenWorker || isDemoted));
    if (!isReady)
      return { kind: 'pending', nodeId, nodeAddr, isManager: role === 'manager' && !isDemoted, error: connectionError };
    const reported = managers.map((manager) => ({ NodeID: manager.nodeId, Addr: manager.address }));
    const remoteManagers =
      reported.length > 0 ? reported : [{ NodeID: nodeId, Addr: withPort(nodeAddr, advertisePort) }];
    const activeRole = isDemoted && this.manager() === undefined ? 'worker' : role;
    return { kind: 'active', role: activeRole, nodeId, nodeAddr, remoteManagers, addresses: memberAddresses(member) };
  }

  #storedNode(nodeId: NodeId): Node | undefined {
    return this.manager()?.view().get('node', nodeId);
  }

  /** Waits until the node can run tasks and the store has its current address, which `swarm join-token` prints. */
  async #waitUntilReady(nodeId: NodeId, { advertise }: ResolvedInit, signal: AbortSignal): Promise<void> {
    const address = withPort(advertise.host, advertise.port);
    const isReady = (): boolean => {
      const node = this.#storedNode(nodeId);
      return node?.Status.State === 'ready' && node.ManagerStatus?.Addr === address;
    };
    await this.#waitFor(isReady, READY_TIMEOUT_MS, signal);
  }

  /** Checks `condition` now, and again after every commit and every new agent session. */
  #waitFor(condition: () => boolean, timeoutMs: number, signal: AbortSignal): Promise<WaitOutcome> {
    const watch = (check: () => void): Cancel => {
      this.#commitListeners.add(check);
      this.#sessionListeners.add(check);
      return () => {
        this.#commitListeners.delete(check);
        this.#sessionListeners.delete(check);
      };
    };
    return waitUntil({ clock: this.#context.clock, timeoutMs, signal, condition, watch });
  }
}
