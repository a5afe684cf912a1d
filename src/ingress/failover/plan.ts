import {
  type FloatingCandidate,
  floatingAddressType,
  type NodeId,
  type NodeInNetwork,
  parseAddress,
  prefixContains,
  prefixOf,
  prefixSize,
} from '../../model/index.ts';
import { isHostLink } from '../../network/index.ts';
import { ingressError } from '../errors.ts';
import { findAssignment, ipv4Of, type ProxyPlan, type Records, serversOfBackend } from '../plan.ts';

/** A node counts as isolated if none of this many peers responds. */
const MAX_PEERS = 64;

/** The monitor connects to all sampled tasks at once, within the usual limit of 1,024 file descriptors. */
const MAX_SAMPLED_ROUTES = 64;
const MAX_SAMPLED_TASKS = 8;
const MAX_OTHER_PROXIES = 16;

/** What the monitor checks once the daemon is gone, to find out whether the proxy is outdated. Each target is `ADDRESS:PORT`. */
export interface RouteChecks {
  /** Whether the proxy is still waiting for the certificates of its routes. */
  readonly isStarting?: boolean;
  /** The tasks of each route that has any. */
  readonly routes: ReadonlyArray<readonly string[]>;
  /** Whether routes or tasks were left out. */
  readonly isSample: boolean;
  /** The address from which the proxy connects to tasks. */
  readonly source: string;
  readonly otherProxies: readonly string[];
}

export function planRouteChecks(
  records: Records,
  nodeId: NodeId,
  { routing, servers }: ProxyPlan,
  source: string,
): RouteChecks {
  const all = routing.backends.map((backend) => serversOfBackend(servers, backend)).filter(({ length }) => length > 0);
  const sample = all.slice(0, MAX_SAMPLED_ROUTES).map((tasks) => tasks.slice(0, MAX_SAMPLED_TASKS));
  const proxies = [...records.values()].flatMap((record) => {
    if (record.Kind !== 'node' || !record.RunsProxy || record.ID === nodeId) return [];
    return ipv4Of(record.DataPathAddr) ?? [];
  });
  return {
    routes: sample.map((tasks) => tasks.map(({ address, target }) => `${address}:${target.Port}`)),
    isSample: sample.flat().length < all.flat().length,
    source,
    otherProxies: proxies.slice(0, MAX_OTHER_PROXIES).map((address) => `${address}:${routing.settings.HttpPort}`),
  };
}

/** What the cluster asks of a node. All addresses are canonical IPv4 addresses, so they are safe in a configuration. */
export interface FailoverPlan {
  /** The addresses of other nodes on the ingress network. */
  readonly peers: readonly string[];
  /** Absent unless this node may hold a floating address. */
  readonly election?: Election;
}

export interface Election {
  readonly address: string;
  readonly httpPort: number;
  /** The address from which this node sends advertisements. It is `undefined` if the data path uses IPv6. */
  readonly source: string | undefined;
  /** The addresses of the other candidates. */
  readonly others: readonly string[];
  /** The amounts to add to the lowest VRRP priority, while the node holds the address and while it does not. */
  readonly priorities: { readonly holder: number; readonly standby: number };
  /** Whether this node is drained, and another candidate is not. */
  readonly shouldYield: boolean;
}

export function planFailover(records: Records, nodeId: NodeId): FailoverPlan {
  const assignment = findAssignment(records, nodeId);
  if (assignment === undefined) return { peers: [] };
  const nodes = new Map<NodeId, NodeInNetwork>();
  for (const record of records.values())
    if (record.Kind === 'node' && record.Network === assignment.network) nodes.set(record.ID, record);
  const peers = [...nodes.values()]
    .filter(({ ID, OverlayUnsupported }) => ID !== nodeId && !OverlayUnsupported)
    .slice(0, MAX_PEERS)
    .flatMap(({ Addresses }) => Addresses.flatMap((cidr) => ipv4Of(cidr) ?? []).slice(0, 1));
  const { FloatingAddress = '', Candidates = [], HttpPort } = assignment.settings;
  const address = floatingAddressType.parse(FloatingAddress);
  const self = Candidates.find(({ ID }) => ID === nodeId);
  if (address === undefined || self === undefined) return { peers };
  const hostAddressOf = (id: NodeId) => ipv4Of(nodes.get(id)?.PrivateAddr ?? nodes.get(id)?.DataPathAddr ?? '');
  const source = hostAddressOf(nodeId);
  const addresses = new Set(Candidates.flatMap(({ ID }) => hostAddressOf(ID) ?? []));
  // Managers refuse a floating address that a node has. A node that reports it later must not end the others' election.
  addresses.delete(address);
  const election = {
    address,
    httpPort: HttpPort,
    source,
    others: [...addresses].filter((other) => other !== source),
    priorities: prioritiesOf(self, Candidates.indexOf(self)),
    shouldYield: self.IsDrained && Candidates.some(({ IsDrained }) => !IsDrained),
  };
  return { peers, election };
}

/**
 * Every active node outranks every drained one. Within each group, the holder comes first, so a node that returns takes
 * nothing back. The others differ, because VRRP then lets them take over at different times.
 */
function prioritiesOf({ IsDrained }: FloatingCandidate, rank: number): Election['priorities'] {
  const holder = IsDrained ? 125 : 250;
  return { holder, standby: holder - 7 * (rank + 1) };
}

/** The IPv4 configuration of a host. */
export interface HostLinks {
  readonly addresses: ReadonlyArray<{
    readonly device: string;
    readonly address: string;
    readonly prefixLength: number;
    readonly mac: string;
  }>;
  readonly defaultRoutes: ReadonlyArray<{ readonly device: string; readonly gateway?: string }>;
}

/** Where an election takes place on a host. */
export interface Placement {
  /** The interface that gets the floating address. */
  readonly device: string;
  readonly gateway: string | undefined;
  readonly source: string;
  readonly sourceDevice: string;
  /** The other candidates, and whether each is reached without a router. */
  readonly others: ReadonlyArray<{ readonly address: string; readonly isOnLink: boolean }>;
}

/**
 * Chooses the interfaces for an election.
 *
 * @param isRouted Whether a takeover command brings the traffic to the host, so that the address needs no subnet.
 * @throws {RucheError} `floating-address-unusable` if the address would not work, or would break the host's network.
 */
export function placeElection({ address, source, others }: Election, host: HostLinks, isRouted: boolean): Placement {
  const unusable = (reason: string) => ingressError('floating-address-unusable', { reason });
  const links = host.addresses.filter((link) => isHostLink(link.device) && link.address !== address);
  const gateways = host.defaultRoutes.map(({ gateway }) => gateway);
  if ([source, ...others, ...gateways].includes(address))
    throw unusable('it belongs to a node or to the gateway: choose an unused address');
  const sourceLink = links.find((link) => link.address === source);
  if (sourceLink === undefined) throw unusable("the node's data path needs an IPv4 address on an interface that is up");
  const link = [sourceLink, ...links].find((each) => isHostInSubnet(each, address));
  const defaultDevice = host.defaultRoutes.find(({ device }) => isHostLink(device))?.device ?? sourceLink.device;
  if (link === undefined && !isRouted)
    throw unusable("it is not a host address in the node's subnets: choose one that is, or set ingressTakeoverCommand");
  const device = link?.device ?? defaultDevice;
  return {
    device,
    gateway: host.defaultRoutes.find((route) => route.device === device)?.gateway,
    source: sourceLink.address,
    sourceDevice: sourceLink.device,
    // The subnet of a cloud or of a VPN can hide a router.
    others: others.map((other) => ({
      address: other,
      isOnLink: !isRouted && link === sourceLink && isHostInSubnet(sourceLink, other),
    })),
  };
}

/** The first and the last address of a subnet belong to no host. */
function isHostInSubnet(link: HostLinks['addresses'][number], text: string): boolean {
  const [own, address] = [parseAddress(link.address), parseAddress(text)];
  const subnet = own && prefixOf(own, link.prefixLength);
  if (subnet === undefined || address === undefined || !prefixContains(subnet, address)) return false;
  return address.value !== subnet.base && address.value !== subnet.base + prefixSize(subnet) - 1n;
}
