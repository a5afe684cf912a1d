import { macOf, parseAddress } from '../../model/index.ts';
import { targetText } from './load-balancer.ts';
import type { Item } from './items.ts';
import type { KnownNetwork, PublishedPort } from './desired-state.ts';
import { bare, isIpv4 } from './names.ts';
import { busy, type NftSet, type RuleSet } from './rules.ts';
import { endsOf } from './uplink.ts';

/** In the mark of a connection that came in through another node: the bits below say which. */
const OTHER_NODE = 0x0100_0000;
/** In the mark of a connection whose client its task is not to see. */
const HIDDEN = 0x0200_0000;

/** The last two bytes of the sender's MAC, for the direction in which a connection began. */
const ZONE_OF_SENDER = 'ct original zone set @ll,80,16';

/**
 * How the sandbox of published ports passes connections on. The node at which a client arrives chooses the task and sends the packets to the
 * task's node, whose own sandbox remembers through whom they came. Answers take the same way back, so that the client's address need not be
 * hidden. Each step is a look into a table, however many nodes there are. Every packet passes these rules: what is most frequent comes first.
 */
export function meshItems(network: KnownNetwork): readonly Item[] {
  const looseSource = ['all', 'default', 'br0', 'gw'];
  return [
    // A client may be anywhere, and its packets come over the bridge as well.
    ...looseSource.map((name): Item => ({ kind: 'setting', name: `ipv4/conf/${name}/rp_filter`, value: '0' })),
    ...network.remote.flatMap(({ addresses, gateway = addresses }) =>
      addresses
        .filter(isIpv4)
        .map((address): Item => ({ kind: 'neighbour', device: 'br0', address: bare(address), mac: macOf(gateway) })),
    ),
  ];
}

/** The rules of that sandbox: on packets, and on what is about to leave it for the machine. */
export function meshRules(network: KnownNetwork): readonly RuleSet[] {
  const { published = [], own } = network;
  const nodes = network.remote.filter(({ gateway }) => gateway === undefined).map(({ addresses }) => addresses);
  const map = (type: string, elements: readonly string[]): NftSet => ({ kind: 'map', type, elements });
  const address = bare(own.find(isIpv4) ?? '');
  const packets: RuleSet = {
    family: 'inet',
    sets: new Map([
      [
        'nodes',
        map(
          'ether_addr : mark',
          nodes.map((node) => `${macOf(node)} : ${hex(markOf(node))}`),
        ),
      ],
      [
        'published',
        map(
          'inet_proto . inet_service : verdict',
          published.map((port) => `${port.protocol} . ${port.published} : goto ${chainOf(port)}`),
        ),
      ],
    ]),
    chains: new Map([
      [
        'apart_by_node',
        [
          'type filter hook prerouting priority raw;',
          // A client may reach a task from one port through two nodes: by the end of their MACs these are two connections, and one gets another port.
          // Not of answers: the kernel would look for each in that zone first, in vain.
          ...network.subnets.filter(isIpv4).map((subnet) => `ip daddr ${subnet} iifname "br0" ${ZONE_OF_SENDER}`),
        ],
      ],
      [
        'through_whom',
        [
          'type filter hook forward priority filter;',
          'ct direction reply meta mark set ct mark accept',
          'ct state established accept',
          'iifname "gw" accept',
          'ct mark set ether saddr map @nodes',
          // What another node passes on is marked; all else that comes over the bridge is from a task of this node.
          `oifname "br0" ct mark & ${hex(OTHER_NODE)} == 0 drop`,
        ],
      ],
      [
        'to_tasks',
        [
          'type nat hook prerouting priority dstnat;',
          // What is for a task by its own address goes there.
          `ip daddr ${endsOf(network).sandbox} meta l4proto . th dport vmap @published`,
        ],
      ],
      [
        'as_this_node',
        [
          'type nat hook postrouting priority srcnat;',
          `oifname "br0" ip saddr ${endsOf(network).machine} snat ip to ${address}`,
          `oifname "br0" ct mark & ${hex(HIDDEN)} != 0 snat ip to ${address}`,
        ],
      ],
      ...published.map((port) => [chainOf(port), portRules(port)] as const),
    ]),
  };
  return [packets, waysBack(nodes)];
}

/** Answers that are about to leave for the machine go to the node through which their connection came. */
function waysBack(nodes: readonly (readonly string[])[]): RuleSet {
  const ways = nodes.flatMap((node) =>
    node.filter(isIpv4).map((address) => ({ mark: hex(markOf(node)), address: bare(address) })),
  );
  const elements = ways.map(({ mark }) => `${mark} : goto to_${mark}`);
  return {
    family: 'netdev',
    sets: new Map([['nodes', busy({ kind: 'map', type: 'mark : verdict', elements })]]),
    chains: new Map<string, readonly string[]>([
      [
        'way_back',
        [
          'type filter hook egress device "gw" priority 0;',
          `meta mark & ${hex(OTHER_NODE)} == 0 accept`,
          'meta mark vmap @nodes',
          // The node is gone.
          'drop',
        ],
      ],
      // With a mark the way to the node would be looked for anew for each packet, and by what the machine's own rules make of that mark.
      ...ways.map(
        ({ mark, address }) => [`to_${mark}`, [`meta mark set 0 fwd ip to ${address} device "br0"`]] as const,
      ),
    ]),
  };
}

/**
 * Adds to the rules of a task in that network: a connection that begins ends the TIME_WAIT of an earlier one between the same ports. A client
 * that comes through several nodes, as a balancer in front of the cluster does, counts its sequence numbers and timestamps for each by itself,
 * so that the task would take every other such beginning for a stray of the old connection, and the client try again, up to seconds later. That
 * is all that `tproxy` does for a server that is not transparent, and one that is gets what was sent to it anyway.
 * `isTracking`: whether the task notes its connections for the sake of services; then only first packets are looked at.
 */
export function withFreshStarts(rules: RuleSet, { subnets }: KnownNetwork, isTracking: boolean): RuleSet {
  // Behind what a task's own rules do there. Chains that translate are asked only while a rule needs connections.
  const [hook, first] = isTracking
    ? ['nat hook prerouting priority 0', 'ct state new ']
    : ['filter hook prerouting priority 0', ''];
  const ends = subnets
    .filter(isIpv4)
    .map((subnet) => `${first}tcp flags syn / syn,ack ip daddr ${subnet} tproxy ip to ip daddr`);
  return { ...rules, chains: new Map([...rules.chains, ['fresh_starts', [`type ${hook};`, ...ends]]]) };
}

function chainOf({ protocol, published }: PublishedPort): string {
  return `port_${protocol}_${published}`;
}

function portRules(port: PublishedPort): readonly string[] {
  const target = targetText(port, 4);
  if (target === undefined) return [];
  const hidden = port.keepsClient ? [] : [`ct mark set ct mark | ${hex(HIDDEN)}`];
  return [...hidden, `meta l4proto ${port.protocol} dnat ip to ${target}:${port.target}`];
}

/** The last 24 bits of its address tell a node from all others of the network. */
function markOf(addresses: readonly string[]): number {
  const value = parseAddress(bare(addresses.find(isIpv4) ?? ''))?.value ?? 0n;
  return OTHER_NODE | Number(value & 0xff_ffffn);
}

function hex(value: number): string {
  return `0x${value.toString(16)}`;
}
