import type { Host, Lab } from './lab.ts';
import { addressOf, gatewayOf, keyOf, namespaceOf, portOf, rangeOf, tableOf } from './names.ts';
import { publishedChains } from './published-ports.ts';

/** What one program reads, in one network namespace; none: the machine's. */
export interface Batch {
  readonly program: 'ip' | 'nft' | 'sh';
  readonly namespace?: string;
  readonly text: string;
}

/** Where the module is loaded every packet on a bridge passes the rules of IP as well: 40 % of the throughput, for nothing here. */
const BRIDGE_ONLY = 'f=/proc/sys/net/bridge/bridge-nf-call-iptables; [ ! -e $f ] || echo 0 > $f\n';

/**
 * What makes a lab's network. The batches of a stage may run at the same time, stages one after the other.
 *
 *   machine ── ruche-lab1 (gateway) ══ uplink ─┬─ bridge ─┬─ host1 ══ eth0 (node1)
 *                                              │          └─ host2 ══ eth0 (node2)
 *                                              └ all in the namespace ruche-lab1
 */
export function networkPlan(lab: Lab): readonly (readonly Batch[])[] {
  const key = keyOf(lab);
  const inside = lab.hosts.map((host) => namespaceOf(lab, host));
  const machine = [
    `link add ${key} type veth peer name uplink netns ${key}`,
    ...lab.hosts.map((host) => cable(lab, host)),
    `address add ${gatewayOf(lab)}/24 dev ${key}`,
    `link set ${key} up`,
  ];
  return [
    [ip([key, ...inside].map((name) => `netns add ${name}`)), { program: 'nft', text: machineTable(lab) }],
    [ip(machine)],
    [
      ip(meetingPoint(lab), key),
      { program: 'nft', namespace: key, text: partitionTable(lab) },
      { program: 'sh', namespace: key, text: BRIDGE_ONLY },
      { program: 'sh', text: `echo 1 > /proc/sys/net/ipv4/conf/${key}/route_localnet\n` },
      ...lab.hosts.map((host) => ip(hostLink(lab, host), namespaceOf(lab, host))),
    ],
  ];
}

/**
 * What gives a host, of which nothing runs any more, the network of a machine that has just started, with its cable pulled; one after the other.
 * Also where that was begun before.
 */
export function renewalPlan(lab: Lab, host: Host): readonly Batch[] {
  const [key, namespace, port] = [keyOf(lab), namespaceOf(lab, host), portOf(lab, host)];
  const removal = [
    'set -e',
    `if ip -n ${key} -oneline link | grep -q ' ${port}@'; then ip -n ${key} link delete ${port}; fi`,
    `if [ -e /run/netns/${namespace} ]; then ip netns delete ${namespace}; fi`,
  ];
  return [
    { program: 'sh', text: `${removal.join('\n')}\n` },
    ip([`netns add ${namespace}`, cable(lab, host)]),
    ip([`link set dev ${port} master bridge0`], key),
    ip(hostLink(lab, host), namespace),
  ];
}

/** A host keeps its MAC, as a machine does: its neighbours remember it. */
function cable(lab: Lab, host: Host): string {
  const bytes = addressOf(lab, host).split('.');
  const mac = ['02', '00', ...bytes.map((byte) => Number(byte).toString(16).padStart(2, '0'))].join(':');
  const inside = `eth0 address ${mac} netns ${namespaceOf(lab, host)}`;
  return `link add ${portOf(lab, host)} netns ${keyOf(lab)} type veth peer name ${inside}`;
}

function ip(lines: readonly string[], namespace?: string): Batch {
  return { program: 'ip', ...(namespace !== undefined && { namespace }), text: `${lines.join('\n')}\n` };
}

function meetingPoint(lab: Lab): string[] {
  const ports = ['uplink', ...lab.hosts.map((host) => portOf(lab, host))];
  return [
    'link add bridge0 type bridge',
    ...ports.map((port) => `link set dev ${port} master bridge0 up`),
    'link set dev bridge0 up',
  ];
}

function hostLink(lab: Lab, host: Host): string[] {
  return [
    'link set dev lo up',
    `address add ${addressOf(lab, host)}/24 dev eth0`,
    'link set dev eth0 up',
    `route add default via ${gatewayOf(lab)}`,
  ];
}

/** Hosts reach what the machine reaches, under its address; the machine's own 127.0.0.1 leads to what they publish. */
function machineTable(lab: Lab): string {
  return `table ip ${tableOf(lab)} {
${publishedChains(lab)}  chain way_out {
    type nat hook postrouting priority srcnat;
    ip saddr ${rangeOf(lab)} oifname != "${keyOf(lab)}" masquerade
    ip saddr 127.0.0.0/8 oifname "${keyOf(lab)}" masquerade
  }
}
`;
}

/** Drops what goes from one host to another while the pair stands in the set: neither end is told, as with a broken line. */
function partitionTable(lab: Lab): string {
  return `table bridge ${tableOf(lab)} {
  set parted { type ipv4_addr . ipv4_addr; }
  chain between_hosts {
    type filter hook forward priority 0;
    ip saddr . ip daddr @parted drop
  }
}
`;
}

/** Parts the hosts by these pairs of sender and receiver alone, in one step. */
export function partitionBatch(lab: Lab, pairs: readonly (readonly [Host, Host])[]): Batch {
  const set = `set bridge ${tableOf(lab)} parted`;
  const elements = pairs.map(([from, to]) => `${addressOf(lab, from)} . ${addressOf(lab, to)}`);
  const add = elements.length === 0 ? [] : [`add element ${set.slice('set '.length)} { ${elements.join(', ')} }`];
  return { program: 'nft', namespace: keyOf(lab), text: `${[`flush ${set}`, ...add].join('\n')}\n` };
}

/** Pulls a host's cable, or puts it back. */
export function cableBatch(lab: Lab, host: Host, state: 'up' | 'down'): Batch {
  return ip([`link set dev ${portOf(lab, host)} ${state}`], keyOf(lab));
}

/**
 * Wait until both ends of a host's cable pass packets on, at most 10 s: the kernel looks at them again after the cable was put back, and late where
 * many networks are made or removed.
 */
export function passingBatches(lab: Lab, host: Host): readonly Batch[] {
  const wait = (namespace: string, link: string): Batch => {
    const isUp = `ip -o link show dev ${link} | grep -q 'state UP'`;
    const text = `i=0; until ${isUp} || [ $i -ge 1000 ]; do i=$((i+1)); sleep 0.01; done\n`;
    return { program: 'sh', namespace, text };
  };
  return [wait(keyOf(lab), portOf(lab, host)), wait(namespaceOf(lab, host), 'eth0')];
}

/** Removes what there is of a lab's network, also of half of one. `namespaces`: those of the lab and its tasks that were found. */
export function removalPlan(
  lab: Lab,
  found: { readonly namespaces: readonly string[]; readonly hasLink: boolean },
): readonly Batch[] {
  const links = found.hasLink ? [`link delete ${keyOf(lab)}`] : [];
  const lines = [...links, ...found.namespaces.map((name) => `netns delete ${name}`)];
  // nft deletes only what is there, and adding what is there changes nothing.
  const table = `table ip ${tableOf(lab)}`;
  return [{ program: 'nft', text: `add ${table}\ndelete ${table}\n` }, ...(lines.length === 0 ? [] : [ip(lines)])];
}

export function namespaceRemoval(namespaces: readonly string[]): Batch {
  return ip(namespaces.map((name) => `netns delete ${name}`));
}
