import { deriveMac, parseAddress } from '../../model/index.ts';
import type { DesiredNetwork, LocalTask } from './desired-state.ts';
import { replyRules } from './load-balancer.ts';
import { memoize } from './memoize.ts';
import { bridgePortName, familyOf, isIpv4, PORT_PREFIX, stripPrefixLength } from './names.ts';
import { type NftSet, preallocated, type RuleSet } from './rules.ts';
import { NAME_SERVER } from './uplink.ts';

/**
 * Returns the rules for a sandbox's bridge. A task may send only from its own IP and MAC addresses, whatever
 * capabilities it has, unless it may forward packets. On the ingress network, tasks may reply to nodes but cannot reach
 * each other. On other networks, replies from backends are passed to the load balancer.
 */
export function bridgeFilterRules(network: DesiredNetwork): RuleSet {
  const { tasks, published } = network;
  const ports = tasks.map(({ id }) => `"${bridgePortName(id)}" : goto ${taskChainName(id)}`);
  const { sets, chains } = published === undefined ? replyRules(network) : isolationRules(network);
  const fallback = fallbackRules(network);
  return {
    family: 'bridge',
    sets: new Map([
      ['tasks', preallocated({ kind: 'map', type: 'ifname : verdict', elements: ports })],
      ...fallback.sets,
      ...sets,
    ]),
    chains: new Map([
      [
        'from_tasks',
        [
          'type filter hook prerouting priority -300;',
          'iifname "vx0" accept',
          'iifname vmap @tasks',
          ...fallback.rules,
          // Drop frames from a port that is not in the map yet.
          `iifname "${PORT_PREFIX}*" drop`,
        ],
      ],
      ...chains,
      ...tasks.map((task) => taskChain(task, task.isForwarding && published === undefined ? network.subnets : [])),
    ]),
  };
}

/**
 * Returns the rules that accept a task's ordinary packets while the table is being replaced, as it is when a daemon
 * starts. The kernel empties the old table's maps a moment before it detaches the old chains, but sets keep their
 * elements. At any other time, no frame of a task reaches these rules.
 */
function fallbackRules({ tasks, subnets }: DesiredNetwork): Pick<RuleSet, 'sets'> & { readonly rules: string[] } {
  const sets = new Map<string, NftSet>();
  const rules: string[] = [];
  for (const { family, type, match } of SOURCE_MATCHES) {
    if (!subnets.some((subnet) => familyOf(subnet) === family)) continue;
    const elements = tasks.flatMap((task) => sourceElements(task, family));
    sets.set(`sources${family}`, { kind: 'set', type: `ifname . ether_addr . ${type}`, elements });
    rules.push(`${match} @sources${family} accept`);
  }
  return { sets, rules };
}

const SOURCE_MATCHES = [
  { family: 4, type: 'ipv4_addr', match: 'iifname . ether saddr . ip saddr' },
  // ICMPv6 needs the further checks of `antiSpoofingRules6`.
  { family: 6, type: 'ipv6_addr', match: 'meta l4proto != icmpv6 iifname . ether saddr . ip6 saddr' },
] as const;

function sourceElements({ id, addresses, mac = deriveMac(addresses) }: LocalTask, family: 4 | 6): readonly string[] {
  return addresses
    .filter((address) => familyOf(address) === family)
    .map((address) => `"${bridgePortName(id)}" . ${mac} . ${stripPrefixLength(address)}`);
}

const taskChain = memoize(
  (task: LocalTask, forwarded: readonly string[]) =>
    [taskChainName(task.id), antiSpoofingRules(task, forwarded)] as const,
);

function isolationRules({ remote }: DesiredNetwork): Pick<RuleSet, 'sets' | 'chains'> {
  const nodes = remote.filter(({ gateway }) => gateway === undefined).flatMap(({ addresses }) => addresses);
  const elements = nodes.filter(isIpv4).map(stripPrefixLength);
  return {
    sets: new Map([['nodes', { kind: 'set', type: 'ipv4_addr', elements }]]),
    chains: new Map([['between_ports', ingressIsolationRules]]),
  };
}

const ingressIsolationRules = [
  'type filter hook forward priority 0;',
  'oifname "vx0" ip daddr @nodes accept',
  // The VXLAN device answers ARP requests itself.
  'ether type arp accept',
  // A drop policy would also apply while the table is being replaced, when the new chain is attached but still empty.
  'drop',
];

function taskChainName(task: string): string {
  return `from_${task}`;
}

/**
 * The per-task DNS rate limit, which keeps one task from starving the others. The rate is a tenth of what one CPU can
 * answer, and the burst is half of what can be queued.
 */
export const DNS_RATE_LIMIT = 'limit rate over 5000/second burst 250 packets';

/** @param forwarded The subnets to and from which the task may forward packets. */
function antiSpoofingRules(
  { addresses, mac = deriveMac(addresses) }: LocalTask,
  forwarded: readonly string[],
): readonly string[] {
  const ipv4Addresses = addresses.filter(isIpv4).map(stripPrefixLength).join(', ');
  const ipv6Addresses = addresses.filter((address) => !isIpv4(address)).map(stripPrefixLength);
  return [
    `ether saddr != ${mac} drop`,
    // This rule matches almost all frames.
    ...(ipv4Addresses === '' ? [] : [`ip saddr { ${ipv4Addresses} } ip daddr != ${NAME_SERVER} accept`]),
    `ip daddr ${NAME_SERVER} ${DNS_RATE_LIMIT} drop`,
    ...(ipv4Addresses === ''
      ? []
      : [`ip saddr { ${ipv4Addresses} } accept`, `arp saddr ip { ${ipv4Addresses} } accept`]),
    ...(ipv6Addresses.length === 0 ? [] : antiSpoofingRules6([linkLocalAddress(mac), ...ipv6Addresses])),
    // The DNS server identifies its clients by address, so their queries must not be forwarded.
    ...forwarded.flatMap((subnet) =>
      isIpv4(subnet)
        ? [`ip daddr ${subnet} accept`, `ip saddr ${subnet} ip daddr != ${NAME_SERVER} accept`]
        : [`ip6 daddr ${subnet} accept`, `ip6 saddr ${subnet} accept`],
    ),
    'drop',
  ];
}

/**
 * Neighbor advertisements carry an address in their payload, and router advertisements and redirects change routes, so
 * both are filtered too.
 */
function antiSpoofingRules6(addresses: readonly string[]): readonly string[] {
  const targets = addresses.map((address) => `0x${(parseAddress(address)?.value ?? 0n).toString(16)}`).join(', ');
  return [
    'icmpv6 type { nd-router-advert, nd-redirect } drop',
    `icmpv6 type nd-neighbor-advert @th,64,128 != { ${targets} } drop`,
    `ip6 saddr { ${addresses.join(', ')} } accept`,
  ];
}

/** Returns the IPv6 link-local address that the kernel derives from a MAC address (EUI-64). */
function linkLocalAddress(mac: string): string {
  const [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0] = mac.split(':').map((byte) => Number.parseInt(byte, 16));
  const groups = [((a ^ 2) << 8) | b, (c << 8) | 0xff, 0xfe00 | d, (e << 8) | f];
  return `fe80::${groups.map((group) => group.toString(16)).join(':')}`;
}
