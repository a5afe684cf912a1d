import type { BackendPool, DesiredNetwork, DesiredService, LocalTask } from './desired-state.ts';
import { familyOf, isIpv4, stripPrefixLength } from './names.ts';
import { hasRemoteTasks, PROBE_MATCH, probeSnatRules } from './peer-probes.ts';
import type { RuleSet } from './rules.ts';
import { NAME_SERVER } from './uplink.ts';

const FAMILIES = [
  { family: 4, name: 'ip', type: 'ipv4_addr' },
  { family: 6, name: 'ip6', type: 'ipv6_addr' },
] as const;

/**
 * Returns the client-side load balancer for a task's namespace. A connection to a VIP is translated to one of the
 * service's tasks there, so there is no extra hop and the backend sees the client's address.
 */
export function clientRules(networks: readonly DesiredNetwork[], dnsRules: readonly string[] = []): RuleSet {
  return loadBalancerRules(networks, [
    // The kernel tracks connections only while some rule needs it. Without this rule, established connections would lose
    // their translation as soon as no service has a backend, although the backends may still be shutting down.
    ...(networks.length === 0 ? [] : [['keep_conntrack', ['ct state new return']] as const]),
    ['to_services', ['type nat hook output priority -100;', ...toServices, ...dnsRules]],
  ]);
}

/**
 * Returns extra rules for `clientRules` that redirect DNS queries to the node, for a container whose DNS servers can no
 * longer be changed. The node forwards the queries that it cannot answer. Only queries that would leave through Ruche's
 * link are redirected, so other routes are unaffected, as is the container after it disconnects.
 */
export function dnsRedirectRules({ addresses, otherNameServers = [] }: LocalTask): readonly string[] {
  return addresses
    .filter(isIpv4)
    .flatMap((address) =>
      otherNameServers.map(
        (server) =>
          `ip saddr ${stripPrefixLength(address)} ip daddr ${server} meta l4proto { tcp, udp } th dport 53 dnat ip to ${NAME_SERVER}`,
      ),
    );
}

/**
 * Returns the sandbox's load balancer for traffic that reaches a VIP untranslated. This happens if a container has
 * flushed its rules, has its own network stack, or forwards for others as a VPN gateway does. The backend then sees the
 * node's address. Traffic between tasks is bridged and bypasses these rules.
 */
export function fallbackRules(network: DesiredNetwork): RuleSet {
  const within = network.subnets.map(
    (subnet) => `iifname "br0" ${isIpv4(subnet) ? 'ip' : 'ip6'} daddr ${subnet} accept`,
  );
  return loadBalancerRules(
    [network],
    [
      // Traffic that leaves the network or comes from the host is neither balanced nor tracked.
      ['skip_conntrack', ['type filter hook prerouting priority raw;', ...within, `${PROBE_MATCH} accept`, 'notrack']],
      ['to_services', ['type nat hook prerouting priority dstnat;', ...toServices]],
      [
        'snat_to_node',
        [
          'type nat hook postrouting priority srcnat;',
          ...network.nodeAddresses.map(snatRule),
          ...probeSnatRules(network),
        ],
      ],
    ],
  );
}

/** Whether the network needs `fallbackRules`, to balance its VIPs or to pass probes to other nodes. */
export function hasFallback(network: DesiredNetwork): boolean {
  const { published, services } = network;
  return published === undefined && (services.some(({ vips }) => vips.length > 0) || hasRemoteTasks(network));
}

function snatRule(address: string): string {
  return `meta nfproto ipv${familyOf(address)} ct status dnat snat ${isIpv4(address) ? 'ip' : 'ip6'} to ${stripPrefixLength(address)}`;
}

const toServices = FAMILIES.map(
  ({ family, name }) => `meta l4proto { tcp, udp, sctp } ${name} daddr vmap @services${family}`,
);

/** Builds a rule set with the base chains, one chain per service and address family, and the VIP maps. */
function loadBalancerRules(
  networks: readonly DesiredNetwork[],
  baseChains: ReadonlyArray<readonly [string, readonly string[]]>,
): RuleSet {
  const services = networks.flatMap((network) => network.services.map((service) => ({ network, service })));
  const chains = new Map(baseChains);
  for (const { network, service } of services)
    for (const { family, name } of FAMILIES)
      if (vipsOf(service, family).length > 0)
        chains.set(serviceChainName(network, service, family), dnatRules(service, family, name));
  const sets = FAMILIES.map(({ family, type }) => {
    const elements = services.flatMap(({ network, service }) =>
      vipsOf(service, family).map((vip) => `${vip} : goto ${serviceChainName(network, service, family)}`),
    );
    return [`services${family}`, { kind: 'map', type: `${type} : verdict`, elements }] as const;
  });
  return { family: 'inet', sets: new Map(sets), chains };
}

function vipsOf({ vips }: DesiredService, family: 4 | 6): readonly string[] {
  return vips.map(stripPrefixLength).filter((vip) => familyOf(vip) === family);
}

function serviceChainName({ id }: DesiredNetwork, service: DesiredService, family: 4 | 6): string {
  return `to_${id}_${service.id}_${family}`;
}

/** Without backends, the packet reaches the VIP itself, where nothing listens, so the client is rejected. */
function dnatRules(service: DesiredService, family: 4 | 6, name: string): readonly string[] {
  return backendExpressions(service, family).map((target) => `dnat ${name} to ${target}`);
}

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
