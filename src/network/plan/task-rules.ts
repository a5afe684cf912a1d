import type { LocalTask } from './desired-state.ts';
import { DOCKER_NAME_SERVER, servesDockerNameServer } from './docker-dns-address.ts';
import { isIpv4 } from './names.ts';
import { type PublishedLink, taskReplyChains } from './reply-routing.ts';
import type { RuleSet } from './rules.ts';
import { NAME_SERVER } from './uplink.ts';

/**
 * Returns the rules for a task's namespace. They depend only on the task's own endpoints, so they do not change when
 * other tasks come and go. They have no sets, because `TaskTables` cannot copy those.
 *
 * @param ingressSubnets The subnets of the ingress network. Empty if the task is not on it, or without tproxy support.
 * @param publishedLink Undefined if the task publishes no ports.
 */
export function taskRules(
  endpoints: readonly LocalTask[],
  ingressSubnets: readonly string[],
  publishedLink?: PublishedLink,
): RuleSet {
  const dnsRules = endpoints.flatMap(dnsRulesOf);
  const chains = new Map<string, readonly string[]>(publishedLink && taskReplyChains(publishedLink));
  const replacesEngineResolver = endpoints.some((task) => task.hasEngineResolver && servesDockerNameServer(task));
  // A Docker Engine redirects the same queries at priority -100, and the first translation wins.
  const priority = replacesEngineResolver ? -101 : -100;
  if (dnsRules.length > 0) chains.set('to_dns', [`type nat hook output priority ${priority};`, ...dnsRules]);
  if (replacesEngineResolver) chains.set('dns_zone', dnsZoneRules);
  if (endpoints.some(({ otherNameServers }) => otherNameServers)) chains.set('dns_source', dnsSourceRules);
  if (ingressSubnets.length > 0) chains.set('time_wait_reuse', timeWaitReuseRules(ingressSubnets));
  return { family: 'inet', sets: new Map(), chains };
}

/** Returns the rules that redirect a task's DNS queries to the node, if this endpoint has the route to the DNS server. */
function dnsRulesOf(task: LocalTask): readonly string[] {
  const forDocker = servesDockerNameServer(task) ? redirectQueries(`ip daddr ${DOCKER_NAME_SERVER}`) : [];
  return [...forDocker, ...dnsRedirectRules(task)];
}

function redirectQueries(match: string): readonly string[] {
  return ['udp', 'tcp'].map((protocol) => `${match} ${protocol} dport 53 dnat ip to ${NAME_SERVER}`);
}

/**
 * Returns the rules that redirect DNS queries to the node, for a container whose DNS servers can no longer be changed.
 * The node forwards the queries that it cannot resolve. Only queries that would leave through a gateway are
 * redirected, so a server on one of the container's own links is unaffected.
 */
function dnsRedirectRules({ otherNameServers = [] }: LocalTask): readonly string[] {
  return otherNameServers.flatMap((server) => redirectQueries(`ip daddr ${server} rt ip nexthop != ${server}`));
}

/**
 * A query that a task sends before its rules exist leaves a conntrack entry with the engine's translation. nginx keeps its socket,
 * so each retry would use that entry and keep it alive. In another zone, the next packet starts a new flow.
 */
const dnsZoneRules = [
  'type filter hook output priority raw;',
  ...['udp', 'tcp'].map((protocol) => `ip daddr ${DOCKER_NAME_SERVER} ${protocol} dport 53 ct original zone set 53`),
];

/** A redirected query has the source address of the container's default route, which is on another network. */
const dnsSourceRules = ['type nat hook postrouting priority srcnat;', `ip daddr ${NAME_SERVER} masquerade`];

/**
 * Returns the chain that makes a new ingress connection end the TIME_WAIT state of an earlier one with the same ports.
 *
 * A client that connects through several nodes, such as an external load balancer, uses independent sequence numbers
 * and timestamps for each node. The task would mistake about half of those SYNs for strays from the old connection, and
 * the client would retry up to seconds later. Ending TIME_WAIT is the only effect of `tproxy` on a non-transparent
 * server, and a transparent server receives its own traffic anyway.
 */
function timeWaitReuseRules(subnets: readonly string[]): readonly string[] {
  // The chain runs after the task's own rules.
  return [
    'type nat hook prerouting priority 0;',
    ...subnets
      .filter(isIpv4)
      .map((subnet) => `ct state new tcp flags syn / syn,ack ip daddr ${subnet} tproxy ip to ip daddr`),
  ];
}
