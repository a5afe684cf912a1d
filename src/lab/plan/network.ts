import type { Batch } from './batch.ts';
import type { Host, Lab } from './lab.ts';
import { bridgePort, hostNamespace, labGateway, labHostAddress, labNamespace, labSubnet, labTable } from './names.ts';
import { publishedChains } from './published-ports.ts';
import { SIMULATED_SUBNET } from './simulated.ts';

/** With br_netfilter loaded, bridged packets needlessly traverse the IP rules, which costs 40% of the throughput. */
const DISABLE_BRIDGE_NETFILTER = 'f=/proc/sys/net/bridge/bridge-nf-call-iptables; [ ! -e $f ] || echo 0 > $f\n';

/**
 * Returns the stages that create a lab's network. Stages run in order, and the batches within a stage may run concurrently.
 *
 *   machine ── ruche-lab1 (gateway) ══ uplink ─┬─ bridge ─┬─ host1 ══ eth0 (node1)
 *                                              │          └─ host2 ══ eth0 (node2)
 *                                              └ all in the namespace ruche-lab1
 */
export function networkPlan(lab: Lab): readonly (readonly Batch[])[] {
  const key = labNamespace(lab);
  const hostNamespaces = lab.hosts.map((host) => hostNamespace(lab, host));
  const machine = [
    `link add ${key} type veth peer name uplink netns ${key}`,
    ...lab.hosts.map((host) => vethCommand(lab, host)),
    `address add ${labGateway(lab)}/24 dev ${key}`,
    `link set ${key} up`,
  ];
  return [
    [ip([key, ...hostNamespaces].map((name) => `netns add ${name}`)), { program: 'nft', text: natTable(lab) }],
    [ip(machine)],
    [
      ip(bridgeCommands(lab), key),
      { program: 'nft', namespace: key, text: partitionTable(lab) },
      { program: 'sh', namespace: key, text: DISABLE_BRIDGE_NETFILTER },
      { program: 'sh', text: `echo 1 > /proc/sys/net/ipv4/conf/${key}/route_localnet\n` },
      ...lab.hosts.map((host) => ip(hostLinkCommands(lab, host), hostNamespace(lab, host))),
    ],
  ];
}

/**
 * Returns the batches that give a powered-off host the network of a freshly booted machine, with its link down. They
 * must run in order, and they are safe to rerun after an interruption.
 */
export function hostResetPlan(lab: Lab, host: Host): readonly Batch[] {
  const [key, namespace, port] = [labNamespace(lab), hostNamespace(lab, host), bridgePort(lab, host)];
  const removal = [
    'set -e',
    `if ip -n ${key} -oneline link | grep -q ' ${port}@'; then ip -n ${key} link delete ${port}; fi`,
    `if [ -e /run/netns/${namespace} ]; then ip netns delete ${namespace}; fi`,
  ];
  return [
    { program: 'sh', text: `${removal.join('\n')}\n` },
    ip([`netns add ${namespace}`, vethCommand(lab, host)]),
    ip([`link set dev ${port} master bridge0`], key),
    ip(hostLinkCommands(lab, host), namespace),
  ];
}

/** Creates a host's veth pair. The MAC address is derived from the IP address, so ARP entries survive restarts. */
function vethCommand(lab: Lab, host: Host): string {
  const bytes = labHostAddress(lab, host).split('.');
  const mac = ['02', '00', ...bytes.map((byte) => Number(byte).toString(16).padStart(2, '0'))].join(':');
  const peer = `eth0 address ${mac} netns ${hostNamespace(lab, host)}`;
  return `link add ${bridgePort(lab, host)} netns ${labNamespace(lab)} type veth peer name ${peer}`;
}

function ip(lines: readonly string[], namespace?: string): Batch {
  return { program: 'ip', ...(namespace !== undefined && { namespace }), text: `${lines.join('\n')}\n` };
}

function bridgeCommands(lab: Lab): string[] {
  const ports = ['uplink', ...lab.hosts.map((host) => bridgePort(lab, host))];
  return [
    'link add bridge0 type bridge',
    ...ports.map((port) => `link set dev ${port} master bridge0 up`),
    'link set dev bridge0 up',
  ];
}

function hostLinkCommands(lab: Lab, host: Host): string[] {
  return [
    'link set dev lo up',
    `address add ${labHostAddress(lab, host)}/24 dev eth0`,
    'link set dev eth0 up',
    `route add default via ${labGateway(lab)}`,
  ];
}

/** Masquerades the hosts' outbound traffic, and forwards published ports from the machine's 127.0.0.1. */
function natTable(lab: Lab): string {
  return `table ip ${labTable(lab)} {
${publishedChains(lab)}  chain source_nat {
    type nat hook postrouting priority srcnat;
    ip saddr ${labSubnet(lab)} oifname != "${labNamespace(lab)}" masquerade
    ip saddr 127.0.0.0/8 oifname "${labNamespace(lab)}" masquerade
  }
}
`;
}

/**
 * Silently drops packets between the source and destination pairs in the set, as a broken link would. It also drops
 * packets to simulated workers, which would otherwise leave the machine.
 */
function partitionTable(lab: Lab): string {
  return `table bridge ${labTable(lab)} {
  set blocked_pairs { type ipv4_addr . ipv4_addr; }
  chain between_hosts {
    type filter hook forward priority 0;
    ip saddr . ip daddr @blocked_pairs drop
    ip daddr ${SIMULATED_SUBNET} drop
  }
}
`;
}

/** Atomically replaces the set of blocked (sender, receiver) pairs. */
export function partitionBatch(lab: Lab, pairs: readonly (readonly [Host, Host])[]): Batch {
  const set = `set bridge ${labTable(lab)} blocked_pairs`;
  const elements = pairs.map(([from, to]) => `${labHostAddress(lab, from)} . ${labHostAddress(lab, to)}`);
  const add = elements.length === 0 ? [] : [`add element ${set.slice('set '.length)} { ${elements.join(', ')} }`];
  return { program: 'nft', namespace: labNamespace(lab), text: `${[`flush ${set}`, ...add].join('\n')}\n` };
}

/** Sets a host's link down or up, like unplugging or reconnecting its cable. */
export function linkStateBatch(lab: Lab, host: Host, state: 'up' | 'down'): Batch {
  return ip([`link set dev ${bridgePort(lab, host)} ${state}`], labNamespace(lab));
}

/**
 * Returns batches that wait up to 10 s for both ends of a host's link to be up. The kernel updates the link state
 * asynchronously, and it lags when many namespaces are being created or removed.
 */
export function waitForLinkBatches(lab: Lab, host: Host): readonly Batch[] {
  const wait = (namespace: string, link: string): Batch => {
    const isUp = `ip -o link show dev ${link} | grep -q 'state UP'`;
    const text = `i=0; until ${isUp} || [ $i -ge 1000 ]; do i=$((i+1)); sleep 0.01; done\n`;
    return { program: 'sh', namespace, text };
  };
  return [wait(labNamespace(lab), bridgePort(lab, host)), wait(hostNamespace(lab, host), 'eth0')];
}

/**
 * Removes whatever exists of a lab's network, even if it was only partially created. `found.namespaces` lists the
 * existing namespaces of the lab and its tasks.
 */
export function removalPlan(
  lab: Lab,
  found: { readonly namespaces: readonly string[]; readonly hasLink: boolean },
): readonly Batch[] {
  const links = found.hasLink ? [`link delete ${labNamespace(lab)}`] : [];
  const lines = [...links, ...found.namespaces.map((name) => `netns delete ${name}`)];
  // Deleting a missing table fails, but adding an existing table is a no-op, so add it first.
  const table = `table ip ${labTable(lab)}`;
  return [{ program: 'nft', text: `add ${table}\ndelete ${table}\n` }, ...(lines.length === 0 ? [] : [ip(lines)])];
}

export function namespaceRemoval(namespaces: readonly string[]): Batch {
  return ip(namespaces.map((name) => `netns delete ${name}`));
}
