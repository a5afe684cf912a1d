import type { EndpointRecord, NodeId, TaskInNetwork } from '../../model/index.ts';
import { endpointRecordKey } from '../../model/index.ts';
import { type DesiredNetwork, type DesiredNetworks, NO_VXLAN } from './desired-state.ts';
import { isIpv4, rangesOverlap, stripPrefixLength } from './names.ts';
import { NAME_SERVER } from './uplink.ts';

/**
 * A probe is a TCP connection attempt from the host to a node's address on an overlay network. Nothing listens on the
 * port, so that node's kernel responds with a reset. The source is the one host address that every sandbox can reach.
 */
export const PROBE = { source: NAME_SERVER, port: 9 } as const;

/** The nft expression that matches probes as they enter a sandbox from the host. */
export const PROBE_MATCH = `iifname "gw" ip saddr ${PROBE.source} tcp dport ${PROBE.port}`;

/** The addresses of a peer and of this node on a network that they share. */
export interface ProbePath {
  readonly peer: string;
  readonly self: string;
}

/** Returns the sandbox rules that give probes the node's address, so that the responses find their way back. */
export function probeSnatRules({ nodeAddresses }: DesiredNetwork): readonly string[] {
  return nodeAddresses.filter(isIpv4).map((address) => `${PROBE_MATCH} snat ip to ${stripPrefixLength(address)}`);
}

/**
 * Returns the sandbox rules that exempt other nodes' probes and their responses from connection tracking. A node with a
 * full conntrack table would otherwise seem dead, and its working connections would be reset.
 */
export function untrackedProbeRules({ nodeAddresses, vxlanId }: DesiredNetwork): {
  readonly prerouting: readonly string[];
  readonly chains: ReadonlyArray<readonly [string, readonly string[]]>;
} {
  const cidr = nodeAddresses.find(isIpv4);
  if (cidr === undefined || vxlanId === NO_VXLAN) return { prerouting: [], chains: [] };
  const address = stripPrefixLength(cidr);
  const responses = `ip saddr ${address} tcp sport ${PROBE.port} oifname "br0" notrack`;
  return {
    prerouting: [`ip daddr ${address} tcp dport ${PROBE.port} iifname "br0" notrack accept`],
    chains: [['probe_responses', ['type filter hook output priority raw;', responses]]],
  };
}

/** A node probes at least this many peers if it knows them, so that it can tell its own faults from those of a peer. */
const MIN_PEERS = 8;

/** Returns the paths to each node that runs tasks on this node's networks, and to a few other nodes on them. */
export function probePaths({ networks, hostRoutes = [] }: DesiredNetworks): ReadonlyMap<NodeId, readonly ProbePath[]> {
  const withTasks = new Map<NodeId, ProbePath[]>();
  const all = new Map<NodeId, ProbePath[]>();
  for (const { nodeAddresses, remote, subnets } of networks) {
    const self = nodeAddresses.find(isIpv4);
    // The host has no route into a subnet that overlaps its own routes.
    if (self === undefined || subnets.some((subnet) => hostRoutes.some((range) => rangesOverlap(range, subnet))))
      continue;
    const add = (paths: Map<NodeId, ProbePath[]>, nodeId: NodeId | undefined, addresses: readonly string[] = []) => {
      const peer = addresses.find(isIpv4);
      if (nodeId === undefined || peer === undefined) return;
      const path = { peer: stripPrefixLength(peer), self: stripPrefixLength(self) };
      paths.set(nodeId, [...(paths.get(nodeId) ?? []), path]);
    };
    for (const [nodeId, gateway] of new Map(remote.map(({ nodeId, gateway }) => [gateway && nodeId, gateway])))
      add(withTasks, nodeId, gateway);
    const nodes = remote.filter(({ gateway }) => gateway === undefined);
    for (const { nodeId, addresses } of nodes.slice(0, MIN_PEERS)) add(all, nodeId, addresses);
  }
  const others = [...all].filter(([nodeId]) => !withTasks.has(nodeId));
  return new Map([...withTasks, ...others.slice(0, Math.max(0, MIN_PEERS - withTasks.size))]);
}

/**
 * Marks the tasks on unreachable nodes as not serving, which removes them from load balancers and DNS. A service that
 * would have no backend left keeps all of them, because the fault may be on this node.
 */
export function withoutUnreachableBackends(
  records: ReadonlyMap<string, EndpointRecord>,
  unreachable: ReadonlySet<NodeId>,
): ReadonlyMap<string, EndpointRecord> {
  if (unreachable.size === 0) return records;
  const serving = [...records.values()].filter(
    (record): record is TaskInNetwork => record.Kind === 'task' && record.IsServing,
  );
  const result = new Map(records);
  for (const backends of Map.groupBy(serving, ({ Network, ServiceID }) => `${Network} ${ServiceID}`).values()) {
    const lost = backends.filter(({ NodeID }) => unreachable.has(NodeID));
    if (lost.length === backends.length) continue;
    for (const task of lost) result.set(endpointRecordKey(task), { ...task, IsServing: false });
  }
  return result;
}
