/** The DNS zone that the ingress nodes serve. See docs/design/domain-failover.md#the-dns-zone. */
import { formatList } from '../../base/index.ts';
import { commandOf } from '../../commands/index.ts';
import { unicastAddress } from '../address/unicast.ts';
import type { SwarmSpec } from '../cluster/cluster.ts';
import { modelError } from '../errors.ts';
import type { NodeId } from '../ids.ts';
import { isPrivateName, publicAddressesType } from '../labels/ingress-value-types.ts';
import { labelValue } from '../labels/lookup.ts';
import { isPublicAddress } from '../node/data-path.ts';
import type { Node } from '../node/node.ts';
import type { ZoneReport } from '../node/proxy-report.ts';
import { candidateNodes } from './floating-address.ts';
import { type DnsZone, isIngressNode, proxySettings, type ZoneNode } from './settings.ts';

/** The node label with the addresses at which visitors reach a node, if they differ from its advertised address. */
export const PUBLIC_ADDRESS_LABEL = 'ruche.public-address';

export const DNS_PORT = 53;

/** How long resolvers may cache the addresses of the proxies, in seconds. */
export const ZONE_TTL_SECONDS = 5;

/** The time from a drain until resolvers have dropped the node. The name servers need up to two seconds to apply it. */
export const ZONE_WITHDRAWAL_MS = ZONE_TTL_SECONDS * 1_000 + 3_000;

const DEFAULT_NAME_SERVERS = 3;
const SERVERS_LABEL = 'ruche.ingress.dns-servers';

/** Whether a host name or a wildcard is the zone's own name, or below it. */
export function isInZone(host: string, zone: string): boolean {
  return host === zone || host.endsWith(`.${zone}`);
}

/** The name depends on nothing but the node's ID, so that a change of one server does not rename the others. */
export function nameServerHost(zone: string, id: NodeId): string {
  return `ns-${id.slice(0, 6)}.${zone}`;
}

/**
 * Returns at most one IPv4 and one IPv6 address at which visitors reach a node. A private address counts in a public zone
 * only if the label names it, because it would pass the health checks of the other nodes and still fail for every visitor.
 */
export function publicAddressesOf(node: Node, zone: string): readonly string[] {
  const label = node.Spec.Labels?.[PUBLIC_ADDRESS_LABEL];
  if (label !== undefined) return publicAddressesType.parse(label) ?? [];
  const advertised = unicastAddress(node.Status.Addr ?? '');
  return advertised !== undefined && (isPublicAddress(advertised) || isPrivateName(zone)) ? [advertised] : [];
}

/** Returns the ingress nodes that belong in the zone: its name servers, and the oldest others. Some may lack a public address. */
export function zoneMembers(spec: SwarmSpec | undefined, nodes: readonly Node[]): readonly Node[] {
  if (proxySettings(spec)?.ZoneName === undefined) return [];
  const serverIds = labelValue(spec ?? {}, SERVERS_LABEL) ?? [];
  const servers = nodes.filter((node) => serverIds.includes(node.ID) && isIngressNode(spec, node));
  return [...new Set([...candidateNodes(spec, nodes), ...servers])];
}

/** Returns what the name servers serve, or `undefined` if the ingress has no zone. */
export function dnsZoneOf(spec: SwarmSpec | undefined, nodes: Iterable<Node>): DnsZone | undefined {
  const Name = proxySettings(spec)?.ZoneName;
  if (spec === undefined || Name === undefined) return undefined;
  const serverIds = labelValue(spec, SERVERS_LABEL) ?? [];
  const members = zoneMembers(spec, [...nodes]).map(
    (node): ZoneNode => ({
      ID: node.ID,
      Addresses: publicAddressesOf(node, Name),
      IsDrained: node.Spec.Availability === 'drain',
      IsNameServer: serverIds.includes(node.ID),
    }),
  );
  return { Name, Nodes: members.filter(({ Addresses }) => Addresses.length > 0) };
}

/** Returns what a node has reported about a zone, unless the node is down. */
export function zoneReportOf(node: Node | undefined, zone: string): ZoneReport | undefined {
  const report = node?.Description?.Internal?.Proxy?.Zone;
  return node?.Status.State === 'ready' && report?.Name === zone ? report : undefined;
}

/**
 * Returns a swarm spec with the name servers of its zone. They are chosen once and then stored, because each change
 * needs a change of the delegation.
 *
 * @throws {RucheError} `spec-unusable` if the update changes the zone or its servers, and those cannot serve it, or if it
 *   stops all the servers to which the zone is delegated.
 */
export function withNameServers(before: SwarmSpec, after: SwarmSpec, allNodes: Iterable<Node>): SwarmSpec {
  const nodes = [...allNodes];
  const completed = chooseNameServers(before, after, nodes);
  checkDelegatedServerRemains(dnsZoneOf(before, nodes), dnsZoneOf(completed, nodes), nodes);
  return completed;
}

/**
 * A former name server stops at once, while resolvers know only the servers in the delegation. Without one of those, no name
 * would resolve until the user has changed the parent zone, and its old records have expired.
 */
function checkDelegatedServerRemains(before: DnsZone | undefined, after: DnsZone | undefined, nodes: readonly Node[]) {
  if (before === undefined || before.Name !== after?.Name) return;
  // The report of any name server counts, so that one of them cannot prevent its own replacement.
  const reporters = nodes.filter(({ ID }) => before.Nodes.some((node) => node.ID === ID && node.IsNameServer));
  const delegated = reporters.flatMap((node) => zoneReportOf(node, before.Name)?.Delegation ?? []);
  const delegatedServers = ({ Nodes }: DnsZone) => {
    const servers = Nodes.filter(
      ({ IsNameServer, Addresses }) => IsNameServer && Addresses.some((address) => delegated.includes(address)),
    );
    return nodes.filter(({ ID, Status }) => Status.State === 'ready' && servers.some((server) => server.ID === ID));
  };
  const current = delegatedServers(before);
  if (current.length === 0 || delegatedServers(after).length > 0) return;
  const names = current.map(({ ID, Description }) => Description?.Hostname ?? ID).sort();
  throw modelError('spec-unusable', {
    reason: `no name in ${before.Name} would resolve, because it is delegated to ${formatList(names)}: keep one of its name servers until you have added the new ones at your DNS provider`,
  });
}

function chooseNameServers(before: SwarmSpec, after: SwarmSpec, nodes: readonly Node[]): SwarmSpec {
  const zone = proxySettings(after)?.ZoneName;
  if (zone === undefined) return after;
  const canServe = (node: Node) => isIngressNode(after, node) && publicAddressesOf(node, zone).length > 0;
  const requested = labelValue(after, SERVERS_LABEL) ?? [];
  const isNewList = after.Labels?.[SERVERS_LABEL] !== before.Labels?.[SERVERS_LABEL];
  const unusable = isNewList ? requested.filter((id) => !nodes.some((node) => node.ID === id && canServe(node))) : [];
  if (unusable.length > 0) {
    const names = unusable.map((id) => nodes.find(({ ID }) => ID === id)?.Description?.Hostname ?? id);
    throw unusableServers(`${formatList(names)} cannot serve ${zone}`);
  }
  if (nodes.some((node) => requested.includes(node.ID) && canServe(node))) return after;

  const usable = candidateNodes(after, nodes).filter((node) => node.Status.State === 'ready' && canServe(node));
  const chosen = usable.slice(0, DEFAULT_NAME_SERVERS).map(({ ID }) => ID);
  if (chosen.length > 0) return { ...after, Labels: { ...after.Labels, [SERVERS_LABEL]: chosen.join(',') } };
  // The status reports a zone that has lost its servers. That must not block unrelated updates.
  if (!isNewList && zone === proxySettings(before)?.ZoneName) return after;
  throw unusableServers(`no node can serve ${zone}`);
}

function unusableServers(problem: string): Error {
  return modelError('spec-unusable', {
    reason: `${problem}: a name server must be an ingress node with a public address. If it advertises a private one, run: ${commandOf({ Kind: 'set-node-label', Label: PUBLIC_ADDRESS_LABEL, Value: 'ADDRESS', Node: 'NODE' })}`,
  });
}
