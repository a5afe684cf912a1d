import { poll } from '../base/index.ts';
import {
  type EndpointRecord,
  type NetworkId,
  NO_SERVICE,
  type NodeId,
  type NodeNetworkAttachment,
  type PortConfig,
  portKey,
  type TaskId,
  type TaskInNetwork,
  type UnreachablePeers,
} from '../model/index.ts';
import { networkError } from './errors.ts';
import type { NetworkKernel } from './kernel/kernel.ts';
import type { NetworkNamespaces } from './kernel/namespaces.ts';
import { NetworkState, type NetworkStateOptions } from './network-state.ts';
import type { TaskLimits } from './plan/access-limits.ts';
import { type ContainerInterface, localNodeEndpoints, taskNamespace } from './plan/build-desired-state.ts';
import { deleteLinksBatch } from './plan/commands.ts';
import type { HostPortConfig } from './plan/desired-state.ts';
import { type EngineLink, engineLink } from './plan/engine-link.ts';
import { type LocalNetworks, subnetsInRecords } from './plan/local-networks.ts';
import { bridgePortName, sandboxName, stripPrefixLength } from './plan/names.ts';
import { INGRESS_OWNER } from './ports/ingress-ports.ts';
import { PortReservations } from './ports/reservations.ts';
import { NetworkReconciler, type ReconcilerOptions } from './reconciler.ts';
import { attachedNetworks, defaultBridgeAttachment, type TaskSandbox } from './task-sandbox.ts';

/** How long a task waits for the routing mesh to give up one of its host ports, and how often it checks. */
const INGRESS_RELEASE_TIMEOUT_MS = 10_000;
const INGRESS_RELEASE_POLL_MS = 50;

export interface NodeNetworksOptions extends NetworkStateOptions, ReconcilerOptions {
  readonly namespaces: Pick<NetworkNamespaces, 'create' | 'remove'>;
  readonly kernel: ReconcilerOptions['kernel'] & Pick<NetworkKernel, 'apply' | 'markCreated'>;
}

/**
 * The networking API for a node's agent and engine. It creates task namespaces and records each change in a `NetworkState`, which the
 * `NetworkReconciler` applies to the kernel.
 */
export class NodeNetworks {
  readonly #options: NodeNetworksOptions;
  readonly #state: NetworkState;
  readonly #reconciler: NetworkReconciler;
  #hasRecords = false;
  /** The number of tasks for which `prepare` is creating a namespace or waiting for networks. */
  #joiningTasks = 0;
  #onPortConflicts: () => void = () => undefined;

  constructor(options: NodeNetworksOptions) {
    this.#options = options;
    this.#state = new NetworkState(options, new PortReservations(() => this.#reconciler.bindPorts()));
    this.#reconciler = new NetworkReconciler(options, this.#state, () => this.#onPortConflicts());
  }

  /**
   * Sets the live map of the managers' records. Nothing is created or removed before the first call, so tasks keep the
   * networks that an earlier daemon set up.
   */
  setRecords(
    records: ReadonlyMap<string, EndpointRecord>,
    nodeId: NodeId,
    tasks?: ReadonlyMap<TaskId, TaskLimits>,
  ): void {
    this.#state.assigned = tasks;
    this.#state.records = records;
    this.#hasRecords = true;
    this.#state.nodeId = nodeId;
    this.#options.programPorts?.start();
    this.#reconciler.update();
  }

  /** Ingress ports, such as `tcp/22`, that this node cannot publish because another process is using them. */
  get portConflicts(): readonly string[] {
    return this.#reconciler.portConflicts;
  }

  /** Why the last pass of the reconciler failed, or `undefined` if it succeeded. */
  get setupProblem(): string | undefined {
    return this.#reconciler.problem;
  }

  /** Returns the nodes that do not respond on the data path, or `undefined` if there is nothing to report. */
  unreachablePeers(): UnreachablePeers | undefined {
    return this.#reconciler.unreachablePeers();
  }

  /** Sets the listener for changes of `portConflicts`. Replaces any earlier listener. */
  onPortConflicts(listener: () => void): void {
    this.#onPortConflicts = listener;
  }

  /** Resolves when all records set before this call are applied to the kernel, however many attempts that takes. */
  applied(): Promise<void> {
    return this.#reconciler.applied();
  }

  /** Stops reconciling until the next `setRecords` call. The kernel state stays in place. */
  close(): void {
    this.#reconciler.close();
    this.#options.programPorts?.stop();
  }

  /** Repairs changes that other processes made in these namespaces (by default, all). */
  resync(namespaces?: readonly string[]): void {
    this.#reconciler.resync(namespaces);
  }

  /**
   * Creates a task's namespace. Resolves when the task is attached to its networks and its host ports are forwarded to
   * it.
   *
   * Rejects if the setup fails or a host port is in use. Also rejects when `signal` aborts, because the node may never
   * receive the records that it is waiting for. Anything already created remains until `release`.
   */
  async prepare(
    taskId: TaskId,
    networks: readonly NetworkId[],
    requestedPorts: readonly HostPortConfig[],
    signal: AbortSignal,
  ): Promise<TaskSandbox> {
    const { hostLock, isNftMissing } = this.#options;
    await this.#state.restore();
    await this.waitForIngressRelease(requestedPorts, signal);
    await this.checkProgramPorts(taskId, requestedPorts);
    const ports = await this.#state.allocations.allocatePorts(taskId, requestedPorts, this.#options.programPorts);
    if (networks.length === 0 || isNftMissing) {
      const path = await this.#createNamespace(taskId);
      // A task without networks or ports can start even if another daemon manages the host's networks.
      if (networks.length + ports.length === 0 && !(await hostLock.tryAcquire())) {
        const warning = 'task has no external connectivity because another daemon manages networks on this host';
        return { path, ports, addresses: [], networks: [], warning };
      }
      const address = this.#state.allocations.allocateAddress(taskId);
      const linked = this.waitForJoin(taskId, [], signal);
      // The caller receives the error when it awaits `linked`.
      linked.catch(() => undefined);
      return { path, ports, ...defaultBridgeAttachment(address), linked };
    }
    const path = await this.#createAndJoin(taskId, networks, signal);
    return { path, ports, ...attachedNetworks(this.#state.records, taskId, networks) };
  }

  /** Creates a task's namespace, and returns its path when the task is attached to the networks. */
  async #createAndJoin(taskId: TaskId, networks: readonly NetworkId[], signal: AbortSignal): Promise<string> {
    const isFirst = this.#joiningTasks === 0;
    this.#joiningTasks += 1;
    try {
      // Setting up networks can take several passes, which read and change the namespace of every task that exists.
      if (!isFirst && !this.#reconciler.hasSetUp(networks)) await this.waitForJoin(taskId, networks, signal);
      const path = await this.#createNamespace(taskId);
      await this.waitForJoin(taskId, networks, signal);
      return path;
    } finally {
      this.#joiningTasks -= 1;
    }
  }

  /**
   * Reserves host ports for a task and returns them with their numbers assigned. They are forwarded once the task is
   * attached to a network. Rejects if a port is in use.
   */
  async publish(taskId: TaskId, requestedPorts: readonly HostPortConfig[]): Promise<readonly HostPortConfig[]> {
    await this.#state.restore();
    const ports = await this.#state.allocations.allocatePorts(taskId, requestedPorts);
    if (ports.length > 0) this.#reconciler.trigger();
    return ports;
  }

  /**
   * Waits until the routing mesh holds none of a task's host ports. When a port changes from ingress to host mode, the
   * task can arrive before the node has applied that change. After a timeout, the task's own reservation reports the
   * conflict. Rejects only if `signal` aborts.
   */
  async waitForIngressRelease(ports: readonly PortConfig[], signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const isHeld = (port: PortConfig) => this.#state.ports.owners.get(portKey(port)) === INGRESS_OWNER;
    const timing = { timeoutMs: INGRESS_RELEASE_TIMEOUT_MS, intervalMs: INGRESS_RELEASE_POLL_MS, signal };
    await poll(clock, timing, () => !ports.some(isHeld));
  }

  /** Rejects if a task would get a port that it must leave to a program of the host. */
  async checkProgramPorts(taskId: TaskId, ports: readonly HostPortConfig[]): Promise<void> {
    const yielding = ports.filter(({ Yields, PublishedPort }) => Yields && PublishedPort);
    if (yielding.length === 0 || this.#state.allocations.hostPorts.has(taskId)) return;
    const [port] = (await this.#options.programPorts?.among(yielding.map(portKey))) ?? [];
    if (port !== undefined) throw networkError('host-port-of-program', { port });
  }

  async unpublish(taskId: TaskId): Promise<void> {
    await this.#state.restore();
    if (this.#state.allocations.release(taskId)) this.#reconciler.trigger();
  }

  /** Resolves when the task is attached to the networks. Rejects if the setup fails or `signal` aborts. */
  waitForJoin(taskId: TaskId, networks: readonly NetworkId[], signal: AbortSignal): Promise<void> {
    return this.#reconciler.join(taskId, networks, signal);
  }

  /** Returns the endpoint of the local task that has this address. */
  taskByAddress(address: string): TaskInNetwork | undefined {
    return this.#state
      .localTasks()
      .find(({ Addresses }) => Addresses.some((candidate) => stripPrefixLength(candidate) === address));
  }

  /** Returns the endpoints of this node's standalone containers. */
  standaloneEndpoints(): readonly TaskInNetwork[] {
    return this.#state.localTasks().filter(({ ServiceID }) => ServiceID === NO_SERVICE);
  }

  /** Returns this node's own endpoints, one for each network in which it has addresses. */
  nodeEndpoints(): readonly NodeNetworkAttachment[] {
    return localNodeEndpoints(this.#state.records, this.#state.nodeId);
  }

  /** Whether the engine has reported a container with this address. */
  hasContainer(address: string): boolean {
    return this.#state.hasContainer(address);
  }

  /**
   * Creates the veth pair for the task with this address, for an engine that creates container namespaces itself.
   * `device` names the task's end.
   */
  async createEngineLink(address: string, device: string): Promise<Omit<EngineLink, 'creation' | 'removal'>> {
    const link = engineLink(this.#state.desired(), address, device);
    if (link === undefined) throw networkError('task-address-unknown', { address });
    const { kernel } = this.#options;
    // A leftover link is rare, so it is removed only after a failure. The second attempt reports any other error.
    await kernel.apply([link.creation]).catch(() => kernel.apply([link.removal, link.creation]));
    return link;
  }

  /** Records the namespace that the engine created for each task address, so that those links are reconciled too. */
  setContainers(containers: ReadonlyMap<string, ContainerInterface>): void {
    const { added, hasRemoved } = this.#state.setContainers(containers);
    // A namespace must leave the plan promptly, or the removal of its links would be repaired as drift.
    if (added.length > 0 || hasRemoved) this.#reconciler.resync(added);
  }

  /** Removes the swarm's networks from this node. Resolves when the cleanup is complete. */
  leave(): Promise<void> {
    return this.#reconciler.leave();
  }

  /** Whether reconciliation has started. See `setRecords`. */
  get hasRecords(): boolean {
    return this.#hasRecords;
  }

  /** Starts reconciling on a node that has no swarm networks. Does nothing after `setRecords`. */
  startWithoutRecords(): void {
    if (!this.#hasRecords) this.setRecords(new Map(), this.#state.nodeId);
  }

  /** Returns the subnets of the swarm's networks on this node. */
  swarmSubnets(): readonly string[] {
    return subnetsInRecords(this.#state.records);
  }

  /** Sets the local bridges and the endpoints of standalone containers. `waitForJoin` and `removeSandbox` apply them. */
  setLocal(local: LocalNetworks): void {
    this.#state.local = local;
  }

  /** Takes over the host ports of a standalone container that an earlier daemon started. */
  restorePorts(id: TaskId, ports: readonly HostPortConfig[]): void {
    if (ports.length > 0) this.#state.allocations.restorePorts(id, ports);
  }

  /** Creates a standalone container's namespace and returns its path. Rejects if another daemon manages the host. */
  async createSandbox(id: TaskId): Promise<string> {
    await this.#options.hostLock.acquire();
    return await this.#createNamespace(id);
  }

  /** Frees a standalone container's ports immediately, and then removes its namespace and its links to `networks`. */
  async removeSandbox(id: TaskId, networks: readonly NetworkId[]): Promise<void> {
    const { kernel, owner, programPorts } = this.#options;
    // The container may be restarting.
    programPorts?.remember(this.#state.allocations.hostPorts.get(id)?.map(portKey) ?? []);
    this.#state.allocations.release(id);
    try {
      await this.release(id);
    } finally {
      this.#reconciler.trigger();
    }
    // Another container may keep the namespace alive. Its links would then receive the frames for the next run.
    await kernel.runAll(
      networks.flatMap((network) => deleteLinksBatch(sandboxName(owner, network), [bridgePortName(id)], true)),
    );
  }

  async #createNamespace(id: TaskId): Promise<string> {
    const { kernel, namespaces, owner } = this.#options;
    const name = taskNamespace(owner, id);
    const path = await namespaces.create(name);
    kernel.markCreated(name);
    return path;
  }

  async release(taskId: TaskId): Promise<void> {
    const { namespaces, owner } = this.#options;
    // The namespace is removed first, because that deletes all of its links in one step.
    await namespaces.remove(taskNamespace(owner, taskId));
    await this.unpublish(taskId);
  }
}
