import { withServiceDiscovery } from '../../../agent/index.ts';
import type { BridgeNetwork, BridgeNetworkStore } from '../../../api/docker/engine/index.ts';
import { messageOf, type Random } from '../../../base/index.ts';
import type {
  ContainerNetworking,
  EndpointRequest,
  LocalEngine,
  Sandbox,
  SandboxRequest,
} from '../../../engine/index.ts';
import { type ContainerId, LOCAL_BRIDGE_ID, type NetworkSpec, type TaskId } from '../../../model/index.ts';
import { hostAddressFor, type LocalEndpoint, NAME_SERVER } from '../../../network/index.ts';
import { nodeError } from '../../errors.ts';
import type { AttachmentPort } from '../node-engine.ts';
import { ContainerEndpoints, type ContainerEndpointsOptions } from './container-endpoints.ts';
import { type ConnectedContainer, LocalPlan, type LocalPlanOptions } from './local-plan.ts';
import { OverlayAttachments } from './overlay-attachments.ts';
import { LOCAL_ID_LENGTH, toLocalBridge, toLocalEndpoints } from './sandbox-records.ts';

const NETWORK_ID_LENGTH = 64;

export interface ContainerNetworksOptions extends LocalPlanOptions, ContainerEndpointsOptions {
  readonly engine: Pick<LocalEngine, 'disconnectNetwork'>;
  readonly defaultNetwork: ContainerNetworking['defaultNetwork'];
  /** The reason why the host cannot have networks, if there is one. */
  readonly unsupportedReason: string | undefined;
  readonly random: Random;
}

/**
 * Connects the embedded engine's standalone containers to local bridges and attachable overlay networks. It manages the
 * lifecycle of their sandboxes. `ContainerEndpoints` allocates the addresses, and `LocalPlan` holds what is set up.
 *
 * Addresses and ports are persisted only in the containers' records, so a crash cannot leak them. A bridge is set up for
 * its first container. It then stays until it is removed or the daemon stops, so that later containers start faster.
 */
export class ContainerNetworks implements ContainerNetworking, BridgeNetworkStore {
  readonly defaultNetwork: ContainerNetworking['defaultNetwork'];
  readonly hostAddress = hostAddressFor(false);
  readonly #options: ContainerNetworksOptions;
  readonly #overlays: OverlayAttachments;
  readonly #plan: LocalPlan;
  readonly #endpoints: ContainerEndpoints;
  readonly #cleanups = new Set<Promise<void>>();
  #isInSwarm = true;

  constructor(options: ContainerNetworksOptions) {
    this.#options = options;
    this.defaultNetwork = options.unsupportedReason === undefined ? options.defaultNetwork : 'none';
    this.#overlays = new OverlayAttachments({ ...options, listed: () => options.networks.standaloneEndpoints() });
    this.#plan = new LocalPlan(options);
    this.#endpoints = new ContainerEndpoints(options, this.#plan, this.#overlays);
  }

  get all(): readonly BridgeNetwork[] {
    return this.#options.store.list(this.#plan.foreignRanges());
  }

  /** Whether any local bridge is set up. */
  get isActive(): boolean {
    return this.#plan.bridges.size > 0;
  }

  async add(Spec: NetworkSpec, Created: string): Promise<string> {
    this.#requireSupport();
    const Id = this.#newId(NETWORK_ID_LENGTH);
    await this.#options.store.add({ Id, Created, Spec }, this.#plan.foreignRanges());
    this.#options.emit('create', Id, { name: Spec.Name ?? '', type: 'bridge' });
    return Id;
  }

  async remove({ Id: id, Spec: { Name: name = '' } }: BridgeNetwork): Promise<void> {
    const { store, networks, emit } = this.#options;
    await store.remove(id, () => {
      const containers = this.#plan.membersOf(id).map(({ request }) => request.name);
      if (containers.length > 0) throw nodeError('local-network-in-use', { name, id, containers });
    });
    emit('destroy', id, { name, type: 'bridge' });
    if (!this.#plan.bridges.delete(id)) return;
    this.#plan.update();
    if (networks.hasRecords) await this.#plan.apply();
  }

  async restore(running: Parameters<ContainerNetworking['restore']>[0]): Promise<void> {
    const { listNamespaces, networks, store } = this.#options;
    for (const { request, sandbox } of running) {
      const member = { request, sandbox, planned: toLocalEndpoints(request, sandbox) };
      this.#plan.members.set(request.id, member);
      networks.restorePorts(sandbox.id as TaskId, sandbox.ports);
      await this.#describe(member);
    }
    if (this.#plan.membersOf(LOCAL_BRIDGE_ID).length === 0) await store.applyPoolsToDefaultBridge();
    for (const network of store.all)
      if (this.#plan.membersOf(network.Id).length > 0)
        this.#plan.bridges.set(network.Id, { bridge: toLocalBridge(network), last: [] });
    this.#plan.update();
    const inUse = new Set(running.map(({ sandbox }) => sandbox.id));
    for (const id of await listNamespaces())
      if (id.length === LOCAL_ID_LENGTH && /^[0-9a-f]+$/.test(id) && !inUse.has(id)) this.#cleanUp(id, []);
  }

  async resolve(endpoint: EndpointRequest): Promise<EndpointRequest> {
    this.#requireSupport();
    return await this.#endpoints.resolve(endpoint);
  }

  async create(request: SandboxRequest, previous?: Sandbox): ReturnType<ContainerNetworking['create']> {
    const { networks } = this.#options;
    this.#requireSupport();
    // Reserving a port configures netd, which would lose the swarm's names and ports if they were not known yet.
    if (!networks.hasRecords) await this.#plan.apply();
    const id = this.#newId(LOCAL_ID_LENGTH) as TaskId;
    const member: ConnectedContainer = {
      request,
      sandbox: { id, path: '', endpoints: [], ports: [], dns: {} },
      planned: [],
    };
    this.#plan.members.set(request.id, member);
    const path = await networks.createSandbox(id);
    for (const endpoint of request.endpoints) await this.#endpoints.connect(member, endpoint, previous);
    // The reconciler stops netd, which binds the ports, unless the plan has a network.
    this.#plan.update();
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
    const member = this.#plan.members.get(request.id);
    if (member === undefined)
      throw nodeError('container-endpoint-invalid', { reason: `container ${request.name} has exited` });
    const { endpoints } = member.sandbox;
    const removed = endpoints.filter(({ network }) => !request.endpoints.some((other) => other.network === network));
    member.request = request;
    member.sandbox = { ...member.sandbox, endpoints: endpoints.filter((endpoint) => !removed.includes(endpoint)) };
    try {
      for (const endpoint of request.endpoints)
        if (!endpoints.some(({ network }) => network === endpoint.network))
          await this.#endpoints.connect(member, endpoint);
      await this.#link(member);
    } finally {
      await this.#endpoints.disconnect(request.id, removed);
    }
    return member.sandbox;
  }

  async release(id: ContainerId): Promise<void> {
    const member = this.#plan.members.get(id);
    if (member === undefined) return;
    this.#plan.members.delete(id);
    // A start that fails before it is linked leaves no bridge behind.
    for (const { id: network } of member.planned.length === 0 ? member.sandbox.endpoints : [])
      if (this.#plan.membersOf(network).length === 0) this.#plan.bridges.delete(network);
    this.#plan.update();
    this.#cleanUp(member.sandbox.id, member.planned);
    await this.#endpoints.disconnect(id, member.sandbox.endpoints);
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
    this.#overlays.scheduleReconcile();
    this.#plan.warnOfDisplacedBridges();
  }

  /** Disconnects the running containers from overlay networks. The managers release their addresses with the node. */
  async leaveSwarm(): Promise<void> {
    const { engine, log } = this.#options;
    this.#isInSwarm = false;
    this.#overlays.use(undefined);
    const disconnects = [...this.#plan.members].flatMap(([container, { sandbox }]) =>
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
    this.#plan.dropIdleBridges();
  }

  /** Tears down the bridges that have no containers. Running containers keep their networks. */
  async close(): Promise<void> {
    const { networks, log } = this.#options;
    this.#overlays.use(undefined);
    await Promise.all(this.#cleanups);
    const hasChanged = this.#plan.dropIdleBridges();
    try {
      if (!this.#isInSwarm) await networks.leave();
      else if (hasChanged && networks.hasRecords) await this.#plan.apply();
    } catch (error) {
      log.warn({ error: messageOf(error) }, 'failed to remove idle networks');
    }
    networks.close();
  }

  /** Resolves when the container's interfaces and DNS names match its sandbox. */
  async #link(member: ConnectedContainer): Promise<void> {
    const before = new Set(member.planned.map(({ Network }) => Network));
    member.planned = toLocalEndpoints(member.request, member.sandbox);
    this.#plan.update();
    const added = member.planned.filter(({ Network }) => !before.has(Network));
    await Promise.all([this.#describe(member), this.#plan.apply(member.sandbox.id, added)]);
  }

  async #describe({ request, planned }: ConnectedContainer): Promise<void> {
    await Promise.all(
      planned.map(
        ({ attachment: taskId, Names: names = [] }) =>
          taskId && this.#overlays.describe({ taskId, containerId: request.id, names }),
      ),
    );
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

  #newId(length: number): string {
    return Buffer.from(this.#options.random.bytes(length / 2)).toString('hex');
  }

  #requireSupport(): void {
    const { unsupportedReason: reason } = this.#options;
    if (reason !== undefined) throw nodeError('local-networks-unsupported', { reason });
  }
}
