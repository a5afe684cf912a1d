import { deriveMac } from '../../model/index.ts';
import type { BridgePort } from './commands.ts';
import {
  type DesiredNetwork,
  type DesiredNetworks,
  type DesiredService,
  type LocalTask,
  NO_VXLAN,
  type RemoteEndpoint,
} from './desired-state.ts';
import type { Item, Route } from './items.ts';
import { memoize } from './memoize.ts';
import { meshItems } from './mesh.ts';
import { bridgePortName, familyOf, isIpv4, singleAddressItem, stripPrefixLength, subnetContains } from './names.ts';
import { forwardingItem, NAME_SERVER, sandboxUplinkItems, UPLINK_SUBNET } from './uplink.ts';
import { tunnelNamespace } from './wireguard.ts';

/**
 * A sandbox routes between its tasks and the outside. Bridge netfilter is off, because it would see every frame. A new
 * namespace inherits the host's `all` and `default` settings, so even the kernel's defaults must be stated.
 */
const sandboxSysctls: readonly Item[] = [
  { kind: 'setting', name: 'ipv4/ip_forward', value: '1' },
  { kind: 'setting', name: 'bridge/bridge-nf-call-iptables', value: '0' },
  { kind: 'setting', name: 'bridge/bridge-nf-call-ip6tables', value: '0' },
  { kind: 'setting', name: 'ipv4/conf/all/send_redirects', value: '0' },
  { kind: 'setting', name: 'ipv4/conf/default/send_redirects', value: '0' },
  { kind: 'setting', name: 'ipv4/conf/br0/send_redirects', value: '0' },
  forwardingItem('br0'),
  forwardingItem('gw'),
  // The bridge responds to ARP requests for its gateway addresses and VIPs, from any subnet of the network.
  { kind: 'setting', name: 'ipv4/conf/all/arp_ignore', value: '0' },
  { kind: 'setting', name: 'ipv4/conf/br0/arp_ignore', value: '0' },
];

/** The load balancer routes IPv6 too. It cannot find its neighbors until the bridge's link-local address is usable. */
const ipv6Sysctls: readonly Item[] = [
  { kind: 'setting', name: 'ipv6/conf/all/forwarding', value: '1' },
  { kind: 'setting', name: 'ipv6/conf/br0/accept_dad', value: '0' },
  { kind: 'setting', name: 'ipv6/conf/br0/disable_ipv6', value: '0' },
];

/**
 * Returns the items of a sandbox, the namespace that represents a network on this node:
 *
 *   task ── eth0 ══ t… ─┐
 *   task ── eth1 ══ t… ─┴─ br0 ─┬─ vx0 ── other nodes
 *                               └─ gw ══ ruche.… ── the host and external networks
 *
 * Remote addresses are never learned or flooded. Their locations are static entries derived from the managers' records.
 */
export function sandboxItems(
  network: DesiredNetwork,
  { dataPath, owner }: Pick<DesiredNetworks, 'dataPath' | 'owner'>,
): readonly Item[] {
  const { mtu, nodeAddresses, vxlanId } = network;
  const bridge: Item = { kind: 'link', type: 'bridge', name: 'br0', mtu, mac: deriveMac(nodeAddresses) };
  const underlay =
    network.peers === undefined
      ? { local: dataPath.address }
      : { local: '::', socketNamespace: tunnelNamespace(owner) };
  const { port } = dataPath;
  const vxlan: Item = { kind: 'link', type: 'vxlan', name: 'vx0', mtu, master: 'br0', vxlanId, port, ...underlay };
  return [
    ...sandboxSysctls,
    ...(nodeAddresses.every(isIpv4) ? [] : ipv6Sysctls),
    ...(vxlanId === NO_VXLAN ? [] : [vxlan]),
    ...network.tasks.map((task) => portItem(task, mtu)),
    // The bridge comes after its ports. A bridge that is brought up without ports forwards nothing until the kernel
    // updates its state, up to a second later.
    bridge,
    ...nodeAddresses.map((address): Item => ({ kind: 'address', device: 'br0', address })),
    ...otherSubnetRoutes(network.subnets, nodeAddresses, 'br0'),
    ...network.services.flatMap((service) => vipItems(service)),
    ...sandboxUplinkItems(network),
    ...(network.published === undefined ? [] : meshItems(network)),
    ...network.remote.flatMap((endpoint) => endpointItems(endpoint)),
  ];
}

/** The sandbox owns the VIPs, so it responds to ARP requests and pings, and rejects clients if there is no backend. */
const vipItems = memoize(({ vips }: DesiredService) => vips.map((vip) => singleAddressItem('br0', vip)));

/** Returns the sandbox's end of a task's link. */
export const portItem = memoize((task: LocalTask, mtu: number): BridgePort => {
  const peer = { namespace: task.namespace, name: interfaceName(task) };
  return { kind: 'link', type: 'veth', name: bridgePortName(task.id), mtu, master: 'br0', peer };
});

export function interfaceName(task: LocalTask): string {
  return `eth${task.interface}`;
}

const endpointItems = memoize(({ addresses, node }: RemoteEndpoint): readonly Item[] => {
  const mac = deriveMac(addresses);
  return [
    { kind: 'forwarding', device: 'vx0', mac, node },
    ...addresses.map(
      (address): Item => ({ kind: 'neighbor', device: 'vx0', address: stripPrefixLength(address), mac }),
    ),
  ];
});

/** All subnets of a network share one layer 2 segment. Returns the routes to those in which a device has no address. */
function otherSubnetRoutes(subnets: readonly string[], addresses: readonly string[], device: string): readonly Item[] {
  return subnets
    .filter((subnet) => !addresses.some((address) => subnetContains(subnet, address)))
    .map((to) => ({ kind: 'route', family: familyOf(to), to, device }));
}

/** The properties of a network that determine a task's link. */
export type TaskNetwork = Pick<DesiredNetwork, 'mtu' | 'subnets' | 'nodeAddresses'>;

/** Returns the items for one network in a task's own namespace. */
export function taskItems(network: TaskNetwork, task: LocalTask): readonly Item[] {
  const device = interfaceName(task);
  const addresses = task.addresses.map((address): Item => ({ kind: 'address', device, address }));
  return [
    { kind: 'link', type: 'veth', name: device, mtu: network.mtu, mac: task.mac ?? deriveMac(task.addresses) },
    ...addresses,
    ...otherSubnetRoutes(network.subnets, task.addresses, device),
    ...network.nodeAddresses.flatMap((gateway) => gatewayRoutes(task, stripPrefixLength(gateway), device)),
  ];
}

/** Returns a task's default route through a gateway, and its routes to the node, which do not depend on that route. */
function gatewayRoutes(task: LocalTask, via: string, device: string): readonly Item[] {
  const route = (to: string): Route => ({ kind: 'route', family: familyOf(via), to, via, device });
  const defaultRoute: Route = { ...route('default'), ...(task.hasLanRouter && { isFallback: true }) };
  if (!isIpv4(via)) return task.hasIpv6DefaultRoute ? [defaultRoute] : [];
  if (!task.hasDefaultRoute) return task.hasDnsRoute ? [route(NAME_SERVER)] : [];
  // A LAN's router cannot reach `host-gateway`.
  return [defaultRoute, route(NAME_SERVER), ...(task.hasLanRouter ? [route(UPLINK_SUBNET)] : [])];
}
