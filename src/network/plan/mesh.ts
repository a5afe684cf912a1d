import { deriveMac, parseAddress } from '../../model/index.ts';
import type { DesiredNetwork, PublishedPort, RemoteEndpoint } from './desired-state.ts';
import type { Item } from './items.ts';
import { backendExpressions } from './load-balancer.ts';
import { memoize } from './memoize.ts';
import { isIpv4, stripPrefixLength } from './names.ts';
import { probeSnatRules, untrackedProbeRules } from './peer-probes.ts';
import { type NftSet, preallocated, type RuleSet } from './rules.ts';
import { uplinkAddresses } from './uplink.ts';

/** The conntrack mark bit for a connection that arrived through another node. The lower bits identify that node. */
const REMOTE_NODE_MARK = 0x0100_0000;
/** The conntrack mark bit for a connection whose client address is hidden by SNAT. */
const SNAT_MARK = 0x0200_0000;

/** Sets the conntrack zone of the original direction to the last two bytes of the sender's MAC address. */
const SET_SENDER_ZONE = 'ct original zone set @ll,80,16';

/**
 * Returns the routing mesh's items for the ingress sandbox. The node that receives a connection picks a task and sends
 * the packets to that task's node, whose sandbox records which node they came from. Replies take the same path back, so
 * the client's address is preserved.
 *
 * Each step is one table lookup, regardless of the number of nodes. Every packet traverses the mesh rules, so the most
 * common cases come first.
 */
export function meshItems(network: DesiredNetwork): readonly Item[] {
  const noRpFilterDevices = ['all', 'default', 'br0', 'gw'];
  return [
    // Disable reverse path filtering, because packets from any client address can arrive on the bridge.
    ...noRpFilterDevices.map((name): Item => ({ kind: 'setting', name: `ipv4/conf/${name}/rp_filter`, value: '0' })),
    ...network.remote.flatMap((endpoint) => gatewayNeighbors(endpoint)),
  ];
}

/** Packets for a remote task are addressed to the sandbox on its node. */
const gatewayNeighbors = memoize(({ addresses, gateway = addresses }: RemoteEndpoint) =>
  addresses.filter(isIpv4).map(
    (address): Item => ({
      kind: 'neighbor',
      device: 'br0',
      address: stripPrefixLength(address),
      mac: deriveMac(gateway),
    }),
  ),
);

/** Returns the map elements and the chain that lead replies back to a node. */
const returnPath = memoize(({ addresses }: RemoteEndpoint) => {
  const mark = hex(nodeMark(addresses));
  // Clear the mark. With a mark, the route to the node would be looked up for every packet and would be subject to the
  // host's policy routing.
  const rule = `meta mark set 0 fwd ip to ${stripPrefixLength(addresses.find(isIpv4) ?? '')} device "br0"`;
  return {
    byMac: `${deriveMac(addresses)} : ${mark}`,
    byMark: `${mark} : goto to_${mark}`,
    chain: [`to_${mark}`, [rule]] as const,
  };
});

/** Returns the ingress sandbox's rule sets: one for IP packets, and one for egress toward the host. */
export function meshRules(network: DesiredNetwork): readonly RuleSet[] {
  const { published = [], nodeAddresses } = network;
  const nodes = network.remote
    .filter(({ gateway }) => gateway === undefined)
    .filter(({ addresses }) => addresses.some(isIpv4))
    .map((node) => returnPath(node));
  const map = (type: string, elements: readonly string[]): NftSet => ({ kind: 'map', type, elements });
  const address = stripPrefixLength(nodeAddresses.find(isIpv4) ?? '');
  const marks = nodes.map(({ byMac }) => byMac);
  const ranges = portRanges(published);
  const keyOf = ({ protocol, published }: PublishedPort) => `${protocol} . ${published}`;
  const ports = ranges.flatMap((range) => range.map((port) => `${keyOf(port)} : goto ${portChainName(range[0])}`));
  const targets = ranges.flatMap((range) =>
    range.length > 1 ? range.map((port) => `${keyOf(port)} : ${port.target}`) : [],
  );
  const probes = untrackedProbeRules(network);
  const packets: RuleSet = {
    family: 'inet',
    sets: new Map([
      ['nodes', map('ether_addr : mark', marks)],
      ['published', map('inet_proto . inet_service : verdict', ports)],
      ['range_targets', map('inet_proto . inet_service : inet_service', targets)],
    ]),
    chains: new Map([
      [
        'zone_by_node',
        [
          'type filter hook prerouting priority raw;',
          ...probes.prerouting,
          // A client may reach a task from the same port through two nodes. Separate zones make these two connections,
          // and one of them gets a different port. Replies are not matched, because the kernel would first search that
          // zone for each of them without success.
          ...network.subnets.filter(isIpv4).map((subnet) => `ip daddr ${subnet} iifname "br0" ${SET_SENDER_ZONE}`),
        ],
      ],
      ...probes.chains,
      [
        'mark_ingress_node',
        [
          'type filter hook forward priority filter;',
          'ct direction reply meta mark set ct mark accept',
          'ct state established accept',
          'iifname "gw" accept',
          'ct mark set ether saddr map @nodes',
          // Packets from other nodes are marked. Any other packet on the bridge comes from a local task.
          `oifname "br0" ct mark & ${hex(REMOTE_NODE_MARK)} == 0 drop`,
        ],
      ],
      [
        'to_tasks',
        [
          'type nat hook prerouting priority dstnat;',
          // Packets that are addressed directly to a task are not translated.
          `ip daddr ${uplinkAddresses(network).sandbox} meta l4proto . th dport vmap @published`,
        ],
      ],
      [
        'snat_to_node',
        [
          'type nat hook postrouting priority srcnat;',
          `oifname "br0" ip saddr ${uplinkAddresses(network).host} snat ip to ${address}`,
          `oifname "br0" ct mark & ${hex(SNAT_MARK)} != 0 snat ip to ${address}`,
          ...probeSnatRules(network),
        ],
      ],
      ...ranges.map((range) => [portChainName(range[0]), portRules(range[0], range.length > 1)] as const),
    ]),
  };
  return [packets, returnPathRules(nodes)];
}

/** Returns the egress rules that send replies back to the node that received the connection. */
function returnPathRules(nodes: ReadonlyArray<ReturnType<typeof returnPath>>): RuleSet {
  const elements = nodes.map(({ byMark }) => byMark);
  return {
    family: 'netdev',
    sets: new Map([['nodes', preallocated({ kind: 'map', type: 'mark : verdict', elements })]]),
    chains: new Map<string, readonly string[]>([
      [
        'return_path',
        [
          'type filter hook egress device "gw" priority 0;',
          `meta mark & ${hex(REMOTE_NODE_MARK)} == 0 accept`,
          'meta mark vmap @nodes',
          // The node has left the network.
          'drop',
        ],
      ],
      ...nodes.map(({ chain }) => chain),
    ]),
  };
}

function portChainName({ protocol, published }: PublishedPort): string {
  return `port_${protocol}_${published}`;
}

type PortRange = readonly [PublishedPort, ...PublishedPort[]];

/**
 * Groups the consecutive ports of each service. A range shares one chain, so the cost of a backend change does not depend
 * on its length.
 */
function portRanges(ports: readonly PublishedPort[]): readonly PortRange[] {
  const ranges: Array<[PublishedPort, ...PublishedPort[]]> = [];
  for (const port of ports.toSorted((a, b) => a.protocol.localeCompare(b.protocol) || a.published - b.published)) {
    const range = ranges.at(-1);
    const last = range?.at(-1);
    // The ports of one service share their list of backends.
    const isSamePool = last?.backends === port.backends && last.preservesClientIp === port.preservesClientIp;
    if (isSamePool && last.protocol === port.protocol && last.published + 1 === port.published) range?.push(port);
    else ranges.push([port]);
  }
  return ranges;
}

const portRules = memoize((port: PublishedPort, isRange: boolean): readonly string[] => {
  const target = isRange ? ' : meta l4proto . th dport map @range_targets' : `:${port.target}`;
  const rules = backendExpressions(port, 4).map(
    (backend) => `meta l4proto ${port.protocol} dnat ip to ${backend}${target}`,
  );
  return port.preservesClientIp || rules.length === 0 ? rules : [`ct mark set ct mark | ${hex(SNAT_MARK)}`, ...rules];
});

/** The last 24 bits of a node's address are unique within the network. */
function nodeMark(addresses: readonly string[]): number {
  const value = parseAddress(stripPrefixLength(addresses.find(isIpv4) ?? ''))?.value ?? 0n;
  return REMOTE_NODE_MARK | Number(value & 0xff_ffffn);
}

function hex(value: number): string {
  return `0x${value.toString(16)}`;
}
