import type { Instant } from '../../base/index.ts';
import {
  equalCanonical,
  isPredefinedNetwork,
  type NetworkAttachment,
  type NetworkId,
  type PortConfig,
  portKey,
  restsUntil,
  type Service,
  taskNetworks,
  usesIngress,
} from '../../model/index.ts';
import type { Precondition, Transaction, View } from '../../store/index.ts';
import { type Rested, restOf, type Writes } from './address-cooldown.ts';
import type { AddressBooks } from './address-state.ts';
import { whyNoAddress, whyNotAllocated } from './messages.ts';
import type { PortBooks } from './port-state.ts';
import { publishedPorts } from './ports.ts';

type Endpoint = NonNullable<Service['Endpoint']>;
type VirtualIps = NonNullable<Endpoint['VirtualIPs']>;

/** What the allocator knows while it decides. */
export interface Known {
  readonly addresses: AddressBooks;
  readonly ports: PortBooks;
  /** The network of published ports. */
  readonly ingress: NetworkId | undefined;
}

/** What was decided for a service; with `waiting` its tasks have to wait, and for what. */
export interface EndpointDecision {
  readonly transactions: readonly Transaction[];
  readonly waiting?: { readonly reason: string; readonly network?: NetworkId };
}

/**
 * The endpoint of a service: its published ports, and a virtual address in each of its networks (in the ingress network when it
 * publishes ports), kept as long as it is wanted. Addresses that it gives up rest.
 */
export function allocateEndpoint(
  view: View,
  service: Service,
  known: Known,
  { now, rested }: { readonly now: Instant; readonly rested: Rested },
): EndpointDecision {
  const { Spec } = service;
  const networks = virtualNetworks(service, known.ingress);
  if (networks === undefined) return { transactions: [], waiting: { reason: 'there is no ingress network' } };
  const missing = networks.find((id) => !known.addresses.isAllocated(id));
  if (missing !== undefined)
    return { transactions: [], waiting: { reason: whyNotAllocated(view, missing), network: missing } };
  const addresses = virtualIps(service, networks, known.addresses);
  if (!('ips' in addresses)) {
    const { network } = addresses;
    return { transactions: [], waiting: { reason: whyNoAddress(view, network), network } };
  }
  const { ips } = addresses;
  // Last, since a port that is chosen and not used is passed over for long.
  const published = publishedPorts(view, service, known.ports);
  if ('waiting' in published) return { transactions: [], waiting: { reason: published.waiting } };
  const endpoint: Endpoint | undefined =
    published.ports.length === 0 && ownNetworks(service).length === 0
      ? undefined
      : {
          ...(Spec.EndpointSpec === undefined ? {} : { Spec: Spec.EndpointSpec }),
          ...(published.ports.length === 0 ? {} : { Ports: published.ports }),
          ...(ips.length === 0 ? {} : { VirtualIPs: ips }),
        };
  known.ports.hold(service.ID, published.ports);
  const given = givenUp(service.Endpoint, ips);
  // In the books at once: others are decided about before the store has it.
  for (const { NetworkID, Addr } of given) known.addresses.rest(NetworkID, Addr, restsUntil(now));
  known.addresses.hold(service.ID, attachmentsOf(ips));
  if (equalCanonical(endpoint, service.Endpoint)) return { transactions: [] };
  return { transactions: [write(service, endpoint, restOf(view, attachmentsOf(given), now, rested))] };
}

/** A service's virtual addresses, network by network. */
export function attachmentsOf(ips: VirtualIps): readonly NetworkAttachment[] {
  const byNetwork = new Map<NetworkId, string[]>();
  for (const { NetworkID, Addr } of ips) byNetwork.set(NetworkID, [...(byNetwork.get(NetworkID) ?? []), Addr]);
  return [...byNetwork].map(([Network, Addresses]) => ({ Network, Addresses }));
}

/** Networks in which a service has a virtual address; `undefined` when one of them is not there. */
function virtualNetworks(service: Service, ingress: NetworkId | undefined): readonly NetworkId[] | undefined {
  const { Spec } = service;
  if (Spec.EndpointSpec?.Mode === 'dnsrr') return [];
  const needsIngress = usesIngress(Spec);
  if (needsIngress && ingress === undefined) return undefined;
  return [...new Set([...(needsIngress && ingress !== undefined ? [ingress] : []), ...ownNetworks(service)])];
}

/** The cluster's networks that a service names. */
function ownNetworks({ Spec }: Service): readonly NetworkId[] {
  const targets = taskNetworks(Spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : [Target]));
  // A target was resolved to the network's id when the spec was accepted.
  return targets as readonly string[] as readonly NetworkId[];
}

function virtualIps(
  { Endpoint }: Service,
  networks: readonly NetworkId[],
  books: AddressBooks,
): { readonly ips: VirtualIps } | { readonly network: NetworkId } {
  const taken: NetworkAttachment[] = [];
  const ips: VirtualIps[number][] = [];
  for (const network of networks) {
    const had = (Endpoint?.VirtualIPs ?? []).filter(({ NetworkID }) => NetworkID === network);
    if (had.length > 0) {
      ips.push(...had);
      continue;
    }
    const addresses = books.take(network);
    if (addresses === undefined) {
      books.untake(taken);
      return { network };
    }
    taken.push({ Network: network, Addresses: addresses });
    ips.push(...addresses.map((Addr) => ({ NetworkID: network, Addr })));
  }
  // Noted by `hold` from here on.
  books.untake(taken);
  return { ips };
}

/** The virtual addresses that a service had and is not to have any more. */
function givenUp(before: Endpoint | undefined, ips: VirtualIps): VirtualIps {
  const kept = new Set(ips.map(({ NetworkID, Addr }) => `${NetworkID} ${Addr}`));
  return (before?.VirtualIPs ?? []).filter(({ NetworkID, Addr }) => !kept.has(`${NetworkID} ${Addr}`));
}

function write(service: Service, endpoint: Endpoint | undefined, rests: Writes): Transaction {
  const { Endpoint: before, ...rest } = service;
  const object: Service = endpoint === undefined ? rest : { ...rest, Endpoint: endpoint };
  return {
    preconditions: [
      { kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision },
      ...rests.preconditions,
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
    changes: [{ kind: 'put', table: 'service', object }, ...rests.changes],
  };
}

/** Ports on all nodes that the service gets with this: meanwhile a user may have asked for the same ones. */
function newPorts(before: Endpoint | undefined, after: Endpoint | undefined): readonly PortConfig[] {
  const had = new Set((before?.Ports ?? []).map(portKey));
  return (after?.Ports ?? []).filter((port) => port.PublishMode !== 'host' && !had.has(portKey(port)));
}
