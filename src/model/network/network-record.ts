import type { NetworkId, NodeId, ServiceId, TaskId } from '../ids.ts';
import type { ProbeOrigin } from '../ingress/probe-origins.ts';
import type { HttpRoute } from '../ingress/routes.ts';
import type { CheckedPort, RouteTarget } from '../ingress/serving.ts';
import type { ProxySettings } from '../ingress/settings.ts';
import type { BalancingAlgorithm, MeshMode } from '../labels/value-types.ts';
import type { NetworkSettings, TunnelKey } from '../spec/network.ts';

/** The data path MTU in bytes that is assumed for a node that does not report one. */
export const DEFAULT_DATA_PATH_MTU = 1500;

/**
 * A record that a node receives about a network that it is attached to. Records contain only what is needed to forward
 * traffic.
 */
export type EndpointRecord = NetworkRecord | NodeInNetwork | TaskInNetwork | ServiceInNetwork;

interface BaseRecord {
  readonly Network: NetworkId;
}

export interface NetworkRecord extends BaseRecord {
  readonly Kind: 'network';
  readonly Name: string;
  readonly VxlanID: number;
  /** The UDP port on which all nodes receive VXLAN traffic. */
  readonly DataPathPort: number;
  readonly Subnets: readonly string[];
  /** The user-configured MTU in bytes, for packets between nodes or for the bridge of a node-local network. */
  readonly MTU?: number;
  /** The MTU in bytes between any two nodes. Set if the cluster limits it, and for ingress, where a node does not know all its peers. */
  readonly DataPathMTU?: number;
  readonly Internal: boolean;
  /** Whether this is the ingress network. */
  readonly Ingress: boolean;
  /** Set on the ingress network while the HTTP proxy is enabled. */
  readonly Proxy?: ProxySettings;
  /** Set if traffic between nodes may only use encrypted tunnels. */
  readonly Encrypted?: true;
  /** Set for a node-local network, which has no subnets or VXLAN ID in this record. */
  readonly Driver?: NodeDriver;
  /** Set by the node itself on a removed network, which it keeps until its tasks on that network have stopped. */
  readonly IsRemoved?: true;
}

/** The driver and settings of a node-local network. */
export interface NodeDriver extends NetworkSettings {
  readonly Name: string;
  /** The config-only network on each node that provides the settings instead. */
  readonly ConfigFrom?: string;
}

/** A node that runs tasks in the network, or the node that receives this record. */
export interface NodeInNetwork extends BaseRecord {
  readonly Kind: 'node';
  readonly ID: NodeId;
  /** In CIDR notation with the subnet's prefix length, like all addresses in these records. */
  readonly Addresses: readonly string[];
  /** The address to which other nodes send overlay traffic for this node. */
  readonly DataPathAddr: string;
  /** Set behind NAT, to the node's own address that `DataPathAddr` is mapped to. */
  readonly PrivateAddr?: string;
  /** The node's data path MTU in bytes, if it reports one. */
  readonly DataPathMTU?: number;
  /** Set if the node does not implement overlay networks. Its tasks are only reachable through its published ports. */
  readonly OverlayUnsupported?: true;
  /** Set on the ingress network if the node runs the HTTP proxy. */
  readonly RunsProxy?: true;
  /** The node's tunnel keys, with the preferred key first. Only set in an encrypted network. */
  readonly TunnelKeys?: readonly TunnelKey[];
}

/** A cluster network together with one node's own addresses in it. */
export interface NodeNetworkAttachment {
  readonly network: NetworkRecord;
  readonly addresses: readonly string[];
}

export interface TaskInNetwork extends BaseRecord {
  readonly Kind: 'task';
  readonly ID: TaskId;
  readonly NodeID: NodeId;
  readonly ServiceID: ServiceId;
  readonly Addresses: readonly string[];
  /** The zero-based position of this network among the task's networks. */
  readonly Interface: number;
  /** The task's slot, or 0 for a global service. */
  readonly Slot: number;
  /** Whether the task receives connections for its service. */
  readonly IsServing: boolean;
  /** Set in the ingress network for a task of a routed service. Without it, the task serves each route on the route's port. */
  readonly Http?: TaskHttpRecord;
  /** Set if the task is still starting but already has DNS records, because of `ruche.dns.publish-unhealthy` or its port check. */
  readonly IsPublishedEarly?: true;
  /**
   * Set if the task has a primary probe and is to run or has started. It then has its own DNS names, even if it is not serving.
   * A `stopping` task yields its hostname to its replacement.
   */
  readonly Role?: 'primary' | 'standby' | 'stopping';
  /** Set if the task resolves its own names and those of its service to its own address, as a container of Compose does. */
  readonly ResolvesToSelf?: true;
  /** Set if the task has the NET_ADMIN capability, with which it manages its own routes. */
  readonly HasNetAdmin?: true;
  /** Set if the task may forward the packets of others, because of `ruche.network.forwarding`. */
  readonly IsForwarding?: true;
  /** The short ID of the task's container, which is its default hostname. Only set while the task has DNS records. */
  readonly Container?: string;
  /** The custom hostname of a service's task, with templates expanded. */
  readonly Hostname?: string;
  /** For a standalone container, its name, its aliases in this network and its hostname. */
  readonly Names?: readonly string[];
  /**
   * The DNS servers to which the node forwards the task's external queries. If absent, the host's servers are used. If
   * empty, only the task itself can reach its servers.
   */
  readonly NameServers?: readonly string[];
  /** Set by the node itself for the container of a build. */
  readonly IsBuildStep?: true;
  /** Set by the node itself for a standalone container that does not use the derived MAC address. */
  readonly MacAddress?: string;
  /** Set by the node itself for a standalone container. The lowest rank provides the default route. Defaults to `Interface`. */
  readonly RouteRank?: number;
}

export interface TaskHttpRecord {
  /** The task gets no requests of the routes that are not listed. */
  readonly Targets: readonly RouteTarget[];
  /** The ports that the task's node checks. */
  readonly Ports: readonly CheckedPort[];
  /** The task's `SpecVersion`. */
  readonly Version?: number;
  /** Set if the task may start only when all these ports accept connections. */
  readonly NeedsAllPorts?: true;
  /** Set if the task has an HTTP probe on the port of a route. */
  readonly ProbeOrigins?: readonly ProbeOrigin[];
}

export interface ServiceInNetwork extends BaseRecord {
  readonly Kind: 'service';
  readonly ID: ServiceId;
  /** The service's name and its aliases in this network. */
  readonly Names: readonly string[];
  /** The stack that the service belongs to, if any. */
  readonly Stack?: string;
  /** The result of `hostnamePatternOf`. */
  readonly Hostname?: string;
  readonly VirtualIPs: readonly string[];
  readonly Balance: BalancingAlgorithm;
  /** The ports that every node publishes. Only used in the ingress network. */
  readonly Ports: readonly PublishedPortRecord[];
  /** Set in the ingress network if the service has the label `ruche.ports.yield`. */
  readonly YieldsPorts?: true;
  /** Set in the ingress network if `Ports` must refuse IPv6 clients. */
  readonly BlocksIpv6Clients?: true;
  /** The service's HTTP routes, if it has any. Only set in the ingress network. */
  readonly Routes?: readonly HttpRoute[];
  /** Set beside `Routes` while a task has `Internal.IsPlanned`. */
  readonly AwaitsReplacement?: true;
  /** Set beside `Routes` while such a task is the only replica of a service that this one may call. */
  readonly AwaitsDependency?: true;
}

export interface PublishedPortRecord {
  /** The port's name, if the user set one. */
  readonly Name?: string;
  readonly Protocol: 'tcp' | 'udp' | 'sctp';
  readonly PublishedPort: number;
  readonly TargetPort: number;
  readonly Mode: MeshMode;
}

type RecordIdentity =
  | Pick<NetworkRecord, 'Kind' | 'Network'>
  | Pick<NodeInNetwork | TaskInNetwork | ServiceInNetwork, 'Kind' | 'Network' | 'ID'>;

/** Returns the unique key of a record. The key of the network record is a prefix of all other keys in that network. */
export function endpointRecordKey(record: RecordIdentity): string {
  return record.Kind === 'network' ? record.Network : `${record.Network} ${record.Kind} ${record.ID}`;
}
