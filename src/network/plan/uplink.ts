import { deriveMac } from '../../model/index.ts';
import type { DesiredNetwork } from './desired-state.ts';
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
  ];
}

/**
 * Returns a network's items in the host namespace. A subnet that overlaps `hostRoutes` gets no route, because that
 * would cut off clients in that range. Tasks on such a network have no external connectivity.
 */
export function hostUplinkItems(network: DesiredNetwork, hostRoutes: readonly string[] = []): readonly Item[] {
  const device = uplinkName(network.id);
  const { host, sandbox } = uplinkAddresses(network);
  const free = network.subnets.filter(
    (subnet) => isIpv4(subnet) && !hostRoutes.some((range) => rangesOverlap(range, subnet)),
  );
  const behind = [...free, ...(network.published === undefined ? [] : [sandbox])];
  return [
    { kind: 'link', type: 'veth', name: device, mtu: UPLINK_MTU, mac: deriveMac([host]) },
    ...pointToPointItems(device, host, sandbox),
    singleAddressItem(device, NAME_SERVER),
    ...behind.map((to): Item => ({ kind: 'route', family: 4, to, ...(to !== sandbox && { via: sandbox }), device })),
    routeLocalnetItem(device),
  ];
}

/** Returns the address and the static neighbor entry for one end of a point-to-point link. */
export function pointToPointItems(device: string, local: string, remote: string): readonly Item[] {
  return [singleAddressItem(device, local), { kind: 'neighbor', device, address: remote, mac: deriveMac([remote]) }];
}

/** Enables `route_localnet`, so that connections to a published port on 127.0.0.1 can be forwarded over this link. */
export function routeLocalnetItem(device: string): Item {
  return { kind: 'setting', name: `ipv4/conf/${device}/route_localnet`, value: '1' };
}
