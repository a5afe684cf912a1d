import { formatList } from '../base/index.ts';
import { type DnsZoneStatus, quoteCommand } from '../contract/index.ts';
import {
  DNS_PORT,
  type DnsZone,
  dnsZoneOf,
  type Node,
  type NodeId,
  nameOf,
  nameServerHost,
  PUBLIC_ADDRESS_LABEL,
  parseAddress,
  publicAddressesOf,
  type ZoneNode,
  type ZoneReport,
  zoneMembers,
  zoneReportOf,
} from '../model/index.ts';
import type { View } from '../store/index.ts';

const CHOOSE_SERVERS = `run ${quoteCommand({ Kind: 'choose-name-servers' })}`;
const SEE_RECORDS = `${quoteCommand({ Kind: 'inspect-ingress' })} lists the records`;

/** A node in the answers. Only a name server that is up has a report. */
interface Member extends ZoneNode {
  readonly name: string;
  /** Whether the node is up, and reports a proxy that should pass health checks. */
  readonly isHealthy: boolean;
  readonly report: ZoneReport | undefined;
}

/** Returns the state of the zone according to its name servers that are up, or `undefined` if the ingress has no zone. */
export function dnsZoneStatus(view: View): DnsZoneStatus | undefined {
  const spec = view.cluster()?.Spec;
  const zone = dnsZoneOf(spec, view.list('node'));
  if (zone === undefined) return undefined;
  const members = zone.Nodes.flatMap((node) => memberOf(view, zone, node)).sort((a, b) => a.name.localeCompare(b.name));
  const servers = members.filter(({ IsNameServer }) => IsNameServer);
  const delegated = servers.find(({ report }) => report?.Delegation !== undefined)?.report?.Delegation;
  const delegationProblem = delegated && describeDelegation(zone.Name, servers, delegated);
  const withoutAddress = zoneMembers(spec, [...view.list('node')]).filter(
    (node) => publicAddressesOf(node, zone.Name).length === 0,
  );
  return {
    Name: zone.Name,
    Delegation: delegationState(delegated, delegationProblem),
    Records: servers.flatMap((server) => recordsOf(zone.Name, server)),
    Nodes: members.map((member) => ({
      ID: member.ID,
      Name: member.name,
      Addresses: [...member.Addresses],
      State: stateOf(member, servers),
      ...(member.IsNameServer && { NameServer: nameServerState(member) }),
      Delegated: delegated ? member.Addresses.some((address) => delegated.includes(address)) : member.IsNameServer,
    })),
    Problems: [
      ...serverProblems(zone.Name, servers, members),
      ...(delegationProblem === undefined ? [] : [delegationProblem]),
      ...members.flatMap((member) => reachabilityProblems(zone.Name, member, servers)),
      ...addressProblems(zone.Name, withoutAddress),
      ...familyProblems(zone.Name, servers, members),
    ],
  };
}

const displayName = (node: Node) => nameOf('node', node) || node.ID;

function memberOf(view: View, zone: DnsZone, member: ZoneNode): readonly Member[] {
  const node = view.get('node', member.ID);
  if (node === undefined) return [];
  const { Ports = [], HealthProblem } = node.Description?.Internal?.Proxy ?? {};
  const isHealthy = node.Status.State === 'ready' && Ports.length > 0 && HealthProblem === undefined;
  return [{ ...member, name: displayName(node), isHealthy, report: zoneReportOf(node, zone.Name) }];
}

function recordsOf(zone: string, { ID, Addresses }: Member): DnsZoneStatus['Records'] {
  const host = nameServerHost(zone, ID);
  const glue = Addresses.map((Value) => ({ Name: host, Type: Value.includes(':') ? 'AAAA' : 'A', Value }) as const);
  return [{ Name: zone, Type: 'NS', Value: host }, ...glue];
}

function nameServerState({ report }: Member): 'running' | 'starting' | 'failing' | 'down' {
  if (report === undefined) return 'down';
  if (report.Problem !== undefined) return 'failing';
  return report.IsServing ? 'running' : 'starting';
}

function stateOf(member: Member, servers: readonly Member[]): DnsZoneStatus['Nodes'][number]['State'] {
  if (member.IsDrained) return 'drained';
  const reports = reportsAbout(member.ID, servers);
  if (reports.length === 0) return member.isHealthy ? 'healthy' : 'unhealthy';
  return failingAddresses(member, reports, 'Unhealthy').length < member.Addresses.length ? 'healthy' : 'unhealthy';
}

function reportsAbout(id: NodeId, servers: readonly Member[]): readonly ZoneReport[] {
  return servers.flatMap(({ ID, report }) => (ID !== id && report?.IsServing ? report : []));
}

/** An address counts only if it fails for all other name servers, because a single one may itself lack a route. */
function failingAddresses({ Addresses }: Member, reports: readonly ZoneReport[], check: 'Unhealthy' | 'Silent') {
  return reports.length === 0
    ? []
    : Addresses.filter((each) => reports.every((report) => report[check].includes(each)));
}

function delegationState(
  delegated: readonly string[] | undefined,
  problem: string | undefined,
): DnsZoneStatus['Delegation'] {
  if (delegated === undefined) return 'unknown';
  if (delegated.length === 0) return 'missing';
  return problem === undefined ? 'correct' : 'wrong';
}

/** Compares addresses instead of names, so that users can choose their own names for the servers. */
function describeDelegation(zone: string, servers: readonly Member[], delegated: readonly string[]) {
  if (delegated.length === 0) return `${zone} is not delegated yet: add it at your DNS provider. ${SEE_RECORDS}`;
  const foreign = delegated.filter((address) => !servers.some(({ Addresses }) => Addresses.includes(address)));
  const omitted = servers.filter(({ Addresses }) => !Addresses.some((address) => delegated.includes(address)));
  const steps: string[] = [];
  if (foreign.length > 0) steps.push(`remove ${formatList(foreign)}, whose owner can answer for the zone`);
  if (omitted.length > 0) steps.push(`add ${formatList(omitted.map(({ name }) => name))}`);
  if (steps.length === 0) return undefined;
  return `the delegation of ${zone} must change at your DNS provider: ${steps.join(', and ')}. ${SEE_RECORDS}`;
}

function serverProblems(zone: string, servers: readonly Member[], members: readonly Member[]): string[] {
  if (servers.length === 0) return [`${zone} has no name server: ${CHOOSE_SERVERS}`];
  const problems: string[] = [];
  if (servers.length === 1 && members.length > 1)
    problems.push(`${zone} depends on ${servers[0]?.name}, which is its only name server: ${CHOOSE_SERVERS}`);
  for (const [problem, failing] of Map.groupBy(servers, ({ report }) => report?.Problem))
    if (problem !== undefined)
      problems.push(
        `the name server of ${zone} is failing on ${formatList(failing.map(({ name }) => name))}: ${problem}`,
      );
  return problems;
}

/** Finds the firewalls and the wrong addresses that keep visitors from a node that seems to work. */
function reachabilityProblems(zone: string, member: Member, servers: readonly Member[]): string[] {
  if (!member.isHealthy) return [];
  const reports = reportsAbout(member.ID, servers);
  const unhealthy = failingAddresses(member, reports, 'Unhealthy');
  const silent = member.report?.IsServing ? failingAddresses(member, reports, 'Silent') : [];
  const advice = `in its firewall, or correct its label ${PUBLIC_ADDRESS_LABEL}`;
  const problems: string[] = [];
  if (unhealthy.length > 0)
    problems.push(
      `the name servers of ${zone} cannot reach the proxy of ${member.name} at ${formatList(unhealthy)}: open the HTTP port ${advice}`,
    );
  if (silent.length > 0)
    problems.push(
      `the name server on ${member.name} does not respond at ${formatList(silent)}: open port ${DNS_PORT} for UDP and TCP ${advice}`,
    );
  return problems;
}

function addressProblems(zone: string, nodes: readonly Node[]): string[] {
  if (nodes.length === 0) return [];
  const names = formatList(nodes.map(displayName).sort());
  const commands = nodes.map((node) =>
    quoteCommand({ Kind: 'set-public-address', NodeID: node.ID, Name: displayName(node) }),
  );
  return [`${zone} leaves out ${names} for lack of a public address: run ${formatList(commands.sort())}`];
}

/**
 * gdnsd treats IPv4 and IPv6 separately, and answers with all addresses of a family if none of them passes its check. A name server
 * that cannot use a family therefore keeps the addresses of dead and drained nodes in its answers.
 */
function familyProblems(zone: string, servers: readonly Member[], members: readonly Member[]): string[] {
  return ([4, 6] as const).flatMap((family) => {
    const hasFamily = ({ Addresses }: Member) => Addresses.some((address) => parseAddress(address)?.family === family);
    const lacking = servers.filter((server) => !hasFamily(server)).map(({ name }) => name);
    if (lacking.length === 0 || !members.some(hasFamily)) return [];
    return `${zone} may keep leading visitors to a dead server over IPv${family}, because not all name servers have such an address: add one to the label ${PUBLIC_ADDRESS_LABEL} of ${formatList(lacking)}, or remove those of the other nodes`;
  });
}
