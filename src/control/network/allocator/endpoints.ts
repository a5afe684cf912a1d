import type { Instant } from '../../../base/index.ts';
import {
  cooldownEnd,
  equalCanonical,
  isPredefinedNetwork,
  type NetworkAttachment,
  type NetworkId,
  type PortConfig,
  portKey,
  type Service,
  taskNetworks,
  usesIngress,
} from '../../../model/index.ts';
import type { Precondition, Transaction, View } from '../../../store/index.ts';
import { unchanged } from '../../runtime/writes.ts';
import { cooldownWrites, type StagedNetworks, type Writes } from './address-cooldown.ts';
import type { AddressState } from './address-state.ts';
import { networkExhaustedReason, networkUnallocatedReason } from './messages.ts';
import type { PortState } from './port-state.ts';
import { publishedPorts } from './ports.ts';

type Endpoint = NonNullable<Service['Endpoint']>;
type VirtualIps = NonNullable<Endpoint['VirtualIPs']>;

export interface EndpointState {
  readonly addresses: AddressState;
  readonly ports: PortState;
  /** The ingress network, if one exists. */
  readonly ingress: NetworkId | undefined;
}

/** The result of allocating a service's endpoint. If `waiting` is set, it says why the service's tasks are blocked. */
export interface EndpointDecision {
  readonly transactions: readonly Transaction[];
  readonly waiting?: { readonly reason: string; readonly network?: NetworkId };
}

/**
 * Allocates a service's endpoint: its published ports and a VIP in each of its networks, including the ingress network
 * if it publishes ports. Existing VIPs are kept while they are needed. Released VIPs enter the cooldown.
 */
export function allocateEndpoint(
  view: View,
  service: Service,
  state: EndpointState,
  { now, stagedNetworks }: { readonly now: Instant; readonly stagedNetworks: StagedNetworks },
): EndpointDecision {
  const { Spec } = service;
  const networks = vipNetworks(service, state.ingress);
  if (networks === undefined) return { transactions: [], waiting: { reason: 'there is no ingress network' } };
  const missing = networks.find((id) => !state.addresses.isAllocated(id));
  if (missing !== undefined)
    return { transactions: [], waiting: { reason: networkUnallocatedReason(view, missing), network: missing } };
  const addresses = allocateVips(service, networks, state.addresses);
  if (!('ips' in addresses)) {
    const { network } = addresses;
    return { transactions: [], waiting: { reason: networkExhaustedReason(view, network), network } };
  }
  const { ips } = addresses;
  // Ports are allocated last, because a dynamic port that is chosen and then discarded is not offered again until the
  // range wraps around.
  const published = publishedPorts(view, service, state.ports);
  if ('waiting' in published) return { transactions: [], waiting: { reason: published.waiting } };
  // As in Swarm, a service in dnsrr mode without ports gets no endpoint, but it keeps one from an earlier spec.
  const keepsEndpoint = service.Endpoint !== undefined && specNetworks(service).length > 0;
  const endpoint: Endpoint | undefined =
    published.ports.length === 0 && ips.length === 0 && !keepsEndpoint
      ? undefined
      : {
          ...(Spec.EndpointSpec === undefined ? {} : { Spec: Spec.EndpointSpec }),
          ...(published.ports.length === 0 ? {} : { Ports: published.ports }),
          ...(ips.length === 0 ? {} : { VirtualIPs: ips }),
        };
  state.ports.setOwned(service.ID, published.ports);
  const released = releasedVips(service.Endpoint, ips);
  // Update the in-memory state now, because other objects are allocated before this write commits.
  for (const { NetworkID, Addr } of released) state.addresses.startCooldown(NetworkID, Addr, cooldownEnd(now));
  state.addresses.setOwned(service.ID, groupVipsByNetwork(ips));
  if (equalCanonical(endpoint, service.Endpoint)) return { transactions: [] };
  return {
    transactions: [write(service, endpoint, cooldownWrites(view, groupVipsByNetwork(released), now, stagedNetworks))],
  };
}

export function groupVipsByNetwork(ips: VirtualIps): readonly NetworkAttachment[] {
  const byNetwork = new Map<NetworkId, string[]>();
  for (const { NetworkID, Addr } of ips) byNetwork.set(NetworkID, [...(byNetwork.get(NetworkID) ?? []), Addr]);
  return [...byNetwork].map(([Network, Addresses]) => ({ Network, Addresses }));
}

/** Returns the networks in which a service needs a VIP, or `undefined` if it needs a missing ingress network. */
function vipNetworks(service: Service, ingress: NetworkId | undefined): readonly NetworkId[] | undefined {
  const { Spec } = service;
  if (Spec.EndpointSpec?.Mode === 'dnsrr') return [];
  const needsIngress = usesIngress(Spec);
  if (needsIngress && ingress === undefined) return undefined;
  return [...new Set([...(needsIngress && ingress !== undefined ? [ingress] : []), ...specNetworks(service)])];
}

/** Returns the networks in a service's spec, excluding predefined ones. */
function specNetworks({ Spec }: Service): readonly NetworkId[] {
  const targets = taskNetworks(Spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : [Target]));
  // The API resolved each target to a network ID when it accepted the spec.
  return targets as readonly string[] as readonly NetworkId[];
}

function allocateVips(
  { Endpoint }: Service,
  networks: readonly NetworkId[],
  state: AddressState,
): { readonly ips: VirtualIps } | { readonly network: NetworkId } {
  const allocated: NetworkAttachment[] = [];
  const ips: VirtualIps[number][] = [];
  for (const network of networks) {
    const existing = (Endpoint?.VirtualIPs ?? []).filter(({ NetworkID }) => NetworkID === network);
    if (existing.length > 0) {
      ips.push(...existing);
      continue;
    }
    const addresses = state.allocate(network);
    if (addresses === undefined) {
      state.deallocate(allocated);
      return { network };
    }
    allocated.push({ Network: network, Addresses: addresses });
    ips.push(...addresses.map((Addr) => ({ NetworkID: network, Addr })));
  }
  // The caller claims these addresses again with `setOwned`.
  state.deallocate(allocated);
  return { ips };
}

/** Returns the VIPs that a service had and no longer needs. */
function releasedVips(before: Endpoint | undefined, ips: VirtualIps): VirtualIps {
  const retained = new Set(ips.map(({ NetworkID, Addr }) => `${NetworkID} ${Addr}`));
  return (before?.VirtualIPs ?? []).filter(({ NetworkID, Addr }) => !retained.has(`${NetworkID} ${Addr}`));
}

function write(service: Service, endpoint: Endpoint | undefined, cooldowns: Writes): Transaction {
  const { Endpoint: before, ...rest } = service;
  const object: Service = endpoint === undefined ? rest : { ...rest, Endpoint: endpoint };
  return {
    preconditions: [
      unchanged('service', service),
      ...cooldowns.preconditions,
      ...newPorts(before, endpoint).map(
        (port): Precondition => ({
          kind: 'portFree',
          table: 'service',
          port: portKey(port),
          mode: 'ingress',
          exceptId: service.ID,
        }),
      ),
    ],
    changes: [{ kind: 'put', table: 'service', object }, ...cooldowns.changes],
  };
}

/** Returns the ingress ports that this write adds. They need preconditions, because users may race for them. */
function newPorts(before: Endpoint | undefined, after: Endpoint | undefined): readonly PortConfig[] {
  const existing = new Set((before?.Ports ?? []).map(portKey));
  return (after?.Ports ?? []).filter((port) => port.PublishMode !== 'host' && !existing.has(portKey(port)));
}
