import {
  type NetworkFact,
  type NetworkId,
  NO_SERVICE,
  type NodeEnd,
  type NodeId,
  type PortConfig,
  type TaskId,
  type TaskInNetwork,
} from '../model/index.ts';
import { networkError } from './errors.ts';
import type { NetworkKernel } from './kernel/kernel.ts';
import type { NetworkNamespaces } from './kernel/namespaces.ts';
import { NetworkState, type NetworkStateOptions } from './network-state.ts';
import { type ContainerPlace, namespaceOf, ownEnds } from './plan/build-desired-state.ts';
import { type HandedLink, handedLink, rulesFor } from './plan/engine-link.ts';
import { bare, sandboxOf } from './plan/names.ts';
import { PortClaims } from './ports/reservations.ts';
import { NetworkReconciler, type ReconcilerOptions } from './reconciler.ts';
import { onBridge, ownNetworks, type TaskPlace } from './task-sandbox.ts';

/** Making or removing a namespace takes milliseconds; what takes longer hangs. */
const NAMESPACE_TIMEOUT_MS = 10_000;

export interface NodeNetworksOptions extends NetworkStateOptions, ReconcilerOptions {
  readonly namespaces: Pick<NetworkNamespaces, 'make' | 'remove'>;
  readonly kernel: ReconcilerOptions['kernel'] & Pick<NetworkKernel, 'apply' | 'noteNew'>;
}

/**
 * The networking API for a node's agent and engine. It creates task namespaces and records each change in a `NetworkState`, which the
 * `NetworkReconciler` applies to the kernel.
 */
export class NodeNetworks {
  readonly #options: NodeNetworksOptions;
  readonly #state: NetworkState;
  readonly #reconciler: NetworkReconciler;
  #onKeptPorts: () => void = () => undefined;

  constructor(options: NodeNetworksOptions) {
    this.#options = options;
    this.#state = new NetworkState(options, new PortClaims(() => this.#reconciler.bindPorts()));
    this.#reconciler = new NetworkReconciler(options, this.#state, () => this.#onKeptPorts());
  }

  /** The map is live. Until the first call nothing is made or taken away: tasks go on in what an earlier process left. */
  know(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): void {
    this.#state.records = facts;
    this.#state.nodeId = nodeId;
    this.#reconciler.update();
  }

  /** Ports such as `tcp/22` that all nodes publish but this one: programs of its machine have them. */
  get keptPorts(): readonly string[] {
    return this.#reconciler.portConflicts;
  }

  /** From now on this one alone hears when they have changed. */
  onKeptPorts(listener: () => void): void {
    this.#onKeptPorts = listener;
  }

  /** Resolves when the kernel holds all that was told before this call, however often that has to be tried. */
  known(): Promise<void> {
    return this.#reconciler.applied();
  }

  /** Ends this process's part until it is told of networks again, by the next cluster; what is in the kernel goes on. */
  close(): void {
    this.#reconciler.close();
  }

  /** Puts back what somebody else changed in these namespaces; in any, if none are named. */
  mend(namespaces?: readonly string[]): void {
    this.#reconciler.resync(namespaces);
  }

  /**
   * Makes a task's namespace; resolves when the task is in its networks and the node's ports lead to it, and rejects when that can't be done
   * now, or at all: another has the port; also when `signal` aborts, for whoever waits for networks that the node is no longer told of waits for
   * ever. What was made until then is there until `release`.
   */
  async prepare(
    taskId: TaskId,
    networks: readonly NetworkId[],
    wanted: readonly PortConfig[],
    signal: AbortSignal,
  ): Promise<TaskPlace> {
    const { hold, kernel, lacksNft, log, namespaces, owner } = this.#options;
    await this.#state.restore();
    const ports = await this.#state.allocations.givePorts(taskId, wanted);
    const name = namespaceOf(owner, taskId);
    const path = await namespaces.make(name, AbortSignal.timeout(NAMESPACE_TIMEOUT_MS));
    kernel.noteNew(name);
    if (networks.length === 0 || lacksNft) {
      // Who asked for nothing begins also where another daemon has the machine's part in networks.
      if (networks.length + ports.length === 0 && !(await hold.isOurs())) {
        log.warn({ taskId }, 'task reaches nothing outside: another daemon of this machine has networks');
        return { path, ports, addresses: [], networks: [] };
      }
      const address = this.#state.allocations.giveAddress(taskId);
      const linked = this.joined(taskId, [], signal);
      // Whoever waits for it hears of it.
      linked.catch(() => undefined);
      return { path, ports, ...onBridge(address), linked };
    }
    await this.joined(taskId, networks, signal);
    return { path, ports, ...ownNetworks(this.#state.records, taskId, networks) };
  }

  /** Gives a task ports of this machine, with their numbers; they lead to it once it is in a network. Rejects where another has one of them. */
  async publish(taskId: TaskId, wanted: readonly PortConfig[]): Promise<readonly PortConfig[]> {
    await this.#state.restore();
    const ports = await this.#state.allocations.givePorts(taskId, wanted);
    if (ports.length > 0) this.#reconciler.trigger();
    return ports;
  }

  async unpublish(taskId: TaskId): Promise<void> {
    await this.#state.restore();
    if (this.#state.allocations.release(taskId)) this.#reconciler.trigger();
  }

  /**
   * Resolves when this node has its part in the networks and knows that the task is in them; rejects when that can't be made now, and when
   * `signal` aborts.
   */
  joined(taskId: TaskId, networks: readonly NetworkId[], signal: AbortSignal): Promise<void> {
    return this.#reconciler.join(taskId, networks, signal);
  }

  /** The task of this node that has the address. */
  taskAt(address: string): TaskInNetwork | undefined {
    return this.#state.localTasks().find(({ Addresses }) => Addresses.some((one) => bare(one) === address));
  }

  /** In which networks containers of this node are that somebody started by hand. */
  handRun(): readonly TaskInNetwork[] {
    return this.#state.localTasks().filter(({ ServiceID }) => ServiceID === NO_SERVICE);
  }

  /** The networks in which this node has addresses of its own. */
  ends(): readonly NodeEnd[] {
    return ownEnds(this.#state.records, this.#state.nodeId);
  }

  /** Whether an engine has told of a container with the address. */
  isPlaced(address: string): boolean {
    return this.#state.hasContainer(address);
  }

  /** Makes the link of the task with this address for an engine that puts it into a namespace of its own making; `device` is the task's end. */
  async handLink(address: string, device: string): Promise<Pick<HandedLink, 'gateway' | 'routes'>> {
    const link = handedLink(this.#state.desired(), address, device);
    if (link === undefined) throw networkError('task-address-unknown', { address });
    await this.#options.kernel.apply(link.stages);
    return link;
  }

  /** What nft reads in the namespace of a container with these addresses, before the engine has said where it is. */
  rulesFor(addresses: readonly string[]): string {
    return rulesFor(this.#state.desired(), addresses);
  }

  /** Where an engine has put the tasks that have these addresses: from now on their links are kept as planned. */
  place(places: ReadonlyMap<string, ContainerPlace>): void {
    const { owner } = this.#options;
    const { namespaces, networks } = this.#state.setContainers(places);
    if (namespaces.length > 0) this.#reconciler.resync([...namespaces, ...networks.map((id) => sandboxOf(owner, id))]);
  }

  /** Takes everything away; resolves when nothing is left. */
  leave(): Promise<void> {
    return this.#reconciler.leave();
  }

  async release(taskId: TaskId): Promise<void> {
    const { namespaces, owner } = this.#options;
    // First, for with it go all links that lead there, of many at once.
    await namespaces.remove(namespaceOf(owner, taskId), AbortSignal.timeout(NAMESPACE_TIMEOUT_MS));
    await this.unpublish(taskId);
  }
}
