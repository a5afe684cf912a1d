import { batch, type ProgramBatch } from './commands.ts';
import type { DesiredNetwork, DesiredNetworks } from './desired-state.ts';
import { changedElements } from './memoize.ts';
import { familyOf, HOST_NAMESPACE, LINK_PREFIX, sandboxName, stripPrefixLength } from './names.ts';
import { uplinkAddresses } from './uplink.ts';

/**
 * Returns the commands that delete the conntrack entries that became stale between two states. A client of a stopped
 * task then fails immediately instead of timing out after minutes. A UDP flow keeps its first destination for as long
 * as packets arrive, even if it had no backend, so its entry is deleted to rebalance it. There is at most one
 * batch for each changed network and one for the host.
 */
export function flushStaleConnections(
  before: DesiredNetworks | undefined,
  after: DesiredNetworks,
): readonly ProgramBatch[] {
  const earlier = new Map(before?.networks.map((network) => [network.id, network]));
  const inSandboxes = after.networks.flatMap((network) => {
    const previous = earlier.get(network.id);
    if (previous === undefined || previous === network) return [];
    return deleteFlows(sandboxName(after.owner, network.id), staleFlows(previous, network));
  });
  // conntrack fails if no entry matches.
  const onHost = [...staleUdpFlows(before, after), ...staleDataPathFlows(before, after)].map(
    (command) => `${command} > /dev/null 2>&1 || :`,
  );
  return [...inSandboxes, ...batch('sh', HOST_NAMESPACE, onHost)];
}

/**
 * Returns the addresses of the other members of each service that has got a new primary. Without an earlier state, every primary
 * is new, because the change may have happened while the daemon was stopped.
 */
export function formerPrimaries(
  previous: DesiredNetwork | undefined,
  { primaries = [] }: DesiredNetwork,
): readonly string[] {
  const known = new Set(previous?.primaries?.map(({ taskId }) => taskId));
  return primaries.filter(({ taskId }) => !known.has(taskId)).flatMap(({ standbys }) => standbys);
}

/** The flows that are translated to an address. */
interface Flows {
  readonly address: string;
  readonly isUdpOnly: boolean;
}

function staleFlows(previous: DesiredNetwork, network: DesiredNetwork): readonly Flows[] {
  const [before, after] = changedParts(previous, network);
  const removed = taskAddresses(before).difference(taskAddresses(after));
  const udpOnly = [
    // `ConnectionResetter` needs the entries of TCP connections to find their clients.
    ...unreachableAddresses(after).difference(unreachableAddresses(before)),
    ...formerPrimaries(previous, network),
    ...(network.published === undefined ? servedAddresses(after).difference(servedAddresses(before)) : []),
    ...(servedPorts(network).isSubsetOf(servedPorts(previous)) ? [] : [uplinkAddresses(network).sandbox]),
  ];
  return [
    ...[...removed].map((address) => ({ address, isUdpOnly: false })),
    ...udpOnly.map((address) => ({ address, isUdpOnly: true })),
  ];
}

/** Returns both versions of a network with only the endpoints and services that differ. */
function changedParts(previous: DesiredNetwork, network: DesiredNetwork): readonly [DesiredNetwork, DesiredNetwork] {
  const tasks = changedElements(previous.tasks, network.tasks);
  const remote = changedElements(previous.remote, network.remote);
  const services = changedElements(previous.services, network.services);
  return [
    { ...previous, tasks: tasks[0], remote: remote[0], services: services[0] },
    { ...network, tasks: tasks[1], remote: remote[1], services: services[1] },
  ];
}

/** An awk program that prints the arguments for those stale addresses that appear as a reply source in the listing. */
const SELECT_USED_ADDRESSES = [
  '$1 == "stale" { stale["src=" $2] = $0; next }',
  '{ n = 0; for (i = 3; i <= NF; i++) if ($i ~ /^src=/ && ++n == 2) break;',
  'if ($i in stale) { sub(/^stale [^ ]+ /, "", stale[$i]); print stale[$i]; delete stale[$i] } }',
].join(' ');

/** Prints the script's input, and then the flows of each address family that the input names. Each listing scans the whole table. */
const LIST_FLOWS = `stale=$(cat); echo "$stale"; for family in ipv4 ipv6; do case $stale in *$family*) conntrack -L -f $family ;; esac; done`;

/**
 * The script of a `conntrack-used` batch. It reads lines of the form `stale ADDRESS ARGUMENTS` as data, and runs conntrack
 * with the arguments of each address that has flows.
 */
export const DELETE_USED_FLOWS_SCRIPT = `{ ${LIST_FLOWS}; } 2> /dev/null | awk '${SELECT_USED_ADDRESSES}' | xargs -r -L 1 conntrack > /dev/null`;

/**
 * Returns the batch that deletes flows. Each deletion scans the kernel's whole table. With several addresses, the
 * table is therefore listed first, and the addresses without flows are skipped.
 */
function deleteFlows(namespace: string, flows: readonly Flows[]): readonly ProgramBatch[] {
  const argumentsFor = ({ address, isUdpOnly }: Flows) =>
    `-D -f ${familyName(address)} -r ${address}${isUdpOnly ? ' -p udp' : ''}`;
  if (flows.length <= 1) return batch('conntrack', namespace, flows.map(argumentsFor));
  return batch(
    'conntrack-used',
    namespace,
    flows.map((flow) => `stale ${flow.address} ${argumentsFor(flow)}`),
  );
}

function familyName(address: string): string {
  return `ipv${familyOf(address)}`;
}

/** Returns the VIPs of the services that have backends. */
function servedAddresses({ services }: DesiredNetwork): Set<string> {
  return new Set(services.flatMap(({ vips, backends }) => (backends.length > 0 ? vips.map(stripPrefixLength) : [])));
}

function servedPorts({ published = [] }: DesiredNetwork): Set<number> {
  return new Set(
    published.flatMap((port) => (port.protocol === 'udp' && port.backends.length > 0 ? port.published : [])),
  );
}

/** Each `conntrack` command scans the kernel's whole table, which takes about 10 ms. */
const MAX_DELETIONS_BY_PORT = 32;

/**
 * An awk program that prints the commands that delete stale flows. Its input is the host's addresses, then lines of the
 * form `stale PORT DESTINATION`, and then the conntrack listing. If many ports have stale flows, it deletes all flows to
 * their destinations instead. The next packet of a flow that was still valid recreates its entry.
 */
const SELECT_STALE_FLOWS = [
  'NF == 1 { own[$1] = 1 }',
  '$1 == "stale" { stale[$2] = $3 }',
  '$1 == "udp" { port = substr($7, 7); to = substr($8 ~ /^src=/ ? $8 : $9, 5);',
  'if (!(port in stale) || !(stale[port] == to || stale[port] == "host" && to in own)) next;',
  'flow = to " --dport " port; if (!(flow in flows)) count++; flows[flow] = 1; destinations[to] = 1 }',
  `END { command = "conntrack -D -f ipv4 -p udp -r "; if (count > ${MAX_DELETIONS_BY_PORT})`,
  'for (to in destinations) print command to; else for (flow in flows) print command flow }',
].join(' ');

/**
 * Returns the command that deletes UDP flows to host ports whose destination has changed. It lists the flows once, so
 * its duration does not depend on the number of ports.
 */
function staleUdpFlows(before: DesiredNetworks | undefined, after: DesiredNetworks): readonly string[] {
  const [oldDestinations, newDestinations] = [
    udpPortDestinations(before ?? { networks: [], hostPorts: [] }),
    udpPortDestinations(after),
  ];
  const stale = [...new Set([...oldDestinations.keys(), ...newDestinations.keys()])].flatMap((port) => {
    const previous = oldDestinations.get(port);
    // If the port was not forwarded before, delete only the flows that the host itself received. Flows that an earlier
    // daemon forwarded, and flows to other hosts, are preserved.
    return previous === newDestinations.get(port) ? [] : `${port} ${previous?.split(':')[0] ?? 'host'}`;
  });
  if (stale.length === 0) return [];
  const input = `${LIST_HOST_ADDRESSES}; printf 'stale %s %s\\n' ${stale.join(' ')}; conntrack -L -f ipv4 -p udp`;
  return [`{ ${input}; } | awk '${SELECT_STALE_FLOWS}' | sh`];
}

/**
 * Returns the commands that delete flows that were translated to or from the data path port before its rules existed.
 * Those rules see only the first packet of a flow.
 */
function staleDataPathFlows(
  before: DesiredNetworks | undefined,
  { members, dataPath }: DesiredNetworks,
): readonly string[] {
  if (members.length === 0 || (before?.members.length ?? 0) > 0) return [];
  const all = `conntrack -D -f ${familyName(dataPath.address)} -p udp`;
  return [`${all} --reply-port-src ${dataPath.port} --dst-nat`, `${all} --reply-port-dst ${dataPath.port} --src-nat`];
}

const LIST_HOST_ADDRESSES = `ip -o -4 address | sed -nE '/ ${LINK_PREFIX}/!s/.* inet ([0-9.]+).*/\\1/p'`;

/** Returns the destination of each published UDP port. */
function udpPortDestinations({
  networks,
  hostPorts,
}: Pick<DesiredNetworks, 'networks' | 'hostPorts'>): ReadonlyMap<number, string> {
  const meshPorts = networks.flatMap((network) =>
    (network.published ?? []).map((port) => ({ ...port, destination: uplinkAddresses(network).sandbox })),
  );
  const ports = [
    ...hostPorts.map((port) => ({ ...port, destination: `${port.address}:${port.target}` })),
    ...meshPorts,
  ];
  return new Map(ports.filter(({ protocol }) => protocol === 'udp').map((port) => [port.published, port.destination]));
}

function unreachableAddresses({ remote }: DesiredNetwork): Set<string> {
  return new Set(
    remote.flatMap(({ addresses, isUnreachable }) => (isUnreachable ? addresses.map(stripPrefixLength) : [])),
  );
}

function taskAddresses({ tasks, remote }: DesiredNetwork): Set<string> {
  const remoteTasks = remote.filter(({ gateway }) => gateway !== undefined);
  return new Set([...tasks, ...remoteTasks].flatMap(({ addresses }) => addresses.map(stripPrefixLength)));
}
