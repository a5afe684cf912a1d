import { type Cancel, messageOf } from '../base/index.ts';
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
import { HeldNews } from './held-news.ts';
import type { Wanted } from './netd/supervisor.ts';
import { NextLook } from './next-look.ts';
import type { NodeNetworksOptions } from './node-networks-options.ts';
import { JoiningTasks } from './pending-joins.ts';
import {
  type ContainerPlace,
  knownNetworks,
  namespaceOf,
  ownEnds,
  ownKeysIn,
  ownTasks,
} from './plan/build-desired-state.ts';
import { endedConnections } from './plan/conntrack.ts';
import { hasLinks, hasNetworks, type KnownNetworks, type OwnTunnel } from './plan/desired-state.ts';
import { type HandedLink, handedLink, rulesFor } from './plan/engine-link.ts';
import { bare, sandboxOf } from './plan/names.ts';
import { planNode, sharedPart } from './plan/plan.ts';
import { isEncrypted } from './plan/wireguard.ts';
import { knownWithoutNft, planWithoutNft, wholeRelay } from './plan/without-nft.ts';
import { ClusterPorts } from './ports/ingress-ports.ts';
import { PortClaims } from './ports/reservations.ts';
import { TasksOfNode } from './task-allocations.ts';
import { onBridge, ownNetworks, type TaskPlace } from './task-sandbox.ts';
import { Troubles } from './troubles.ts';

/** Between two looks at the kernel, ms: what changes in between is made together. */
const PAUSE_MS = 50;
/** After one that failed, ms. */
const RETRY_MS = 1_000;

/** A port that a program of the machine keeps is asked for again so long after, ms: the program may have ended. */
const KEPT_PORT_MS = 5_000;

/** Making or removing a namespace takes milliseconds; what takes longer hangs. */
const NAMESPACE_TIMEOUT_MS = 10_000;

/** Keeps the networks of this node's tasks in the kernel as the managers say. */
export class NodeNetworks {
  readonly #options: NodeNetworksOptions;
  #facts: ReadonlyMap<string, NetworkFact> = new Map();
  #nodeId = '' as NodeId;
  #places: ReadonlyMap<string, ContainerPlace> = new Map();
  readonly #joining = new JoiningTasks();
  #isDue = false;
  #isMaking = false;
  #isClosed = false;
  #isLeaving = false;
  readonly #nextLook: NextLook;
  #cancelRetry: Cancel = () => undefined;
  readonly #news = new HeldNews();
  #made: KnownNetworks | undefined;
  readonly #troubles: Troubles;
  /** Nothing is looked at before there ever was a network. */
  #hasAny = false;
  readonly #ports = new PortClaims(() => this.#options.keeper.keepPorts(this.#wanted()));
  readonly #clusterPorts = new ClusterPorts(this.#ports, (ports) => {
    if (ports.length > 0) this.#options.log.warn({ ports }, 'published ports stay with programs of this machine');
    this.#onKeptPorts();
  });
  readonly #tasks = new TasksOfNode(this.#ports);
  #restored: Promise<void> | undefined;
  #onKeptPorts: () => void = () => undefined;

  constructor(options: NodeNetworksOptions) {
    this.#options = options;
    const { clock, kernel, log, watch } = options;
    this.#troubles = new Troubles(log);
    // In the namespaces of those whom only their machine is linked to nobody else changes anything.
    this.#nextLook = new NextLook(clock, () => this.mend(kernel.leftOut.size > 0 ? undefined : watch.namespaces));
  }

  /** The map is live. Until the first call nothing is made or taken away: tasks go on in what an earlier process left. */
  know(facts: ReadonlyMap<string, NetworkFact>, nodeId: NodeId): void {
    this.#facts = facts;
    this.#nodeId = nodeId;
    this.#news.told += 1;
    this.#makeSoon();
  }

  /** Ports such as `tcp/22` that all nodes publish but this one: programs of its machine have them. */
  get keptPorts(): readonly string[] {
    return this.#clusterPorts.kept;
  }

  /** From now on this one alone hears when they have changed. */
  onKeptPorts(listener: () => void): void {
    this.#onKeptPorts = listener;
  }

  /** Resolves when the kernel holds all that was told before this call, however often that has to be tried. */
  known(): Promise<void> {
    return this.#news.allHeld();
  }

  /** Ends this process's part until it is told of networks again, by the next cluster; what is in the kernel goes on. */
  close(): void {
    this.#nextLook.cancel();
    this.#cancelRetry();
    this.#isClosed = true;
    this.#options.keeper.close();
    this.#options.watch.close();
    this.#options.firewall.close();
    this.#options.hold.release();
  }

  /** Puts back what somebody else changed in these namespaces; in any, if none are named. */
  mend(namespaces?: readonly string[]): void {
    this.#options.kernel.doubt(namespaces);
    this.#makeSoon();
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
    await this.#restore();
    const ports = await this.#tasks.givePorts(taskId, wanted);
    const name = namespaceOf(owner, taskId);
    const path = await namespaces.make(name, AbortSignal.timeout(NAMESPACE_TIMEOUT_MS));
    kernel.noteNew(name);
    if (networks.length === 0 || lacksNft) {
      // Who asked for nothing begins also where another daemon has the machine's part in networks.
      if (networks.length + ports.length === 0 && !(await hold.isOurs())) {
        log.warn({ taskId }, 'task reaches nothing outside: another daemon of this machine has networks');
        return { path, ports, addresses: [], networks: [] };
      }
      const address = this.#tasks.giveAddress(taskId);
      const linked = this.joined(taskId, [], signal);
      // Whoever waits for it hears of it.
      linked.catch(() => undefined);
      return { path, ports, ...onBridge(address), linked };
    }
    await this.joined(taskId, networks, signal);
    return { path, ports, ...ownNetworks(this.#facts, taskId, networks) };
  }

  /** Gives a task ports of this machine, with their numbers; they lead to it once it is in a network. Rejects where another has one of them. */
  async publish(taskId: TaskId, wanted: readonly PortConfig[]): Promise<readonly PortConfig[]> {
    await this.#restore();
    const ports = await this.#tasks.givePorts(taskId, wanted);
    if (ports.length > 0) this.#makeSoon();
    return ports;
  }

  async unpublish(taskId: TaskId): Promise<void> {
    await this.#restore();
    if (this.#tasks.release(taskId)) this.#makeSoon();
  }

  /**
   * Resolves when this node has its part in the networks and knows that the task is in them; rejects when that can't be made now, and when
   * `signal` aborts.
   */
  joined(taskId: TaskId, networks: readonly NetworkId[], signal: AbortSignal): Promise<void> {
    const joined = this.#joining.add(taskId, networks, signal);
    this.#makeSoon();
    return joined;
  }

  /** The task of this node that has the address. */
  taskAt(address: string): TaskInNetwork | undefined {
    return ownTasks(this.#facts, this.#nodeId).find(({ Addresses }) => Addresses.some((one) => bare(one) === address));
  }

  /** In which networks containers of this node are that somebody started by hand. */
  handRun(): readonly TaskInNetwork[] {
    return ownTasks(this.#facts, this.#nodeId).filter(({ ServiceID }) => ServiceID === NO_SERVICE);
  }

  /** The networks in which this node has addresses of its own. */
  ends(): readonly NodeEnd[] {
    return ownEnds(this.#facts, this.#nodeId);
  }

  /** Whether an engine has told of a container with the address. */
  isPlaced(address: string): boolean {
    return this.#places.has(address);
  }

  /** Makes the link of the task with this address for an engine that puts it into a namespace of its own making; `device` is the task's end. */
  async handLink(address: string, device: string): Promise<Pick<HandedLink, 'gateway' | 'routes'>> {
    const link = handedLink(this.#knowledge(), address, device);
    if (link === undefined) throw networkError('task-address-unknown', { address });
    await this.#options.kernel.apply(link.stages);
    return link;
  }

  /** What nft reads in the namespace of a container with these addresses, before the engine has said where it is. */
  rulesFor(addresses: readonly string[]): string {
    return rulesFor(this.#knowledge(), addresses);
  }

  /** Where an engine has put the tasks that have these addresses: from now on their links are kept as planned. */
  place(places: ReadonlyMap<string, ContainerPlace>): void {
    const { owner } = this.#options;
    const fresh = [...places].filter(([address, { namespace }]) => this.#places.get(address)?.namespace !== namespace);
    this.#places = places;
    if (fresh.length === 0) return;
    const addresses = new Set(fresh.map(([address]) => address));
    const networks = [...this.#facts.values()].flatMap((fact) =>
      fact.Kind === 'task' && fact.Addresses.some((one) => addresses.has(bare(one))) ? fact.Network : [],
    );
    this.mend([...fresh.map(([, { namespace }]) => namespace), ...networks.map((id) => sandboxOf(owner, id))]);
  }

  /** Takes everything away; resolves when nothing is left. */
  async leave(): Promise<void> {
    this.#tasks.endReadiness();
    this.#isLeaving = true;
    try {
      this.know(new Map(), this.#nodeId);
      // A task that is in no network is in all of them.
      await this.#joining.add('' as TaskId, []);
      await this.#options.hold.giveBack();
    } finally {
      this.#isLeaving = false;
    }
  }

  async release(taskId: TaskId): Promise<void> {
    const { namespaces, owner } = this.#options;
    // First, for with it go all links that lead there, of many at once.
    await namespaces.remove(namespaceOf(owner, taskId), AbortSignal.timeout(NAMESPACE_TIMEOUT_MS));
    await this.unpublish(taskId);
  }

  /** Once a process; what fails is tried again by the next who needs it. */
  #restore(): Promise<void> {
    this.#restored ??= this.#options.left().then((left) => this.#tasks.restore(left));
    this.#restored.catch(() => {
      this.#restored = undefined;
    });
    return this.#restored;
  }

  #makeSoon(): void {
    if (this.#news.told === 0) return;
    this.#isDue = true;
    this.#isClosed = false;
    if (this.#isMaking) return;
    this.#isMaking = true;
    // In a later microtask: all that one message says is made together.
    Promise.resolve().then(() => this.#make());
  }

  async #make(): Promise<void> {
    const { clock, kernel, owner } = this.#options;
    this.#isDue = false;
    // A change in the making holds on to those who waited when it began.
    const waiting = this.#joining.all;
    const { told } = this.#news;
    let restMs = PAUSE_MS;
    try {
      const known = await this.#makeKnown();
      const { leftOut, whyLeftOut: cause } = kernel;
      const why = networkError('network-not-as-planned', { cause });
      this.#troubles.noteMade(leftOut, why);
      this.#joining.refuse(({ taskId }) => leftOut.has(namespaceOf(owner, taskId)), why);
      const joined = this.#joining.takeJoined(waiting, known);
      this.#news.noteHeld(told);
      void kernel.linksUp().then(() => {
        for (const { resolve } of joined) resolve();
      });
    } catch (error) {
      this.#troubles.noteFailed(error);
      this.#joining.reject(waiting, error);
      this.#isDue = true;
      restMs = RETRY_MS;
    }
    clock.after(restMs, () => {
      if (this.#isDue && !this.#isClosed) void this.#make();
      else this.#isMaking = false;
    });
  }

  #knowledge(tunnels?: readonly OwnTunnel[]): KnownNetworks {
    const { lacksNft, owner, publishAddresses } = this.#options;
    const self = { owner, nodeId: this.#nodeId, tunnels, places: this.#places, publishAddresses };
    return (lacksNft ? knownWithoutNft : knownNetworks)(this.#facts.values(), self, this.#tasks);
  }

  /** Gives what was known when it was made. */
  async #makeKnown(): Promise<KnownNetworks> {
    const { firewall, hold, keeper, kernel, lacksNft, tunnelKeys, watch } = this.#options;
    // A plan without nft has no sandboxes: tasks that run in them would lose their links.
    if (lacksNft && !this.#isLeaving && (await kernel.hasSandboxes())) throw networkError('nft-gone');
    await this.#restore();
    const tunnels = await tunnelKeys?.turn(ownKeysIn(this.#facts.values(), this.#nodeId));
    for (const { ID, Addresses } of ownTasks(this.#facts, this.#nodeId))
      if (Addresses.some((one) => this.isPlaced(bare(one)))) this.#tasks.noteRunning(ID);
    const known = await this.#withPorts(this.#knowledge(tunnels));
    this.#hasAny ||= hasNetworks(known) || keeper.isThere || hold.forwardsForUs || (await kernel.hasSandboxes());
    if (!this.#hasAny) return known;
    if (!hasNetworks(known) && !(await hold.isOurs())) {
      // Another daemon came while this one was away and had nothing there.
      await keeper.end();
      return known;
    }
    await hold.take();
    // First, so that as long as there may be one there are sandboxes by which the next daemon knows.
    if (!hasNetworks(known)) await Promise.all([keeper.end(), firewall.remove()]);
    const held = await this.#settle(known);
    if (!this.#hasRules(known) || this.#isClosed) {
      this.#nextLook.cancel();
      return held;
    }
    this.#nextLook.plan(kernel.leftOut.size > 0);
    void watch.attend();
    if (hasNetworks(known)) await Promise.all([this.#keep(), firewall.open()]);
    return held;
  }

  /** Also without networks, as long as the machine forwards because of them. */
  #hasRules(known: KnownNetworks): boolean {
    return hasNetworks(known) || this.#closedLinks.length > 0;
  }

  get #closedLinks(): readonly string[] {
    return this.#isLeaving ? [] : this.#options.hold.closedLinks;
  }

  /** Tunnels that can't be made, for another program has their port, hold up encrypted networks alone. Gives what the kernel holds. */
  async #settle(known: KnownNetworks): Promise<KnownNetworks> {
    const { clock, log, tunnelKeys } = this.#options;
    const { tunnels = [] } = known;
    try {
      await this.#apply(known);
      tunnelKeys?.tell();
      if (tunnels.length === 0) this.#refuseEncrypted(known, networkError('wireguard-missing'));
      return known;
    } catch (error) {
      const before = new Set(this.#made?.tunnels?.map(({ publicKey }) => publicKey));
      const made = tunnels.filter(({ publicKey }) => before.has(publicKey));
      if (made.length === tunnels.length || !known.networks.some(isEncrypted)) throw error;
      log.warn({ error: messageOf(error) }, 'tunnel of encrypted networks not made');
      const without = { ...known, tunnels: made };
      await this.#apply(without);
      if (made.length === 0) this.#refuseEncrypted(known, error);
      this.#cancelRetry();
      this.#cancelRetry = clock.after(KEPT_PORT_MS, () => this.#makeSoon());
      return without;
    }
  }

  async #apply(known: KnownNetworks): Promise<void> {
    const { firewall, hasTproxy, kernel, lacksNft, reached, watch } = this.#options;
    const isReached = known.networks.some(({ published, tasks }) => published !== undefined && tasks.length > 0);
    const lacksTproxy = isReached && !(await hasTproxy());
    const machine = { closedLinks: this.#closedLinks, hasFirewall: firewall.isThere, lacksTproxy };
    const plan = lacksNft ? planWithoutNft(known) : planNode({ ...known, ...machine, reached: reached() });
    if (this.#hasRules(known)) watch.expect(sharedPart(plan, known));
    else watch.close();
    await kernel.make(plan);
    await kernel.runAll(endedConnections(this.#made, known));
    this.#made = known;
  }

  #refuseEncrypted({ networks }: KnownNetworks, why: unknown): void {
    const ids = new Set(networks.filter(isEncrypted).map(({ id }) => id));
    this.#joining.refuse((task) => task.networks.some((id) => ids.has(id)), why);
  }

  async #withPorts(known: KnownNetworks): Promise<KnownNetworks> {
    const held = await this.#clusterPorts.claim(known);
    this.#cancelRetry();
    if (this.keptPorts.length > 0) this.#cancelRetry = this.#options.clock.after(KEPT_PORT_MS, () => this.#makeSoon());
    return held;
  }

  #wanted(): Wanted {
    const { lacksNft, publishAddresses: addresses } = this.#options;
    const isLinked = this.#made !== undefined && hasLinks(this.#made);
    // Not by what was made: a keeper that an earlier daemon left is told before anything is.
    const relay = lacksNft ? wholeRelay(this.#knowledge()) : undefined;
    return { facts: this.#facts, nodeId: this.#nodeId, ports: this.#ports.owners, addresses, isLinked, relay };
  }

  /** Tasks run without names as well: where there is no keeper now, it is tried again by itself. */
  async #keep(): Promise<void> {
    const { keeper, log } = this.#options;
    try {
      await keeper.keep(this.#wanted());
    } catch (error) {
      log.warn({ error: messageOf(error) }, 'names of services are not answered');
    }
  }
}
