import { withServiceDiscovery } from '../../../agent/index.ts';
import type { BridgeNetwork, BridgeNetworkStore } from '../../../api/engine/index.ts';
import { type Clock, messageOf, type Random, withTimeout, withTimeoutSignal } from '../../../base/index.ts';
import type {
  ContainerNetworking,
  EndpointRequest,
  LocalEngine,
  Sandbox,
  SandboxEndpoint,
  SandboxRequest,
} from '../../../engine/index.ts';
import {
  type ContainerId,
  formatPrefix,
  isId,
  LOCAL_BRIDGE_ID,
  type NetworkSpec,
  requestedSubnets,
  type TaskId,
} from '../../../model/index.ts';
import {
  chooseAddresses,
  hostAddressFor,
  type LocalBridge,
  type LocalEndpoint,
  NAME_SERVER,
  type NodeNetworks,
  overlappingRange,
  stripPrefixLength,
  subnetContains,
} from '../../../network/index.ts';
import type { Log } from '../../context.ts';
import { nodeError } from '../../errors.ts';
import type { AttachmentPort } from '../node-engine.ts';
import { hostRoutes } from '../node-networks.ts';
import type { BridgeNetworks } from './bridge-networks.ts';
import { OverlayAttachments } from './overlay-attachments.ts';
import { LOCAL_ID_LENGTH, toLocalBridge, toLocalEndpoints } from './sandbox-records.ts';

/** A change normally reaches the kernel in milliseconds, and the managers announce a new address within a second. */
const APPLY_TIMEOUT_MS = 30_000;
/** How long a container's exit waits for the managers to release its addresses. The release continues afterward. */
const DETACH_TIMEOUT_MS = 2_000;
const NETWORK_ID_LENGTH = 64;

export interface ContainerNetworksOptions {
  readonly networks: NodeNetworks;
  readonly store: BridgeNetworks;
  readonly engine: Pick<LocalEngine, 'disconnectNetwork'>;
  /** Lists this daemon's network namespaces, without the owner's prefix. */
  readonly listNamespaces: () => Promise<readonly string[]>;
  readonly defaultNetwork: ContainerNetworking['defaultNetwork'];
  /** The reason why the host cannot have networks, if there is one. */
  readonly unsupportedReason: string | undefined;
  /** Publishes an event about the network with this ID. */
  readonly emit: (action: string, id: string, attributes: Readonly<Record<string, string>>) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/** A container that is starting or running. */
interface Member {
  request: SandboxRequest;
  sandbox: Sandbox;
  /** The endpoints that are in the plan. */
  planned: readonly LocalEndpoint[];
}

/**
 * Connects the embedded engine's standalone containers to local bridges and attachable overlay networks.
 *
 * Addresses and ports are persisted only in the containers' records, so a crash cannot leak them. A bridge is set up for
 * its first container. It then stays until it is removed or the daemon stops, so that later containers start faster.
 */
export class ContainerNetworks implements ContainerNetworking, BridgeNetworkStore {
  readonly defaultNetwork: ContainerNetworking['defaultNetwork'];
  readonly hostAddress = hostAddressFor(false);
  readonly #options: ContainerNetworksOptions;
  readonly #overlays: OverlayAttachments;
  readonly #members = new Map<ContainerId, Member>();
  /** The bridges that are set up, and the addresses that each one allocated last, by network ID. */
  readonly #active = new Map<string, { readonly bridge: LocalBridge; readonly last: readonly string[] }>();
  readonly #cleanups = new Set<Promise<void>>();
  /** The names of the bridges that a swarm network has displaced, as last logged. */
  #displaced = '';
  #isInSwarm = true;

  constructor(options: ContainerNetworksOptions) {
    this.#options = options;
    this.defaultNetwork = options.unsupportedReason === undefined ? options.defaultNetwork : 'none';
    this.#overlays = new OverlayAttachments({ ...options, listed: () => options.networks.standaloneEndpoints() });
  }

  get all(): readonly BridgeNetwork[] {
    return this.#options.store.list(this.#foreignRanges());
  }

  /** Whether any local bridge is set up. */
  get isActive(): boolean {
    return this.#active.size > 0;
  }

  async add(Spec: NetworkSpec, Created: string): Promise<string> {
    this.#requireSupport();
    const Id = this.#newId(NETWORK_ID_LENGTH);
    await this.#options.store.add({ Id, Created, Spec }, this.#foreignRanges());
    this.#options.emit('create', Id, { name: Spec.Name ?? '', type: 'bridge' });
    return Id;
  }

  async remove({ Id: id, Spec: { Name: name = '' } }: BridgeNetwork): Promise<void> {
    const { store, networks, emit } = this.#options;
    await store.remove(id, () => {
      const containers = this.#membersOf(id).map(({ request }) => request.name);
      if (containers.length > 0) throw nodeError('local-network-in-use', { name, id, containers });
    });
    emit('destroy', id, { name, type: 'bridge' });
    if (!this.#active.delete(id)) return;
    this.#updatePlan();
    if (networks.hasRecords) await this.#apply();
  }

  async restore(running: Parameters<ContainerNetworking['restore']>[0]): Promise<void> {
    const { listNamespaces, networks, store } = this.#options;
    for (const { request, sandbox } of running) {
      const member = { request, sandbox, planned: toLocalEndpoints(request, sandbox) };
      this.#members.set(request.id, member);
      networks.restorePorts(sandbox.id as TaskId, sandbox.ports);
      await this.#describe(member);
    }
    if (this.#membersOf(LOCAL_BRIDGE_ID).length === 0) await store.applyPoolsToDefaultBridge();
    for (const network of store.all)
      if (this.#membersOf(network.Id).length > 0)
        this.#active.set(network.Id, { bridge: toLocalBridge(network), last: [] });
    this.#updatePlan();
    const inUse = new Set(running.map(({ sandbox }) => sandbox.id));
    for (const id of await listNamespaces())
      if (id.length === LOCAL_ID_LENGTH && /^[0-9a-f]+$/.test(id) && !inUse.has(id)) this.#cleanUp(id, []);
  }

  async resolve(endpoint: EndpointRequest): Promise<EndpointRequest> {
    this.#requireSupport();
    const bridge = this.#options.store.find(endpoint.network);
    if (bridge !== undefined) {
      checkBridgeEndpoint(bridge, endpoint);
      return { ...endpoint, network: bridge.Spec.Name ?? '', id: bridge.Id };
    }
    const overlay = await this.#findOverlay(endpoint);
    return overlay === undefined ? endpoint : { ...endpoint, network: overlay.name, id: overlay.id };
  }

  async create(request: SandboxRequest, previous?: Sandbox): ReturnType<ContainerNetworking['create']> {
    const { networks } = this.#options;
    this.#requireSupport();
    // Reserving a port configures netd, which would lose the swarm's names and ports if they were not known yet.
    if (!networks.hasRecords) await this.#apply();
    const id = this.#newId(LOCAL_ID_LENGTH) as TaskId;
    const member: Member = { request, sandbox: { id, path: '', endpoints: [], ports: [], dns: {} }, planned: [] };
    this.#members.set(request.id, member);
    const path = await networks.createSandbox(id);
    for (const endpoint of request.endpoints) await this.#connect(member, endpoint, previous);
    // The reconciler stops netd, which binds the ports, unless the plan has a network.
    this.#updatePlan();
    const ports = await networks.publish(id, request.ports);
    const addresses = member.sandbox.endpoints.flatMap((endpoint) => endpoint.addresses);
    member.sandbox = {
      ...member.sandbox,
      path,
      ports,
      dns: withServiceDiscovery(request.dns, addresses, NAME_SERVER, 'direct', request.hasNetAdmin),
    };
    const linked = this.#link(member);
    // The engine receives the error when it awaits `linked`.
    linked.catch(() => undefined);
    return { sandbox: member.sandbox, linked };
  }

  async update(request: SandboxRequest): Promise<Sandbox> {
    const member = this.#members.get(request.id);
    if (member === undefined)
      throw nodeError('container-endpoint-invalid', { reason: `container ${request.name} has exited` });
    const { endpoints } = member.sandbox;
    const removed = endpoints.filter(({ network }) => !request.endpoints.some((other) => other.network === network));
    member.request = request;
    member.sandbox = { ...member.sandbox, endpoints: endpoints.filter((endpoint) => !removed.includes(endpoint)) };
    try {
      for (const endpoint of request.endpoints)
        if (!endpoints.some(({ network }) => network === endpoint.network)) await this.#connect(member, endpoint);
      await this.#link(member);
    } finally {
      await this.#disconnect(request.id, removed);
    }
    return member.sandbox;
  }

  async release(id: ContainerId): Promise<void> {
    const member = this.#members.get(id);
    if (member === undefined) return;
    this.#members.delete(id);
    // A start that fails before it is linked leaves no bridge behind.
    for (const { id: network } of member.planned.length === 0 ? member.sandbox.endpoints : [])
      if (this.#membersOf(network).length === 0) this.#active.delete(network);
    this.#updatePlan();
    this.#cleanUp(member.sandbox.id, member.planned);
    await this.#disconnect(id, member.sandbox.endpoints);
  }

  /** See `NodeEngine.useAttachments`. */
  useAttachments(port: AttachmentPort | undefined): void {
    this.#isInSwarm ||= port !== undefined;
    this.#overlays.use(port);
  }

  /** See `NodeEngine.onNoSwarm`. */
  onNoSwarm(): void {
    this.#isInSwarm = false;
    this.#overlays.use(undefined);
    this.#options.networks.startWithoutRecords();
  }

  /** Call this when the managers' records have changed. */
  onRecords(): void {
    const { networks, log } = this.#options;
    this.#overlays.scheduleReconcile();
    if (!this.isActive) return;
    const subnets = networks.swarmSubnets();
    const names = [...this.#active.values()].flatMap(({ bridge }) =>
      overlappingRange(bridge.pools, subnets) ? bridge.name : [],
    );
    if (names.length > 0 && names.join() !== this.#displaced)
      log.warn(
        { networks: names },
        'local networks overlap a swarm network and are down; recreate them with other subnets',
      );
    this.#displaced = names.join();
  }

  /** Disconnects the running containers from overlay networks. The managers release their addresses with the node. */
  async leaveSwarm(): Promise<void> {
    const { engine, log } = this.#options;
    this.#isInSwarm = false;
    this.#overlays.use(undefined);
    const disconnects = [...this.#members].flatMap(([container, { sandbox }]) =>
      sandbox.endpoints
        .filter(({ attachment }) => attachment !== undefined)
        .map(({ network }) =>
          engine
            .disconnectNetwork(container, network)
            .catch((error: unknown) =>
              log.warn({ container, network, error: messageOf(error) }, 'failed to disconnect container'),
            ),
        ),
    );
    await Promise.all(disconnects);
    this.#dropIdleBridges();
  }

  /** Tears down the bridges that have no containers. Running containers keep their networks. */
  async close(): Promise<void> {
    const { networks, log } = this.#options;
    this.#overlays.use(undefined);
    await Promise.all(this.#cleanups);
    const hasChanged = this.#dropIdleBridges();
    try {
      if (!this.#isInSwarm) await networks.leave();
      else if (hasChanged && networks.hasRecords) await this.#apply();
    } catch (error) {
      log.warn({ error: messageOf(error) }, 'failed to remove idle networks');
    }
    networks.close();
  }

  /** Allocates the container's addresses on a network. */
  async #connect(member: Member, request: EndpointRequest, previous?: Sandbox): Promise<void> {
    const { store, emit } = this.#options;
    const { network: name } = request;
    const add = (endpoint: Omit<SandboxEndpoint, 'network' | 'interface'>, type: string) => {
      const { endpoints } = member.sandbox;
      let index = 0;
      while (endpoints.some((other) => other.interface === index)) index++;
      member.sandbox = {
        ...member.sandbox,
        endpoints: [...endpoints, { ...endpoint, network: name, interface: index }],
      };
      emit('connect', endpoint.id, { container: member.request.id, name, type });
    };
    const id = store.find(name)?.Id;
    if (id !== undefined) {
      const isIdle = () => this.#membersOf(id).length === 0;
      return await store.use(id, this.#foreignRanges(), isIdle, (network) => {
        const gateways = network.pools.map(({ Gateway = '' }) => Gateway);
        add({ id, gateways, addresses: this.#allocate(network, request, previous) }, 'bridge');
      });
    }
    const overlay = await this.#findOverlay(request);
    if (overlay === undefined) throw nodeError('container-network-unknown', { name });
    const { taskId, addresses } = await this.#overlays.attach(overlay.id, request.addresses);
    add({ id: overlay.id, gateways: [], addresses, attachment: taskId }, 'overlay');
  }

  #allocate(network: BridgeNetwork, request: EndpointRequest, previous: Sandbox | undefined): readonly string[] {
    const { Id, pools } = network;
    checkBridgeEndpoint(network, request);
    const addressesIn = (sandbox?: Sandbox) =>
      sandbox?.endpoints.find(({ id }) => id === Id)?.addresses.map(stripPrefixLength) ?? [];
    const active = this.#active.get(Id);
    const addresses = chooseAddresses(pools, {
      requested: request.addresses,
      previous: addressesIn(previous),
      last: active?.last ?? [],
      inUse: new Set([...this.#members.values()].flatMap(({ sandbox }) => addressesIn(sandbox))),
    });
    const bridge = active?.bridge.pools === pools ? active.bridge : toLocalBridge(network);
    // Addresses that follow a static one are often meant for other containers, so allocation does not continue there.
    const isNext = request.addresses.length + addressesIn(previous).length === 0;
    this.#active.set(Id, { bridge, last: isNext ? addresses.map(stripPrefixLength) : (active?.last ?? []) });
    return addresses;
  }

  async #findOverlay({ network, mac }: EndpointRequest): ReturnType<OverlayAttachments['find']> {
    const overlay = await this.#overlays.find(network);
    if (overlay !== undefined && mac !== undefined)
      throw nodeError('container-endpoint-invalid', {
        reason: `the overlay network ${overlay.name} derives MAC addresses from IP addresses: omit --mac-address, and use --ip for a stable one`,
      });
    return overlay;
  }

  async #disconnect(container: ContainerId, endpoints: readonly SandboxEndpoint[]): Promise<void> {
    const { clock, emit, log } = this.#options;
    for (const { id, network: name, attachment } of endpoints)
      emit('disconnect', id, { container, name, type: attachment === undefined ? 'bridge' : 'overlay' });
    const detached = endpoints.flatMap(({ attachment }) =>
      attachment === undefined ? [] : this.#overlays.detach(attachment as TaskId),
    );
    await withTimeout(clock, { timeoutMs: DETACH_TIMEOUT_MS, what: 'releasing addresses' }, () =>
      Promise.all(detached),
    ).catch((error: unknown) =>
      log.warn({ container, error: messageOf(error) }, 'failed to release overlay addresses; will retry'),
    );
  }

  /** Resolves when the container's interfaces and DNS names match its sandbox. */
  async #link(member: Member): Promise<void> {
    const before = new Set(member.planned.map(({ Network }) => Network));
    member.planned = toLocalEndpoints(member.request, member.sandbox);
    this.#updatePlan();
    const added = member.planned.filter(({ Network }) => !before.has(Network));
    await Promise.all([this.#describe(member), this.#apply(member.sandbox.id, added)]);
  }

  async #describe({ request, planned }: Member): Promise<void> {
    await Promise.all(
      planned.map(
        ({ attachment: taskId, Names: names = [] }) =>
          taskId && this.#overlays.describe({ taskId, containerId: request.id, names }),
      ),
    );
  }

  /** Resolves when the current plan has been applied, including these endpoints of a sandbox. */
  async #apply(sandboxId = '', endpoints: readonly LocalEndpoint[] = []): Promise<void> {
    const { clock, listNamespaces, networks } = this.#options;
    // A locked node does not know the swarm's networks, so it would remove them. After a reboot, there are none.
    if (!networks.hasRecords && !(await listNamespaces()).some((name) => isId(name.replace(/^net-/, ''))))
      networks.startWithoutRecords();
    const what = networks.hasRecords
      ? "setting up the container's networks"
      : 'waiting for this node to be unlocked and to rejoin its swarm';
    const ids = endpoints.map(({ Network }) => Network);
    await withTimeoutSignal(clock, { timeoutMs: APPLY_TIMEOUT_MS, what }, (signal) =>
      networks.waitForJoin(sandboxId as TaskId, ids, signal),
    );
  }

  #updatePlan(): void {
    this.#options.networks.setLocal({
      bridges: [...this.#active.values()].map(({ bridge }) => bridge),
      endpoints: [...this.#members.values()].flatMap(({ planned }) => planned),
    });
  }

  /** Removes a sandbox in the background. If that fails, the next daemon removes it. */
  #cleanUp(id: string, endpoints: readonly LocalEndpoint[]): void {
    const { networks, log } = this.#options;
    const cleanup = networks
      .removeSandbox(
        id as TaskId,
        endpoints.map(({ Network }) => Network),
      )
      .catch((error: unknown) =>
        log.warn({ sandbox: id, error: messageOf(error) }, 'failed to remove network namespace'),
      )
      .finally(() => this.#cleanups.delete(cleanup));
    this.#cleanups.add(cleanup);
  }

  /** Returns whether there were any. */
  #dropIdleBridges(): boolean {
    const idle = [...this.#active.keys()].filter((id) => this.#membersOf(id).length === 0);
    for (const id of idle) this.#active.delete(id);
    this.#updatePlan();
    return idle.length > 0;
  }

  #membersOf(network: string): readonly Member[] {
    return [...this.#members.values()].filter(({ sandbox }) => sandbox.endpoints.some(({ id }) => id === network));
  }

  #foreignRanges(): readonly string[] {
    return [...hostRoutes(), ...this.#options.networks.swarmSubnets()];
  }

  #newId(length: number): string {
    return Buffer.from(this.#options.random.bytes(length / 2)).toString('hex');
  }

  #requireSupport(): void {
    const { unsupportedReason: reason } = this.#options;
    if (reason !== undefined) throw nodeError('local-networks-unsupported', { reason });
  }
}

/** Rejects the settings that Docker rejects on a bridge, with its messages. */
function checkBridgeEndpoint({ Id, Spec }: BridgeNetwork, { addresses, aliases }: EndpointRequest): void {
  const invalid = (reason: string) => nodeError('container-endpoint-invalid', { reason });
  if (Id === LOCAL_BRIDGE_ID && aliases.length > 0)
    throw invalid('network-scoped alias is supported only for containers in user defined networks');
  const subnets = requestedSubnets(Spec).map(formatPrefix);
  for (const address of addresses) {
    if (Id === LOCAL_BRIDGE_ID) throw invalid('user specified IP address is supported on user defined networks only');
    if (subnets.length === 0)
      throw invalid(
        'user specified IP address is supported only when connecting to networks with user configured subnets',
      );
    if (!subnets.some((subnet) => subnetContains(subnet, address)))
      throw invalid(`Invalid address ${address}: It does not belong to any of this network's subnets`);
  }
}
