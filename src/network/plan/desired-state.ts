import type {
  BalancingAlgorithm,
  NetworkId,
  NodeId,
  PortConfig,
  ServiceId,
  TaskId,
  TunnelKey,
} from '../../model/index.ts';
import type { RelayConfig } from '../ports/backends.ts';
import { isIpv4 } from './names.ts';

export type Protocol = 'tcp' | 'udp' | 'sctp';

/** The desired network state of a node. It is the only input to the plan. */
export interface DesiredNetworks {
  /** The prefix of the daemon's namespace names. Daemons on one host never touch each other's namespaces. */
  readonly owner: string;
  /** This node's address and the cluster's port for VXLAN traffic. */
  readonly dataPath: {
    readonly address: string;
    readonly port: number;
    /** Set behind NAT, to the address that other nodes use instead of `address`. */
    readonly publicAddress?: string;
  };
  /** The data path addresses of all nodes. VXLAN packets from other addresses are dropped. */
  readonly members: readonly string[];
  readonly networks: readonly DesiredNetwork[];
  /** The node-local networks, such as macvlan networks. The plan has nothing for them. */
  readonly nodeLocalNetworks?: readonly NetworkId[];
  /** This node's WireGuard devices for encrypted networks. There is one, or two during a key rotation. */
  readonly tunnels?: readonly LocalTunnel[];
  /** The local tasks that have no networks. */
  readonly defaultBridgeTasks: readonly DefaultBridgeTask[];
  /** Whether the host stays configured for such tasks while there are none, so that the next one starts faster. */
  readonly keepHostConfigured?: boolean;
  readonly hostPorts: readonly HostPort[];
  /** The host addresses or subnets on which ports are published, in addition to loopback. Empty means all addresses. */
  readonly publishAddresses?: readonly string[];
  /** Further addresses of the cloud's metadata service, besides the well-known ones. */
  readonly metadataAddresses?: readonly string[];
  /** The addresses of the local containers that may reach the metadata service. */
  readonly metadataClients?: readonly string[];
  /** The addresses of the local tasks that must not connect to the outside. */
  readonly sealedClients?: readonly string[];
  /** The CIDR ranges that the host already has routes to. The plan never overrides those routes. */
  readonly hostRoutes?: readonly string[];
  /** The links between which the host did not forward packets before Ruche enabled forwarding. */
  readonly isolatedLinks?: readonly string[];
  /** The same for IPv6, whose forwarding Ruche enables only for networks that need it. */
  readonly isolatedIpv6Links?: readonly string[];
  /** The host's links that have a default route or the data path address. The host must forward their packets. */
  readonly externalLinks?: readonly string[];
  /** The bridges of a Docker Engine's user-defined networks. */
  readonly dockerBridges?: readonly string[];
  /** The ports of the HTTP proxy, if the ingress is enabled. */
  readonly proxyPorts?: readonly number[];
  /** Whether another firewall filters the host's own traffic. Its rules may depend on connection tracking. */
  readonly hasFirewall?: boolean;
  /** Whether the kernel has no tproxy support. */
  readonly isTproxyMissing?: boolean;
  /** The backends of the ingress ports. Set only on a host without nft. */
  readonly relay?: RelayConfig;
}

export function hasNetworks(desired: DesiredNetworks): boolean {
  return (
    desired.networks.length + desired.defaultBridgeTasks.length + relayedPorts(desired).length > 0 ||
    desired.keepHostConfigured === true
  );
}

/** Whether a network needs the host to forward its IPv6 traffic to the outside. */
export function hasExternalIpv6({ isInternal, nodeAddresses }: DesiredNetwork): boolean {
  return !isInternal && nodeAddresses.some((address) => !isIpv4(address));
}

/** Returns the ingress ports, such as `tcp/8080`, that netd relays in user space. */
export function relayedPorts({ relay }: DesiredNetworks): readonly string[] {
  return Object.keys(relay?.ports ?? {});
}

/** The allocations that a node makes for its own tasks. */
export interface LocalAllocations {
  /** See `DesiredNetworks`. */
  readonly keepHostConfigured?: boolean;
  /** The addresses of tasks without networks. */
  readonly defaultBridgeAddresses: ReadonlyMap<TaskId, string>;
  /** The host-mode ports of each task. */
  readonly hostPorts: ReadonlyMap<TaskId, readonly HostPortConfig[]>;
}

/** A host-mode port. Only standalone containers use `Range`. */
export interface HostPortConfig extends PortConfig {
  /** The IPv4 address of the host on which the port is published. Defaults to all addresses. */
  readonly HostIp?: string;
  /** Set if the port must not be one that a program of the host has used recently. */
  readonly Yields?: true;
  /** The first and last port from which a free one is chosen. */
  readonly Range?: readonly [number, number];
}

/** A task without networks. It has only a link to the host. */
export interface DefaultBridgeTask {
  readonly id: TaskId;
  readonly namespace: string;
  /** The address is reachable only from this host. */
  readonly address: string;
}

/** A port that is published in host mode and forwarded to one task. */
export interface HostPort {
  readonly protocol: Protocol;
  readonly published: number;
  /** Set if the port is published on only this address of the host. */
  readonly hostAddress?: string;
  /** Set if IPv6 clients are refused. */
  readonly isIpv4Only?: true;
  /** The task's address. */
  readonly address: string;
  readonly target: number;
}

export interface LocalTunnel {
  readonly slot: TunnelKey['Slot'];
  readonly publicKey: string;
  /** The path of the private key. Only WireGuard reads it. */
  readonly keyFile: string;
  /** Whether outgoing packets use this device. Both devices accept incoming packets. */
  readonly isSending: boolean;
}

/** A WireGuard key of another node. */
export interface TunnelPeer {
  readonly slot: TunnelKey['Slot'];
  readonly publicKey: string;
  /** The node's data path address. */
  readonly node: string;
}

/** The VXLAN ID of a network that exists on only one node. */
export const NO_VXLAN = 0;

export interface DesiredPrimary {
  readonly taskId: TaskId;
  /** The addresses of the service's other members, without prefix lengths. */
  readonly standbys: readonly string[];
}

export interface DesiredNetwork {
  readonly id: NetworkId;
  /**
   * The network's first VXLAN ID. One segment carries all subnets, because the location of every address is known. The
   * other IDs are only reserved.
   */
  readonly vxlanId: number;
  readonly subnets: readonly string[];
  /** The MTU of the tasks' interfaces. */
  readonly mtu: number;
  /** An internal network has no external connectivity. */
  readonly isInternal: boolean;
  /** The node's own addresses on the network, in CIDR notation. Local tasks use them as their gateway. */
  readonly nodeAddresses: readonly string[];
  readonly tasks: readonly LocalTask[];
  readonly remote: readonly RemoteEndpoint[];
  readonly services: readonly DesiredService[];
  /** Set if any service on the network has a primary now. */
  readonly primaries?: readonly DesiredPrimary[];
  /** The published ports. Set only for the ingress network. */
  readonly published?: readonly PublishedPort[];
  /** The WireGuard keys of the other nodes. Set only for an encrypted network. */
  readonly peers?: readonly TunnelPeer[];
}

/** The endpoint of a local task on one network. */
export interface LocalTask {
  readonly id: TaskId;
  /** The name of the task's network namespace. */
  readonly namespace: string;
  /** The index of the task's interface. Interfaces are numbered in the order of the task's networks. */
  readonly interface: number;
  readonly addresses: readonly string[];
  /** Overrides the MAC address that is derived from the addresses. */
  readonly mac?: string;
  /** Whether the task's default route uses this network. */
  readonly hasDefaultRoute: boolean;
  /** Set if the task's IPv6 default route uses this network. */
  readonly hasIpv6DefaultRoute?: true;
  /** Set if the task is also on a macvlan or ipvlan network, whose router takes precedence over these default routes. */
  readonly hasLanRouter?: true;
  /** Whether the plan gives the task no default route, and it reaches the DNS server through this network. */
  readonly hasDnsRoute: boolean;
  /** Whether the task or its engine manages its routes once they have been created. */
  readonly ownsRoutes?: true;
  /** Whether the task may forward the packets of others. */
  readonly isForwarding?: true;
  /** Whether a Docker Engine runs its own DNS server in the task's namespace. */
  readonly hasEngineResolver?: true;
  /** Whether 127.0.0.11 stays with that server, if there is one. Only the engine knows the names on its own networks. */
  readonly needsEngineResolver?: true;
  /** The DNS servers that a container queries instead of the node, if it was created before it joined the network. */
  readonly otherNameServers?: readonly string[];
}

/** A task on another node, or another node's own endpoint. */
export interface RemoteEndpoint {
  readonly addresses: readonly string[];
  /** The node's data path address, or its tunnel address on an encrypted network. */
  readonly node: string;
  /** Set for tasks only: the addresses of the task's node on the network. */
  readonly gateway?: readonly string[];
  /** The ID of the task's node, or of the node itself. It is absent for a node that cannot join overlay networks. */
  readonly nodeId?: NodeId;
  /** Set for a task that gets no new connections and whose node does not respond to probes. */
  readonly isUnreachable?: true;
}

/** The backends of a load balancer and its algorithm. */
export interface BackendPool {
  /** The addresses of each task that accepts connections. */
  readonly backends: ReadonlyArray<readonly string[]>;
  readonly balance: BalancingAlgorithm;
}

/** An ingress port, on which every node accepts connections for a service. */
export interface PublishedPort extends BackendPool {
  readonly protocol: Protocol;
  readonly published: number;
  readonly target: number;
  /** Whether tasks see the client's address instead of the address of the node that received the connection. */
  readonly preservesClientIp: boolean;
  /** Set if IPv6 clients are refused. */
  readonly isIpv4Only?: true;
}

/** A service as seen from one network. */
export interface DesiredService extends BackendPool {
  readonly id: ServiceId;
  /** The service's VIPs on the network. Empty if its name resolves to its tasks (DNS round robin). */
  readonly vips: readonly string[];
}

/** Whether the host has a link that carries the DNS server's address. */
export function hasLinks({ defaultBridgeTasks, networks }: DesiredNetworks): boolean {
  return defaultBridgeTasks.length > 0 || networks.some(({ nodeAddresses }) => nodeAddresses.length > 0);
}
