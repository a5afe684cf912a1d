import { ipv6ClientRule, outboundRules, outboundSets } from './access-limits.ts';
import { DNS_RATE_LIMIT } from './bridge-filter.ts';
import { DATA_PATH_FORWARD_CHAIN, dataPathRules } from './data-path-rules.ts';
import { DEFAULT_BRIDGE_SIZE, DEFAULT_BRIDGE_SUBNET } from './default-bridge.ts';
import type { DesiredNetwork, DesiredNetworks, HostPort } from './desired-state.ts';
import { DEFAULT_BRIDGE_PREFIX, isIpv4, LINK_PREFIX, subnetContains, uplinkName } from './names.ts';
import { hostReplyChains, IS_PINNED } from './reply-routing.ts';
import { type NftSet, preallocated, type RuleSet } from './rules.ts';
import { NAME_SERVER, SUBSTITUTE_CLIENTS, uplinkAddresses } from './uplink.ts';
import { isEncrypted } from './wireguard.ts';

/** The port of the embedded DNS server. Another process may be bound to port 53 on all addresses. */
export const DNS_PORT = 10_053;

/** The mark on the first packet of an IPv6 connection to a published port, which the host accepts itself. */
export const PUBLISHED_PORT_MARK = '0x4000000';

const VRRP_PROTOCOL = 112;

/** Each of these matches the packets of some local containers. Their addresses prove nothing, because outside clients can have the same ones. */
const FROM_CONTAINERS = [`iifname "${LINK_PREFIX}*"`, 'iifname @docker_bridges'];

/** Restricts forwarding to Ruche's networks on a host that did not forward before. */
const DROP_BETWEEN_ISOLATED_LINKS = [
  'meta nfproto ipv4 iifname @isolated_links oifname @isolated_links jump drop_routed',
  'meta nfproto ipv6 iifname @isolated_links6 oifname @isolated_links6 jump drop_routed',
];

/** With `bridge-nf-call-iptables`, the frames that cross one of the host's bridges pass the forward hook too. */
const dropRoutedChain = ['drop_routed', ['meta iifkind "bridge" iifname . oifname @same_link return', 'drop']] as const;

/**
 * Returns the rules for the host namespace. They accept VXLAN packets only from cluster nodes, masquerade outbound
 * traffic, and allow inbound connections only through published ports.
 */
export function hostRules(desired: DesiredNetworks): RuleSet {
  const { dataPath, members, networks, publishAddresses = [] } = desired;
  const hostPorts = desired.hostPorts.filter(({ hostAddress }) => hostAddress === undefined);
  const ipv6Among = (addresses: readonly string[]) => addresses.filter((address) => !isIpv4(address));
  const { prerouting, output, chains } = dataPathRules(desired);
  const external = networks.filter(({ isInternal, nodeAddresses }) => !isInternal && nodeAddresses.length > 0);
  const subnets = [DEFAULT_BRIDGE_SUBNET, ...external.flatMap((network) => network.subnets)];
  const encrypted = networks.filter(isEncrypted).flatMap((network) => network.subnets);
  const mesh = external.find((network) => network.published !== undefined);
  const published = (mesh?.published ?? []).map(keyOf);
  const ipv4Only = [...(mesh?.published ?? []), ...hostPorts].filter(({ isIpv4Only }) => isIpv4Only).map(keyOf);
  const set = (type: string, elements: readonly string[]): NftSet => ({ kind: 'set', type, elements });
  const map = (type: string, elements: readonly string[]): NftSet => ({ kind: 'map', type, elements });
  // Each port is one element of a map, so a packet costs one lookup however many ports there are.
  const toHostPorts = hostPorts.map((port) => `${keyOf(port)} : ${port.address} . ${port.target}`);
  const toAddressPorts = desired.hostPorts.flatMap((port) =>
    port.hostAddress === undefined ? [] : `${port.hostAddress} . ${keyOf(port)} : ${port.address} . ${port.target}`,
  );
  return {
    family: 'inet',
    sets: new Map([
      ['members4', preallocated(set('ipv4_addr', members.filter(isIpv4)))],
      ['members6', preallocated(set('ipv6_addr', ipv6Among(members)))],
      ['subnets', set('ipv4_addr; flags interval', subnets.filter(isIpv4))],
      ['subnets6', set('ipv6_addr; flags interval', ipv6Among(subnets))],
      ['encrypted', set('ipv4_addr; flags interval', encrypted.filter(isIpv4))],
      ['encrypted6', set('ipv6_addr; flags interval', ipv6Among(encrypted))],
      ...isolationSets(desired),
      ['docker_bridges', dockerBridgeSet(desired)],
      ['dns_clients', set(`ipv4_addr; flags dynamic, timeout; timeout 10s; size ${DEFAULT_BRIDGE_SIZE}`, [])],
      ['published', set('inet_proto . inet_service', published)],
      ['relayed', set('inet_proto . inet_service', [...new Set([...published, ...hostPorts.map(keyOf)])])],
      ['ipv4_only', set('inet_proto . inet_service', [...new Set(ipv4Only)])],
      ...outboundSets(desired),
      ['host_ports', map('inet_proto . inet_service : ipv4_addr . inet_service', toHostPorts)],
      ['address_ports', map('ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service', toAddressPorts)],
    ]),
    chains: new Map([
      ...chains,
      ...hostReplyChains(mesh && desired.proxyPorts && uplinkName(mesh.id)),
      ...proxyClientChains(desired),
      dropRoutedChain,
      [
        'forward_filter',
        [
          'type filter hook forward priority filter - 1;',
          'jump drop_unencrypted',
          `udp dport ${dataPath.port} jump ${DATA_PATH_FORWARD_CHAIN}`,
          // A masqueraded container could otherwise join the election for the floating address in its node's name.
          ...(members.length > 0 ? [`meta l4proto ${VRRP_PROTOCOL} ip daddr @members4 jump forward_to_nodes`] : []),
          // Most packets belong to established connections and skip the remaining rules.
          'ct state established accept',
          ...DROP_BETWEEN_ISOLATED_LINKS,
          'ct status dnat accept',
          ...outboundRules,
          // Also drop packets that belong to no connection. They could otherwise enter a network, or leave it with the
          // task's address.
          `oifname "${LINK_PREFIX}*" ct state new,invalid,untracked drop`,
          `iifname "${LINK_PREFIX}*" ct state invalid drop`,
          // Ruche's accept rules in the host's firewall would otherwise open the unpublished ports of Docker's containers.
          `iifname "${LINK_PREFIX}*" oifname @docker_bridges ct state new,untracked drop`,
        ],
      ],
      [
        'drop_unencrypted',
        // If the route into an encrypted network is missing, its traffic must not take another route.
        encrypted.length === 0
          ? []
          : [
              `${IS_PINNED} return`,
              ...['ip daddr @encrypted', 'ip6 daddr @encrypted6'].map(
                (match) => `iifname "${LINK_PREFIX}*" oifname != "${LINK_PREFIX}*" ${match} drop`,
              ),
            ],
      ],
      ['source_nat', ['type nat hook postrouting priority srcnat;', ...sourceNatRules(mesh)]],
      // Every packet on the host traverses `raw_prerouting` and `raw_output`. Unrelated traffic costs two comparisons.
      [
        'raw_prerouting',
        ['type filter hook prerouting priority raw;', `iifname "${LINK_PREFIX}*" jump from_networks`, ...prerouting],
      ],
      [
        'from_networks',
        [
          `iifname "${DEFAULT_BRIDGE_PREFIX}*" jump from_default_bridge`,
          `ip daddr ${NAME_SERVER} goto dns_queries`,
          // These links have `route_localnet` enabled for clients on the host. Tasks must not use it to reach the
          // host's loopback.
          'ip daddr 127.0.0.0/8 drop',
        ],
      ],
      ['from_default_bridge', defaultBridgeFilter],
      [
        'raw_output',
        ['type filter hook output priority raw;', ...output, `ip saddr ${NAME_SERVER} goto dns_responses`],
      ],
      // DNS traffic is not tracked, because 30 seconds of queries could fill the host's conntrack table.
      [
        'dns_queries',
        ['udp', 'tcp'].map((protocol) => `${protocol} dport 53 ${protocol} dport set ${DNS_PORT} notrack`),
      ],
      [
        'dns_responses',
        ['udp', 'tcp'].map((protocol) => `${protocol} sport ${DNS_PORT} ${protocol} sport set 53 notrack`),
      ],
      ...publishedChains(mesh, publishAddresses, dataPath),
    ]),
  };
}

/** A bridge that leads to other nodes does not count, because those may be containers themselves. */
function dockerBridgeSet({ dockerBridges = [], externalLinks = [] }: DesiredNetworks): NftSet {
  const names = ['docker0', 'docker_gwbridge', ...dockerBridges].filter((name) => !externalLinks.includes(name));
  return { kind: 'set', type: 'ifname', elements: names.map((name) => `"${name}"`) };
}

/** Makes local containers reach the HTTP proxy from the node's address, as they reach the proxies of other nodes. */
function proxyClientChains({ proxyPorts, dataPath: { address } }: DesiredNetworks): Array<[string, string[]]> {
  if (proxyPorts === undefined || address === '') return [];
  const sources = { ...SUBSTITUTE_CLIENTS, [isIpv4(address) ? 'ip' : 'ip6']: address };
  const rules = FROM_CONTAINERS.flatMap((match) =>
    Object.entries(sources).map(
      ([family, source]) => `${match} tcp dport { ${proxyPorts.join(', ')} } snat ${family} to ${source}`,
    ),
  );
  return [['proxy_clients', ['type nat hook input priority 101;', ...rules]]];
}

/** Returns the rules that remain while there are no networks but IP forwarding is still enabled on Ruche's behalf. */
export function idleHostRules(desired: DesiredNetworks): RuleSet {
  return {
    family: 'inet',
    sets: new Map(isolationSets(desired)),
    chains: new Map<string, readonly string[]>([
      ['forward_filter', ['type filter hook forward priority filter - 1;', ...DROP_BETWEEN_ISOLATED_LINKS]],
      dropRoutedChain,
    ]),
  };
}

function isolationSets(desired: DesiredNetworks): ReadonlyArray<readonly [string, NftSet]> {
  const { isolatedLinks = [], isolatedIpv6Links = [] } = desired;
  const linkSet = (names: readonly string[]): NftSet => ({
    kind: 'set',
    type: 'ifname',
    elements: names.map((name) => `"${name}"`),
  });
  const pairs = [...new Set([...isolatedLinks, ...isolatedIpv6Links])].map((name) => `"${name}" . "${name}"`);
  return [
    ['isolated_links', linkSet(isolatedLinks)],
    ['isolated_links6', linkSet(isolatedIpv6Links)],
    ['same_link', { kind: 'set', type: 'ifname . ifname', elements: pairs }],
  ];
}

/** Tasks without networks have no sandbox, so the host applies the filters that a sandbox's bridge would. */
const defaultBridgeFilter = [
  // These tasks have no IPv6 address, and could impersonate the host's router.
  'meta nfproto ipv6 drop',
  // `rp_filter` is not enough, because a loose setting for `all` overrides the setting of each link.
  'fib saddr . iif oif missing drop',
  `ip daddr ${NAME_SERVER} update @dns_clients { ip saddr ${DNS_RATE_LIMIT} } drop`,
];

const PORT_KEY = 'meta l4proto . th dport';
/** nft translates a port only after a match on the protocol. */
const HAS_PORTS = 'meta l4proto { tcp, udp, sctp }';

/** Returns the chains that forward connections to published ports, from both remote and local clients. */
function publishedChains(
  mesh: DesiredNetwork | undefined,
  addresses: readonly string[],
  { address, publicAddress }: DesiredNetworks['dataPath'],
): ReadonlyArray<readonly [string, readonly string[]]> {
  const publishRanges = ['127.0.0.0/8', ...addresses.filter(isIpv4)].join(', ');
  const addressMatch = addresses.length === 0 ? '' : `ip daddr { ${publishRanges} } `;
  const destinations = [`meta nfproto ipv4 fib daddr type local ${addressMatch}`];
  // Many NAT routers do not send a host's packets for its own public address back to it.
  const isPublished =
    addresses.length === 0 || addresses.some((range) => range === address || subnetContains(range, address));
  if (publicAddress !== undefined && isPublished) destinations.push(`ip daddr ${publicAddress} `);
  const rules = destinations
    .flatMap((match) => [
      ...(mesh === undefined ? [] : [`${match}${PORT_KEY} @published dnat ip to ${uplinkAddresses(mesh).sandbox}`]),
      `${match}${HAS_PORTS} dnat ip to ${PORT_KEY} map @host_ports`,
    ])
    // The address of such a port overrides `publishAddresses`.
    .concat(`${HAS_PORTS} dnat ip to ip daddr . ${PORT_KEY} map @address_ports`);
  return [
    ['published_prerouting', ['type nat hook prerouting priority dstnat;', ...externalClientGuards, ...rules]],
    ['published_output', ['type nat hook output priority -100;', ...rules]],
    [
      'published_over_ipv6',
      [
        'type nat hook input priority 100;',
        ipv6ClientRule,
        `meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @relayed meta mark set meta mark | ${PUBLISHED_PORT_MARK}`,
      ],
    ],
  ];
}

/** These rules see the first packet of each incoming connection. DNS queries are untracked and never reach them. */
const externalClientGuards = [
  // Tasks on internal networks can reach this address, and must not reach host processes or published ports through it.
  `ip daddr ${NAME_SERVER} drop`,
  // A neighbor on the LAN can send to this range. Skip NAT, so that the kernel drops the packet.
  'ip daddr 127.0.0.0/8 accept',
];

function keyOf({ protocol, published }: Pick<HostPort, 'protocol' | 'published'>): string {
  return `${protocol} . ${published}`;
}

/**
 * Returns the source NAT rules. Outbound traffic is masqueraded, and so are loopback clients, to which tasks have no
 * route. For the ingress sandbox, local containers and clients in the ingress subnet are translated too. Other
 * ingress clients keep their addresses.
 */
function sourceNatRules(mesh: DesiredNetwork | undefined): readonly string[] {
  return [
    ...(mesh === undefined ? [] : ingressSourceNatRules(mesh)),
    `ip saddr 127.0.0.0/8 oifname "${LINK_PREFIX}*" masquerade`,
    'ip saddr @subnets masquerade',
    'ip6 saddr @subnets6 masquerade',
  ];
}

function ingressSourceNatRules(mesh: DesiredNetwork): readonly string[] {
  const sources = ['127.0.0.0/8', DEFAULT_BRIDGE_SUBNET, ...mesh.subnets.filter(isIpv4)].join(', ');
  const { host, sandbox } = uplinkAddresses(mesh);
  const link = `oifname "${uplinkName(mesh.id)}" ip daddr ${sandbox}`;
  const translated = [`ip saddr { ${sources} }`, ...FROM_CONTAINERS];
  return [...translated.map((match) => `${link} ${match} snat ip to ${host}`), `${link} accept`];
}
