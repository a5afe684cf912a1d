import { macOf } from '../../model/index.ts';
import type { Item, Veth } from './items.ts';
import { type KnownNetwork, type KnownNetworks, type LocalTask, NO_VXLAN, type RemoteEndpoint } from './desired-state.ts';
import { meshItems } from './mesh.ts';
import { aloneOn, bare, familyOf, isIn, isIpv4, portOf } from './names.ts';
import { tunnelsOf } from './wireguard.ts';
import { NAME_SERVER, wayOut } from './uplink.ts';

/** It routes between its tasks and what is outside; a bridge whose packets pass the rules of IP as well has two fifths less throughput. */
const settings: readonly Item[] = [
  { kind: 'setting', name: 'ipv4/ip_forward', value: '1' },
  { kind: 'setting', name: 'bridge/bridge-nf-call-iptables', value: '0' },
  { kind: 'setting', name: 'bridge/bridge-nf-call-ip6tables', value: '0' },
  { kind: 'setting', name: 'ipv4/conf/all/send_redirects', value: '0' },
  { kind: 'setting', name: 'ipv4/conf/default/send_redirects', value: '0' },
];

/** To the tasks of a service: see `fallbackRules`. */
const forwardsIpv6: Item = { kind: 'setting', name: 'ipv6/conf/all/forwarding', value: '1' };

/**
 * The namespace that stands for a network on this node:
 *
 *   task ── eth0 ══ t… ─┐
 *   task ── eth1 ══ t… ─┴─ br0 ─┬─ vx0 ── other nodes
 *                               └─ gw ══ ruche.… ── the machine, and what it reaches
 *
 * Nothing in it is learnt or asked for: where each address of the network is stands in tables that the cluster fills.
 */
export function sandboxItems(network: KnownNetwork, { dataPath, owner }: KnownNetworks): readonly Item[] {
  const { mtu, own, vxlanId } = network;
  const bridge: Item = { kind: 'link', type: 'bridge', name: 'br0', mtu, mac: macOf(own) };
  const way = network.peers === undefined ? { local: dataPath.address } : { local: '::', through: tunnelsOf(owner) };
  const { port } = dataPath;
  const vxlan: Item = { kind: 'link', type: 'vxlan', name: 'vx0', mtu, master: 'br0', vxlanId, port, ...way };
  return [
    ...settings,
    ...(own.every(isIpv4) ? [] : [forwardsIpv6]),
    ...(vxlanId === NO_VXLAN ? [] : [vxlan]),
    ...network.tasks.map((task) => portItem(task, mtu)),
    // After its ports: one that is put into service without any sends nothing until the kernel looks at it again, up to a second later.
    bridge,
    ...own.map((address): Item => ({ kind: 'address', device: 'br0', address })),
    // Clients choose a task by themselves. Here an address is reached that has none, by who could not choose, or only asks whether it is there.
    ...network.services.flatMap(({ vips }) => vips.map((vip) => aloneOn('br0', vip))),
    ...wayOut(network),
    ...(network.published === undefined ? [] : meshItems(network)),
    ...network.remote.flatMap(endpointItems),
  ];
}

export function portItem(task: LocalTask, mtu: number): Veth {
  const peer = { namespace: task.namespace, name: interfaceOf(task) };
  return { kind: 'link', type: 'veth', name: portOf(task.id), mtu, master: 'br0', peer };
}

function interfaceOf(task: LocalTask): string {
  return `eth${task.interface}`;
}

function endpointItems({ addresses, node }: RemoteEndpoint): readonly Item[] {
  const mac = macOf(addresses);
  return [
    { kind: 'forwarding', device: 'vx0', mac, node },
    ...addresses.map((address): Item => ({ kind: 'neighbour', device: 'vx0', address: bare(address), mac })),
  ];
}

/** What a task has of a network in its own namespace. */
export function taskItems(network: KnownNetwork, task: LocalTask): readonly Item[] {
  const device = interfaceOf(task);
  const addresses = task.addresses.map((address): Item => ({ kind: 'address', device, address }));
  const others = network.subnets.filter((subnet) => !task.addresses.some((address) => isIn(subnet, address)));
  return [
    { kind: 'link', type: 'veth', name: device, mtu: network.mtu, mac: macOf(task.addresses) },
    ...addresses,
    // All subnets of a network are one segment.
    ...others.map((to): Item => ({ kind: 'route', family: familyOf(to), to, device })),
    // Sandboxes lead IPv4 out, so that nobody waits for an answer over IPv6.
    ...network.own.filter(isIpv4).flatMap((own) => leading(task, bare(own), device)),
  ];
}

/** Who has no way out asks for names through its first network. */
function leading({ isWayOut, isWayToNames }: LocalTask, via: string, device: string): readonly Item[] {
  if (!isWayOut && !isWayToNames) return [];
  return [{ kind: 'route', family: 4, to: isWayOut ? 'default' : NAME_SERVER, via, device }];
}
