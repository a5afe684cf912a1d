import { deriveMac, formatPrefix, parsePrefix } from '../../model/index.ts';
import { type DesiredNetwork, hasExternalIpv6 } from './desired-state.ts';
import type { Item } from './items.ts';
import { HOST_NAMESPACE, isIpv4, rangesOverlap, singleAddressItem, uplinkName } from './names.ts';

/** The MTU of links that stay within the host. */
export const UPLINK_MTU = 1500;

/** The addresses of both ends of the link between the host and a sandbox. */
export interface UplinkAddresses {
  readonly host: string;
  readonly sandbox: string;
}

/**
 * All networks except ingress use the same addresses. That works because each link is point-to-point with static
 * neighbor entries, and return traffic is routed by subnet. The host sends to the ingress sandbox by address, so that
 * link needs unique addresses.
 */
export const defaultUplinkAddresses: UplinkAddresses = { host: '169.254.255.1', sandbox: '169.254.255.2' };
const ingressUplinkAddresses: UplinkAddresses = { host: '169.254.255.5', sandbox: '169.254.255.6' };

/** The range that contains the addresses above. */
export const UPLINK_SUBNET = '169.254.255.0/29';

/** The IPv6 next hops. Only static neighbor entries refer to them, so no link has these addresses. */
const ipv6NextHops: UplinkAddresses = { host: 'fe80::1', sandbox: 'fe80::2' };

/**
 * The source of the host's ICMPv6 errors if it has no other routable address. Without it, a task on a host without IPv6
 * connectivity would wait for a timeout. It is a unique local address (RFC 4193).
 */
const HOST_IPV6_ADDRESS = 'fd72:7563:6865::1';

/** The addresses from which local containers reach the HTTP proxy, in the family that the node's own address does not have. */
export const SUBSTITUTE_CLIENTS = { ip: ingressUplinkAddresses.host, ip6: HOST_IPV6_ADDRESS };

export function uplinkAddresses({ published }: Pick<DesiredNetwork, 'published'>): UplinkAddresses {
  return published === undefined ? defaultUplinkAddresses : ingressUplinkAddresses;
}

/** Returns an address of the host that exists for as long as a task does, and that the task can connect to. */
export function hostAddressFor(isOnIngress: boolean): string {
  return (isOnIngress ? ingressUplinkAddresses : defaultUplinkAddresses).host;
}

/** The address of the embedded DNS server. The host has this address while any network exists. */
export const NAME_SERVER = '169.254.255.53';

/** Returns the sandbox's end of the uplink. For an internal network, it carries only DNS queries. */
export function sandboxUplinkItems(network: DesiredNetwork): readonly Item[] {
  const { host, sandbox } = uplinkAddresses(network);
  const peer = { namespace: HOST_NAMESPACE, name: uplinkName(network.id) };
  return [
    { kind: 'link', type: 'veth', name: 'gw', mtu: UPLINK_MTU, mac: deriveMac([sandbox]), peer },
    ...pointToPointItems('gw', sandbox, host),
    { kind: 'route', family: 4, to: network.isInternal ? NAME_SERVER : 'default', via: host, device: 'gw' },
    ...(hasExternalIpv6(network) ? ipv6RouteItems('gw', ['default'], ipv6NextHops.host, deriveMac([host])) : []),
  ];
}

/** Returns the items that route IPv6 ranges over a point-to-point link, whose other end has the address `mac`. */
function ipv6RouteItems(device: string, ranges: readonly string[], via: string, mac: string): readonly Item[] {
  return [
    { kind: 'setting', name: `ipv6/conf/${device}/disable_ipv6`, value: '0' },
    { kind: 'neighbor', device, address: via, mac },
    ...ranges.map((to): Item => ({ kind: 'route', family: 6, to, via, device })),
  ];
}

/**
 * Returns a network's items in the host namespace. A subnet that overlaps `hostRoutes` gets no route, because that
 * would cut off clients in that range. Tasks on such a network have no external connectivity.
 */
export function hostUplinkItems(network: DesiredNetwork, hostRoutes: readonly string[] = []): readonly Item[] {
  const device = uplinkName(network.id);
  const { host, sandbox } = uplinkAddresses(network);
  const free = network.subnets.filter((subnet) => !hostRoutes.some((range) => rangesOverlap(range, subnet)));
  // A route matches the plan only in the form in which the kernel prints it.
  const ipv6Subnets = free.flatMap((subnet) => parsePrefix(subnet) ?? []).filter(({ family }) => family === 6);
  const ipv6Items = [
    ...ipv6RouteItems(device, ipv6Subnets.map(formatPrefix), ipv6NextHops.sandbox, deriveMac([sandbox])),
    singleAddressItem(device, HOST_IPV6_ADDRESS),
  ];
  const behind = [...free.filter(isIpv4), ...(network.published === undefined ? [] : [sandbox])];
  return [
    { kind: 'link', type: 'veth', name: device, mtu: UPLINK_MTU, mac: deriveMac([host]) },
    ...pointToPointItems(device, host, sandbox),
    singleAddressItem(device, NAME_SERVER),
    ...behind.map((to): Item => ({ kind: 'route', family: 4, to, ...(to !== sandbox && { via: sandbox }), device })),
    routeLocalnetItem(device),
    forwardingItem(device),
    ...(hasExternalIpv6(network) ? ipv6Items : []),
  ];
}

/** Returns the address and the static neighbor entry for one end of a point-to-point link. */
export function pointToPointItems(device: string, local: string, remote: string): readonly Item[] {
  return [singleAddressItem(device, local), { kind: 'neighbor', device, address: remote, mac: deriveMac([remote]) }];
}

/** Enables the forwarding of IPv4 packets that arrive on a link. `ip_forward` does that only at the moment it changes. */
export function forwardingItem(device: string): Item {
  return { kind: 'setting', name: `ipv4/conf/${device}/forwarding`, value: '1' };
}

/** Enables `route_localnet`, so that connections to a published port on 127.0.0.1 can be forwarded over this link. */
export function routeLocalnetItem(device: string): Item {
  return { kind: 'setting', name: `ipv4/conf/${device}/route_localnet`, value: '1' };
}
