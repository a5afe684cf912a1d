import { ALONE_ADDRESSES, ALONE_SUBNET } from './default-bridge.ts';
import { dataPathRules, PASSED_TO_DATA_PATH } from './data-path-rules.ts';
import { QUESTIONS } from './bridge-filter.ts';
import type { HostPort, KnownNetwork, KnownNetworks } from './desired-state.ts';
import { ALONE_PREFIX, isIpv4, LINK_PREFIX, uplinkOf } from './names.ts';
import { busy, type NftSet, type RuleSet } from './rules.ts';
import { isEncrypted } from './wireguard.ts';
import { endsOf, NAME_SERVER } from './uplink.ts';

/** Where this machine listens for questions: port 53 may be another program's on all addresses. */
export const NAMES_PORT = 10_053;

/** In the mark of the first packet that a client sends to a published port over IPv6, where the machine itself takes it. */
export const TO_PUBLISHED_PORT = '0x4000000';

/** The machine passes packets on for its networks alone. */
const NOT_BETWEEN_NEIGHBOURS = 'iifname @closed_links oifname @closed_links drop';

/**
 * The rules of the machine's own namespace: packets of the networks come from members alone, who leaves a network does so under the machine's
 * address, and nobody outside begins a connection into one but through published ports.
 */
export function machineRules({
  dataPath,
  members,
  networks,
  hostPorts,
  publishAddresses = [],
  closedLinks = [],
  hasFirewall = false,
}: KnownNetworks): RuleSet {
  const { arriving, leaving, chains } = dataPathRules({ dataPath, members, hasFirewall });
  const outward = networks.filter(({ isInternal, own }) => !isInternal && own.length > 0);
  const subnets = [ALONE_SUBNET, ...outward.flatMap((network) => network.subnets).filter(isIpv4)];
  const encrypted = networks.filter(isEncrypted).flatMap((network) => network.subnets);
  const mesh = outward.find((network) => network.published !== undefined);
  const published = (mesh?.published ?? []).map(keyOf);
  const set = (type: string, elements: readonly string[]): NftSet => ({ kind: 'set', type, elements });
  const map = (type: string, elements: readonly string[]): NftSet => ({ kind: 'map', type, elements });
  const toHostPorts = hostPorts.map((port) => `${keyOf(port)} : goto ${chainOf(port)}`);
  return {
    family: 'inet',
    sets: new Map([
      ['members4', busy(set('ipv4_addr', members.filter(isIpv4)))],
      [
        'members6',
        busy(
          set(
            'ipv6_addr',
            members.filter((address) => !isIpv4(address)),
          ),
        ),
      ],
      ['subnets', set('ipv4_addr; flags interval', subnets)],
      ['encrypted', set('ipv4_addr; flags interval', encrypted.filter(isIpv4))],
      ['closed_links', linkSet(closedLinks)],
      ['askers', set(`ipv4_addr; flags dynamic, timeout; timeout 10s; size ${ALONE_ADDRESSES}`, [])],
      ['published', set('inet_proto . inet_service', published)],
      ['relayed', set('inet_proto . inet_service', [...new Set([...published, ...hostPorts.map(keyOf)])])],
      ['host_ports', map('inet_proto . inet_service : verdict', toHostPorts)],
    ]),
    chains: new Map([
      ...chains,
      [
        'way_in',
        [
          'type filter hook forward priority filter - 1;',
          'jump never_in_the_clear',
          `udp dport ${dataPath.port} jump ${PASSED_TO_DATA_PATH}`,
          // Whoever may begin a connection may go on with it: most packets meet nothing below.
          'ct state established accept',
          NOT_BETWEEN_NEIGHBOURS,
          'ct status dnat accept',
          // Also what belongs to no connection: it would get in, or out under the address of its task.
          `oifname "${LINK_PREFIX}*" ct state new,invalid,untracked drop`,
          `iifname "${LINK_PREFIX}*" ct state invalid drop`,
        ],
      ],
      [
        'never_in_the_clear',
        // Where the way into such a network is gone, nothing for it takes another one.
        encrypted.length === 0
          ? []
          : [`iifname "${LINK_PREFIX}*" oifname != "${LINK_PREFIX}*" ip daddr @encrypted drop`],
      ],
      ['way_out', ['type nat hook postrouting priority srcnat;', ...hiddenClients(mesh)]],
      // Every packet of the machine meets these two chains: they are two comparisons for all that does not come from networks.
      [
        'arriving',
        ['type filter hook prerouting priority raw;', `iifname "${LINK_PREFIX}*" jump from_networks`, ...arriving],
      ],
      [
        'from_networks',
        [
          `iifname "${ALONE_PREFIX}*" jump from_alone`,
          `ip daddr ${NAME_SERVER} goto questions`,
          // These links lead to the machine's loopback for the sake of those who come from there: no task does.
          'ip daddr 127.0.0.0/8 drop',
        ],
      ],
      ['from_alone', fromAlone],
      ['leaving', ['type filter hook output priority raw;', ...leaving, `ip saddr ${NAME_SERVER} goto answers`]],
      // Without noting connections: half a minute of questions would fill the machine's table of them.
      [
        'questions',
        ['udp', 'tcp'].map((protocol) => `${protocol} dport 53 ${protocol} dport set ${NAMES_PORT} notrack`),
      ],
      ['answers', ['udp', 'tcp'].map((protocol) => `${protocol} sport ${NAMES_PORT} ${protocol} sport set 53 notrack`)],
      ...publishedChains(mesh, publishAddresses),
      ...hostPorts.map((port) => [chainOf(port), hostPortRules(port)] as const),
    ]),
  };
}

/** What is left of them while there is no network, and the machine still forwards because there was one. */
export function restingRules(closedLinks: readonly string[]): RuleSet {
  return {
    family: 'inet',
    sets: new Map([['closed_links', linkSet(closedLinks)]]),
    chains: new Map([['way_in', ['type filter hook forward priority filter - 1;', NOT_BETWEEN_NEIGHBOURS]]]),
  };
}

function linkSet(names: readonly string[]): NftSet {
  return { kind: 'set', type: 'ifname', elements: names.map((name) => `"${name}"`) };
}

/** Tasks that are in no network pass no sandbox: what its bridge sees to, the machine does. */
const fromAlone = [
  // They have no address there, and could pass for the machine's router.
  'meta nfproto ipv6 drop',
  // Not by `rp_filter`: a machine that is lax on all links is so on each.
  'fib saddr . iif oif missing drop',
  `ip daddr ${NAME_SERVER} update @askers { ip saddr ${QUESTIONS} } drop`,
];

/** Whoever connects to an address of this machine, from outside or from here, is passed on to whom the port leads. */
function publishedChains(
  mesh: KnownNetwork | undefined,
  addresses: readonly string[],
): ReadonlyArray<readonly [string, readonly string[]]> {
  const some = ['127.0.0.0/8', ...addresses.filter(isIpv4)].join(', ');
  const where = addresses.length === 0 ? '' : `ip daddr { ${some} } `;
  const here = `meta nfproto ipv4 fib daddr type local ${where}meta l4proto . th dport`;
  const rules = [
    ...(mesh === undefined ? [] : [`${here} @published dnat ip to ${endsOf(mesh).sandbox}`]),
    `${here} vmap @host_ports`,
  ];
  return [
    ['published_to_others', ['type nat hook prerouting priority dstnat;', ...notFromOthers, ...rules]],
    ['published_to_this', ['type nat hook output priority -100;', ...rules]],
    [
      'published_over_ipv6',
      [
        'type nat hook input priority 100;',
        `meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @relayed meta mark set meta mark | ${TO_PUBLISHED_PORT}`,
      ],
    ],
  ];
}

/** Asked for the first packet of each connection that comes to the machine; questions for names are none. */
const notFromOthers = [
  // Tasks of internal networks have a way there, where all programs of the machine and all published ports would answer.
  `ip daddr ${NAME_SERVER} drop`,
  // Left to the kernel, which drops it: a neighbour can send there as well.
  'ip daddr 127.0.0.0/8 accept',
];

function keyOf({ protocol, published }: Pick<HostPort, 'protocol' | 'published'>): string {
  return `${protocol} . ${published}`;
}

function chainOf({ protocol, published }: HostPort): string {
  return `host_${protocol}_${published}`;
}

function hostPortRules({ protocol, address, target }: HostPort): readonly string[] {
  return [`meta l4proto ${protocol} dnat ip to ${address}:${target}`];
}

/**
 * Whom those behind a link know no way to: the machine's loopback and, for the sandbox of published ports, its own tasks and those that only this
 * machine knows. It finds all others by their addresses; who uses a host port, or leaves a network, is hidden behind the machine.
 */
function hiddenClients(mesh: KnownNetwork | undefined): readonly string[] {
  return [
    ...(mesh === undefined ? [] : clientsOfMesh(mesh)),
    `ip saddr 127.0.0.0/8 oifname "${LINK_PREFIX}*" masquerade`,
    'ip saddr @subnets masquerade',
  ];
}

function clientsOfMesh(mesh: KnownNetwork): readonly string[] {
  const sources = ['127.0.0.0/8', ALONE_SUBNET, ...mesh.subnets.filter(isIpv4)].join(', ');
  const { machine, sandbox } = endsOf(mesh);
  const link = `oifname "${uplinkOf(mesh.id)}" ip daddr ${sandbox}`;
  return [`${link} ip saddr { ${sources} } snat ip to ${machine}`, `${link} accept`];
}
