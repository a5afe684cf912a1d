import type { BridgeNetwork } from '../../../api/docker/engine/index.ts';
import { type Clock, type Log, messageOf, withTimeout } from '../../../base/index.ts';
import type { EndpointRequest, Sandbox, SandboxEndpoint } from '../../../engine/index.ts';
import {
  type ContainerId,
  formatPrefix,
  LOCAL_BRIDGE_ID,
  requestedSubnets,
  type TaskId,
} from '../../../model/index.ts';
import { chooseAddresses, stripPrefixLength, subnetContains } from '../../../network/index.ts';
import { nodeError } from '../../errors.ts';
import type { BridgeNetworks } from './bridge-networks.ts';
import type { ConnectedContainer, LocalPlan } from './local-plan.ts';
import type { OverlayAttachments } from './overlay-attachments.ts';
import { toLocalBridge } from './sandbox-records.ts';

/** How long a container's exit waits for the managers to release its addresses. The release continues afterward. */
const DETACH_TIMEOUT_MS = 2_000;

export interface ContainerEndpointsOptions {
  readonly store: BridgeNetworks;
  /** Publishes an event about the network with this ID. */
  readonly emit: (action: string, id: string, attributes: Readonly<Record<string, string>>) => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** Validates the endpoints of standalone containers, and allocates and releases their addresses. */
export class ContainerEndpoints {
  readonly #options: ContainerEndpointsOptions;
  readonly #plan: LocalPlan;
  readonly #overlays: OverlayAttachments;

  constructor(options: ContainerEndpointsOptions, plan: LocalPlan, overlays: OverlayAttachments) {
    this.#options = options;
    this.#plan = plan;
    this.#overlays = overlays;
  }

  /** Validates an endpoint and fills in its network's name and ID. An unknown network is left unchanged. */
  async resolve(endpoint: EndpointRequest): Promise<EndpointRequest> {
    const bridge = this.#options.store.find(endpoint.network);
    if (bridge !== undefined) {
      checkBridgeEndpoint(bridge, endpoint);
      return { ...endpoint, network: bridge.Spec.Name ?? '', id: bridge.Id };
    }
    const overlay = await this.#findOverlay(endpoint);
    return overlay === undefined ? endpoint : { ...endpoint, network: overlay.name, id: overlay.id };
  }

  /** Allocates the container's addresses on a network. */
  async connect(member: ConnectedContainer, request: EndpointRequest, previous?: Sandbox): Promise<void> {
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
      const isIdle = () => this.#plan.membersOf(id).length === 0;
      return await store.use(id, this.#plan.foreignRanges(), isIdle, (network) => {
        const gateways = network.pools.map(({ Gateway = '' }) => Gateway);
        add({ id, gateways, addresses: this.#allocate(network, request, previous) }, 'bridge');
      });
    }
    const overlay = await this.#findOverlay(request);
    if (overlay === undefined) throw nodeError('container-network-unknown', { name });
    const { taskId, addresses } = await this.#overlays.attach(overlay.id, request.addresses, request.buildOf);
    add({ id: overlay.id, gateways: [], addresses, attachment: taskId }, 'overlay');
  }

  #allocate(network: BridgeNetwork, request: EndpointRequest, previous: Sandbox | undefined): readonly string[] {
    const { Id, pools } = network;
    checkBridgeEndpoint(network, request);
    const addressesIn = (sandbox?: Sandbox) =>
      sandbox?.endpoints.find(({ id }) => id === Id)?.addresses.map(stripPrefixLength) ?? [];
    const active = this.#plan.bridges.get(Id);
    const addresses = chooseAddresses(pools, {
      requested: request.addresses,
      previous: addressesIn(previous),
      last: active?.last ?? [],
      inUse: new Set([...this.#plan.members.values()].flatMap(({ sandbox }) => addressesIn(sandbox))),
    });
    const bridge = active?.bridge.pools === pools ? active.bridge : toLocalBridge(network);
    // Addresses that follow a static one are often meant for other containers, so allocation does not continue there.
    const isNext = request.addresses.length + addressesIn(previous).length === 0;
    this.#plan.bridges.set(Id, { bridge, last: isNext ? addresses.map(stripPrefixLength) : (active?.last ?? []) });
    return addresses;
  }

  async #findOverlay({ network, mac, buildOf }: EndpointRequest): ReturnType<OverlayAttachments['find']> {
    const overlay = await this.#overlays.find(network, buildOf);
    if (overlay !== undefined && mac !== undefined)
      throw nodeError('container-endpoint-invalid', {
        reason: `the overlay network ${overlay.name} derives MAC addresses from IP addresses: omit --mac-address, and use --ip for a stable one`,
      });
    return overlay;
  }

  /** Announces the removal of endpoints, and releases their overlay addresses. It never rejects. */
  async disconnect(container: ContainerId, endpoints: readonly SandboxEndpoint[]): Promise<void> {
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
