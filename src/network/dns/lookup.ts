import { type PublishedPortRecord, parsePrefix, type ServiceId } from '../../model/index.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { type Answer, codes, labelsOf, nameData, type Query, types, wireName } from './message.ts';
import type { DnsClient, DnsRecords } from './records.ts';
import { addressesOf, endsWithTaskId, type NameOwners, taskDnsName, type Zone, type ZoneTask } from './zone.ts';

export const nxDomain: Answer = { code: codes.nxDomain, records: [] };
/** The answer when no upstream server responds. */
export const serverFailure: Answer = { code: codes.serverFailure, records: [] };

/** The answer that makes a client's resolver try its next server. */
export const refused: Answer = { code: codes.refused, records: [] };

const REVERSE = wireName('arpa');
const SRV_PROTOCOLS = ['_tcp', '_udp', '_sctp'];
const UNDERSCORE = '_'.charCodeAt(0);

/**
 * Answers a query from a local task, or returns `undefined` if the query must be forwarded. Names that can
 * only belong to the cluster are never forwarded, even if they do not exist. This is a hot path (see the `dns`
 * benchmark).
 */
export function lookup(recordStore: DnsRecords, client: DnsClient, query: Query): Answer | undefined {
  const { name, type } = query;
  if (!query.isInternet) return undefined;
  // These come first, because an alias can have the same form.
  const srvAnswer = name.charCodeAt(1) === UNDERSCORE ? lookupSrv(recordStore, client, query) : undefined;
  const answer = srvAnswer ?? (name.endsWith(REVERSE) ? lookupPtr(client.zones, query) : undefined);
  if (answer !== undefined) return answer;
  const owners = findOwners(client, name);
  if (owners !== undefined) {
    const records = addressesOf(owners).filter((record) => record.type === type);
    return { code: codes.noError, records, isOrdered: owners.self !== undefined };
  }
  // This is the name of a task that no longer exists.
  return endsWithTaskId(name) ? nxDomain : undefined;
}

/** A name to look up in one zone. */
interface Search {
  readonly zone: Zone;
  readonly name: string;
  readonly self: DnsClient['self'];
}

/**
 * Searches the client's networks for a name, as it is and as `NAME.NETWORK`. Any stack on a shared network can choose any alias,
 * so the first of these rules that applies decides:
 *
 * 1. The client's own stack has the name. It keeps a hostname while no ready task answers for it.
 * 2. The name has the form `NAME.NETWORK`. Only that network is searched, even while nothing in it has the name.
 * 3. The cluster has assigned the name to a service or a task. Only its stack is searched.
 * 4. The first network that has the name wins.
 */
function findOwners({ zones, stack, self }: DnsClient, name: string): NameOwners | undefined {
  const plain: Search[] = [];
  const qualified: Search[] = [];
  for (const zone of zones) {
    if (!zone.servesNames) continue;
    plain.push({ zone, name, self });
    const shortName = zone.withoutNetworkName(name);
    if (shortName !== undefined) qualified.push({ zone, name: shortName, self }, { zone, name, self });
  }
  const own = stack === undefined ? undefined : (firstOwners(plain, stack) ?? firstOwners(qualified, stack));
  if (own !== undefined) return own;
  const searches = qualified.length > 0 ? qualified : plain;
  const foreign = firstOwners(searches, assignedStack(searches));
  if (foreign === undefined || stack === undefined) return foreign;
  const isReserved = [...plain, ...qualified].some((search) => search.zone.isHostnameOf(stack, search.name));
  return isReserved ? undefined : foreign;
}

function firstOwners(searches: readonly Search[], stack: string | undefined): NameOwners | undefined {
  for (const { zone, name, self } of searches) {
    const owners = zone.find(name, stack, self);
    if (owners !== undefined) return owners;
  }
  return undefined;
}

function assignedStack(searches: readonly Search[]): string | undefined {
  for (const { zone, name } of searches) {
    const stack = zone.stackWithAssignedName(name);
    if (stack !== undefined) return stack;
  }
  return undefined;
}

/** Answers an SRV query such as `_http._tcp.web`, whose first label is a port's name or published number. */
function lookupSrv(recordStore: DnsRecords, client: DnsClient, { name, type }: Query): Answer | undefined {
  const [port = '', protocol = '', ...host] = labelsOf(name);
  const matches = ({ Name, Protocol, PublishedPort }: PublishedPortRecord) =>
    protocol === `_${Protocol}` && (port === `_${PublishedPort}` || port === `_${Name?.toLowerCase()}`);
  if (!SRV_PROTOCOLS.includes(protocol)) return undefined;
  // An SRV record names its targets, and those are the same for every client.
  const owners = findOwners({ ...client, self: undefined }, wireName(host.join('.')));
  if (owners === undefined) return undefined;
  const records = srvTargets(owners, host.join('.')).flatMap(({ service, target }) =>
    recordStore
      .portsOf(service)
      .filter(matches)
      .map(({ TargetPort }) => ({ type: types.SRV, data: srvData(TargetPort, target) })),
  );
  return records.length === 0 ? nxDomain : { code: codes.noError, records: type === types.SRV ? records : [] };
}

interface Target {
  readonly service: ServiceId;
  readonly target: string;
}

/** Returns each service that has a VIP, and the tasks of all other owners. */
function srvTargets(owners: NameOwners, host: string): readonly Target[] {
  const taskTargets = (tasks: Iterable<ZoneTask>): readonly Target[] =>
    [...tasks].map((task) => ({ service: task.record.ServiceID, target: taskDnsName(task) ?? '' }));
  const serviceTargets = owners.services.flatMap(({ record, vips, tasks }) =>
    record !== undefined && vips.length > 0 ? [{ service: record.ID, target: host }] : taskTargets(tasks.values()),
  );
  return [...serviceTargets, ...taskTargets(owners.tasks)];
}

// SRV record data: | u16 priority | u16 weight | u16 port | name |
function srvData(port: number, target: string): Buffer {
  const head = Buffer.alloc(6);
  head.writeUInt16BE(port, 4);
  return Buffer.concat([head, nameData(target)]);
}

/** Answers a reverse query such as `4.3.2.1.in-addr.arpa`. Queries about the task's networks are never forwarded. */
function lookupPtr(networks: readonly Zone[], { name, type }: Query): Answer | undefined {
  const text = addressFromReverseName(labelsOf(name));
  const address = parsePrefix(`${text}/${text.includes(':') ? 128 : 32}`);
  if (address === undefined) return undefined;
  for (const network of networks) {
    const owner = network.servesNames ? network.nameOf(text) : undefined;
    if (owner !== undefined)
      return { code: codes.noError, records: type === types.PTR ? [{ type, data: nameData(owner) }] : [] };
  }
  return text === NAME_SERVER || networks.some((network) => network.containsAddress(address)) ? nxDomain : undefined;
}

/** Converts a reverse DNS name to its address. Returns an empty string if the name is not a complete address. */
function addressFromReverseName(labels: readonly string[]): string {
  const [, zone, ...digits] = labels.toReversed();
  if (zone === 'in-addr' && digits.length === 4) return digits.join('.');
  if (zone === 'ip6' && digits.length === 32) return digits.join('').match(/.{4}/g)?.join(':') ?? '';
  return '';
}
