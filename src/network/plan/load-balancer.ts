import { deriveMac } from '../../model/index.ts';
import { type BackendPool, type DesiredNetwork, type DesiredService, NO_VXLAN } from './desired-state.ts';
import { memoize } from './memoize.ts';
import { familyOf, isIpv4, stripPrefixLength } from './names.ts';
import { PROBE_MATCH, probeSnatRules, untrackedProbeRules } from './peer-probes.ts';
import { type NftSet, preallocated, type RuleSet } from './rules.ts';
import { uplinkAddresses } from './uplink.ts';

const FAMILIES = [
  { family: 4, name: 'ip', type: 'ipv4_addr', icmp: 'icmp' },
  { family: 6, name: 'ip6', type: 'ipv6_addr', icmp: 'icmpv6' },
] as const;

/**
 * By default, Linux picks the source ports of clients from the high range, and most servers listen in the low range. A
 * TCP connection between a low local port and a high remote port is therefore left on the bridge. The load balancer
 * never creates such a connection.
 */
const LOW_PORTS = '0-32767';
const HIGH_PORTS = '32768-65535';

const ICMP_ERRORS = 'type { destination-unreachable, time-exceeded, parameter-problem }';

/**
 * Returns the load balancer of a network's sandbox. The sandbox owns the VIPs, so it receives the packets that local
 * tasks send to them. It translates only the destination, and the backend sees the client's address. The rules from
 * `replyRules` bring the replies back.
 */
export function loadBalancerRules(network: DesiredNetwork): RuleSet {
  const families = familiesOf(network);
  const within = network.subnets.map(
    (subnet) => `iifname "br0" ${isIpv4(subnet) ? 'ip' : 'ip6'} daddr ${subnet} accept`,
  );
  const services = network.services.flatMap((service) => serviceChains(service));
  const sets = families.flatMap(({ family, type }): ReadonlyArray<readonly [string, NftSet]> => {
    const vips = services.flatMap((service) => (service.family === family ? service.elements : []));
    const pairs = localAddresses(network, family).map((address) => `${address} . ${address}`);
    return [
      [`services${family}`, { kind: 'map', type: `${type} : verdict`, elements: vips }],
      [`hairpin${family}`, { kind: 'set', type: `${type} . ${type}`, elements: pairs }],
    ];
  });
  const toServices = families.map(
    ({ family, name }) => `meta l4proto { tcp, udp, sctp } ${name} daddr vmap @services${family}`,
  );
  const sourceNat = families.flatMap(({ family, name, nodeAddress }) => [
    // A task that reaches itself would drop a packet from its own address, so it sees the node's address.
    `ct status dnat ${name} saddr . ${name} daddr @hairpin${family} snat ${name} to ${nodeAddress}`,
    // Replies from a high port to a low port would stay on the bridge. A source port is kept if it is already high and
    // no other connection to the backend has it.
    ...['ct status dnat', `tcp sport ${HIGH_PORTS}`].map(
      (match) => `${match} tcp dport ${HIGH_PORTS} snat ${name} to ${name} saddr : ${HIGH_PORTS}`,
    ),
  ]);
  const gateway = gatewayRules(network);
  const probes = untrackedProbeRules(network);
  const tracked = [...within, ...gateway.tracked, `${PROBE_MATCH} accept`];
  return {
    family: 'inet',
    sets: new Map(sets),
    chains: new Map([
      // Other traffic that leaves the network or comes from the host is neither balanced nor tracked.
      ['skip_conntrack', ['type filter hook prerouting priority raw;', ...probes.prerouting, ...tracked, 'notrack']],
      ...probes.chains,
      ['to_services', ['type nat hook prerouting priority dstnat;', ...toServices, ...gateway.toHost]],
      // A reply can bypass the translation at the instant when the bridge's table is replaced. The client responds
      // with a reset, which would end the backend's connection.
      ['stray_resets', ['type filter hook forward priority filter;', 'tcp flags rst ct state invalid drop']],
      ['source_nat', ['type nat hook postrouting priority srcnat;', ...probeSnatRules(network), ...sourceNat]],
      ...services.map(({ chain }) => chain),
    ]),
  };
}

/**
 * Returns the rules that pass connections to a bridge's IPv4 gateway on to the host. In Docker, the gateway is the host,
 * but here the sandbox has that address. Overlay networks and internal networks do not lead to the host.
 */
function gatewayRules(network: DesiredNetwork): { readonly tracked: string[]; readonly toHost: string[] } {
  const gateway = network.nodeAddresses.find(isIpv4);
  if (network.vxlanId !== NO_VXLAN || network.isInternal || gateway === undefined) return { tracked: [], toHost: [] };
  const { host } = uplinkAddresses(network);
  return {
    // Replies must be tracked to be translated back. Direct connections to the host then need both directions tracked.
    tracked: [`ip saddr ${host} accept`, `ip daddr ${host} accept`],
    toHost: [`iifname "br0" meta l4proto { tcp, udp, sctp } ip daddr ${stripPrefixLength(gateway)} dnat ip to ${host}`],
  };
}

/**
 * Returns the bridge's sets and chains that pass possible replies from backends to the sandbox's IP stack, which
 * reverses the translation and routes them on. A bridge cannot see which connections are translated, so the rules
 * select by protocol and port. They select both directions, so that a direct connection is tracked too and is never
 * mistaken for a translated one with the same ports. Most TCP traffic from other nodes to a local server stays on
 * the bridge.
 */
export function replyRules(network: DesiredNetwork): Pick<RuleSet, 'sets' | 'chains'> {
  const families = familiesOf(network);
  const route = `meta pkttype set host ether daddr set ${deriveMac(network.nodeAddresses)} accept`;
  const sets = families.map(({ family, type }) => {
    const set = preallocated({ kind: 'set', type, elements: localAddresses(network, family) });
    return [`local${family}`, set] as const;
  });
  // Packets to or from other addresses belong to a task that acts as a gateway.
  const routeWithin = network.subnets.flatMap((to) => {
    const ip = isIpv4(to) ? 'ip' : 'ip6';
    const sources = network.subnets.filter((from) => familyOf(from) === familyOf(to));
    return sources.map((from) => `${ip} saddr ${from} ${ip} daddr ${to} ${route}`);
  });
  return {
    sets: new Map(sets),
    chains: new Map([
      [
        'select_replies',
        [
          'type filter hook prerouting priority -200;',
          // Skip broadcasts, multicasts, and frames that are already addressed to the sandbox.
          'meta pkttype != other accept',
          `tcp dport ${LOW_PORTS} tcp sport ${HIGH_PORTS} iifname "vx0" accept`,
          ...families.map(
            ({ family, name }) =>
              `tcp sport ${LOW_PORTS} tcp dport ${HIGH_PORTS} ${name} daddr != @local${family} accept`,
          ),
          'meta l4proto tcp goto to_ip_stack',
          // Only the first fragment of a datagram has its ports.
          'meta l4proto { udp, sctp } goto to_ip_stack',
          ...families.map(({ icmp }) => `${icmp} ${ICMP_ERRORS} goto to_ip_stack`),
        ],
      ],
      // Routing would drop a packet that is limited to one hop.
      ['to_ip_stack', ['ip ttl 1 accept', 'ip6 hoplimit 1 accept', ...routeWithin]],
    ]),
  };
}

/** Returns the address families in which the node has an address on the network. */
function familiesOf({ nodeAddresses }: DesiredNetwork) {
  return FAMILIES.flatMap((entry) => {
    const address = nodeAddresses.find((candidate) => familyOf(candidate) === entry.family);
    return address === undefined ? [] : [{ ...entry, nodeAddress: stripPrefixLength(address) }];
  });
}

function localAddresses({ tasks }: DesiredNetwork, family: 4 | 6): readonly string[] {
  return tasks.flatMap(({ addresses }) => addressesIn(addresses, family));
}

function addressesIn(addresses: readonly string[], family: 4 | 6): readonly string[] {
  return addresses.filter((address) => familyOf(address) === family).map(stripPrefixLength);
}

/**
 * Returns a service's chain for each address family, and the map elements that lead to it. Without backends, the chain
 * is empty. The packet then reaches the VIP itself, where nothing listens, so the client is rejected.
 */
const serviceChains = memoize((service: DesiredService) =>
  FAMILIES.flatMap(({ family, name }) => {
    const chain = `to_${service.id}_${family}`;
    const elements = addressesIn(service.vips, family).map((vip) => `${vip} : goto ${chain}`);
    if (elements.length === 0) return [];
    const rules = backendExpressions(service, family).map((target) => `dnat ${name} to ${target}`);
    return [{ family, elements, chain: [chain, rules] as const }];
  }),
);

/**
 * Returns the nft expressions that pick a backend for each connection, one per rule. There are none without backends.
 *
 * The second expression is a constant. A packet that is in the old chain at the moment of an update can miss in the old
 * map, and its connection would otherwise be refused.
 */
export function backendExpressions({ balance, backends }: BackendPool, family: 4 | 6): readonly string[] {
  const targets = backends
    .flatMap((addresses) => addresses.filter((address) => familyOf(address) === family).slice(0, 1))
    .map(stripPrefixLength)
    .sort();
  const [first] = targets;
  if (first === undefined) return [];
  const choices = targets.map((target, index) => `${index} : ${target}`).join(', ');
  const count = `mod ${targets.length}`;
  const chosen = {
    'round-robin': `numgen inc ${count}`,
    random: `numgen random ${count}`,
    // All nodes use the same seed, so a client reaches the same task through any node.
    source: `jhash ${family === 4 ? 'ip' : 'ip6'} saddr ${count} seed 0x1`,
  }[balance];
  return [`${chosen} map { ${choices} }`, first];
}
