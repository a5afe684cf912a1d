import type { KnownNetwork, KnownService, LocalTask, Spread } from './desired-state.ts';
import { bare, familyOf, isIpv4 } from './names.ts';
import type { RuleSet } from './rules.ts';
import { NAME_SERVER } from './uplink.ts';

const FAMILIES = [
  { family: 4, name: 'ip', type: 'ipv4_addr' },
  { family: 6, name: 'ip6', type: 'ipv6_addr' },
] as const;

/**
 * How a task reaches the services of its networks: a connection to the address of a service goes to one of its tasks, chosen in the client's own
 * namespace. Nobody stands in between, and the task sees who asks.
 */
export function clientRules(networks: readonly KnownNetwork[], toNames: readonly string[] = []): RuleSet {
  return balancer(networks, [['to_services', ['type nat hook output priority -100;', ...toServices, ...toNames]]]);
}

/**
 * For `clientRules` of a container whose engine can't be told any more whom to ask: the node answers, and passes on what it does not know.
 * Only for what would leave through our link, so that servers which it reaches otherwise, and all once it is disconnected, are asked as before.
 */
export function questionRules({ addresses, otherNameServers = [] }: LocalTask): readonly string[] {
  return addresses
    .filter(isIpv4)
    .flatMap((own) =>
      otherNameServers.map(
        (server) =>
          `ip saddr ${bare(own)} ip daddr ${server} meta l4proto { tcp, udp } th dport 53 dnat ip to ${NAME_SERVER}`,
      ),
    );
}

/**
 * How a network's sandbox balances what comes to the address of a service all the same: from a container that has thrown its rules away, has a
 * network stack of its own, or passes on for others, as the end of a VPN does. The task sees the node's address then. What tasks send to each
 * other is bridged, and meets none of this.
 */
export function fallbackRules(network: KnownNetwork): RuleSet {
  const within = network.subnets.map(
    (subnet) => `iifname "br0" ${isIpv4(subnet) ? 'ip' : 'ip6'} daddr ${subnet} accept`,
  );
  return balancer(
    [network],
    [
      // What leaves the network, or comes from the machine, is not balanced, and fills no table.
      ['within_alone', ['type filter hook prerouting priority raw;', ...within, 'notrack']],
      ['to_services', ['type nat hook prerouting priority dstnat;', ...toServices]],
      ['as_this_node', ['type nat hook postrouting priority srcnat;', ...network.own.map(hiddenBehind)]],
    ],
  );
}

/** Whether the network has anything for `fallbackRules` to balance. */
export function hasFallback({ published, services }: KnownNetwork): boolean {
  return published === undefined && services.some(({ vips }) => vips.length > 0);
}

function hiddenBehind(own: string): string {
  return `meta nfproto ipv${familyOf(own)} ct status dnat snat ${isIpv4(own) ? 'ip' : 'ip6'} to ${bare(own)}`;
}

const toServices = FAMILIES.map(
  ({ family, name }) => `meta l4proto { tcp, udp, sctp } ${name} daddr vmap @services${family}`,
);

/** A chain for each service and family, the maps that lead there, and the chains at hooks. */
function balancer(
  networks: readonly KnownNetwork[],
  hooked: ReadonlyArray<readonly [string, readonly string[]]>,
): RuleSet {
  const services = networks.flatMap((network) => network.services.map((service) => ({ network, service })));
  const chains = new Map(hooked);
  for (const { network, service } of services)
    for (const { family, name } of FAMILIES)
      if (vipsOf(service, family).length > 0)
        chains.set(chainOf(network, service, family), balanced(service, family, name));
  const sets = FAMILIES.map(({ family, type }) => {
    const elements = services.flatMap(({ network, service }) =>
      vipsOf(service, family).map((vip) => `${vip} : goto ${chainOf(network, service, family)}`),
    );
    return [`services${family}`, { kind: 'map', type: `${type} : verdict`, elements }] as const;
  });
  return { family: 'inet', sets: new Map(sets), chains };
}

function vipsOf({ vips }: KnownService, family: 4 | 6): readonly string[] {
  return vips.map(bare).filter((vip) => familyOf(vip) === family);
}

function chainOf({ id }: KnownNetwork, service: KnownService, family: 4 | 6): string {
  return `to_${id}_${service.id}_${family}`;
}

/** Without tasks the address itself is reached, where nobody listens: who asks hears so at once. */
function balanced(service: KnownService, family: 4 | 6, name: string): readonly string[] {
  const target = targetText(service, family);
  return target === undefined ? [] : [`dnat ${name} to ${target}`];
}

/** One of the tasks, as nft chooses it for each connection; nothing without tasks. */
export function targetText({ balance, backends }: Spread, family: 4 | 6): string | undefined {
  const targets = backends
    .flatMap((addresses) => addresses.filter((address) => familyOf(address) === family).slice(0, 1))
    .map(bare)
    .sort();
  if (targets.length === 0) return undefined;
  const choices = targets.map((target, at) => `${at} : ${target}`).join(', ');
  const count = `mod ${targets.length}`;
  const chosen = {
    'round-robin': `numgen inc ${count}`,
    random: `numgen random ${count}`,
    // With the same seed everywhere, a client finds its task through any node.
    source: `jhash ${family === 4 ? 'ip' : 'ip6'} saddr ${count} seed 0x1`,
  }[balance];
  return `${chosen} map { ${choices} }`;
}
