import type { Balance, NetworkId, PortConfig, ServiceId, TaskId, TunnelKey } from '../../model/index.ts';
import type { Relay } from '../ports/backends.ts';

export type Protocol = 'tcp' | 'udp' | 'sctp';

/** What a node knows of the networks that it is part of: all that its plan is made of. */
export interface KnownNetworks {
  /** Begins the names of the namespaces that its daemon makes: daemons of one machine never touch each other's. */
  readonly owner: string;
  /** Where the nodes of the cluster send the packets of its networks to each other. */
  readonly dataPath: { readonly address: string; readonly port: number };
  /** The addresses of all nodes in the data path: from nobody else a packet of a network is taken. */
  readonly members: readonly string[];
  readonly networks: readonly KnownNetwork[];
  /** Those that each node has for itself: nothing is planned for them. */
  readonly ofNode?: readonly NetworkId[];
  /** This node's ends of the tunnels that encrypted networks go through: one, or two while its key changes. */
  readonly tunnels?: readonly OwnTunnel[];
  /** Tasks of this node that are in none of them. */
  readonly alone: readonly AloneTask[];
  /** Whether the machine has what such tasks need also while there are none: the next one is not to wait for it. */
  readonly isReady?: boolean;
  readonly hostPorts: readonly HostPort[];
  /** Addresses or subnets of the machine at which ports are published, besides loopback; none: all. */
  readonly publishAddresses?: readonly string[];
  /** What the machine reaches by itself, in CIDR form: its ways there stay as they are. */
  readonly reached?: readonly string[];
  /** Links between which the machine passed nothing on before it had networks. */
  readonly closedLinks?: readonly string[];
  /** Whether rules of others judge what the machine itself sends or takes: they may ask to which connection it belongs. */
  readonly hasFirewall?: boolean;
  /** Of the kernel. */
  readonly lacksTproxy?: boolean;
  /** Only without nft: whither the ports lead that all nodes publish. */
  readonly relay?: Relay;
}

export function hasNetworks(known: KnownNetworks): boolean {
  return known.networks.length + known.alone.length + relayedPorts(known).length > 0 || known.isReady === true;
}

/** Those such as `tcp/8080` that all nodes publish, where the kernel does not lead them. */
export function relayedPorts({ relay }: KnownNetworks): readonly string[] {
  return Object.keys(relay?.ports ?? {});
}

/** What the node itself decided for its tasks. */
export interface OwnTasks {
  /** See `KnownNetworks`. */
  readonly isReady?: boolean;
  /** Addresses of those that are in no network. */
  readonly alone: ReadonlyMap<TaskId, string>;
  /** Ports of the machine that lead to one task. */
  readonly hostPorts: ReadonlyMap<TaskId, readonly PortConfig[]>;
}

/** A task that its machine alone is linked to. */
export interface AloneTask {
  readonly id: TaskId;
  readonly namespace: string;
  /** Known to this machine only. */
  readonly address: string;
}

/** A port of this machine alone, which leads to one task. */
export interface HostPort {
  readonly protocol: Protocol;
  readonly published: number;
  /** Where the task listens. */
  readonly address: string;
  readonly target: number;
}

export interface OwnTunnel {
  readonly slot: TunnelKey['Slot'];
  readonly publicKey: string;
  /** Where the private key stands: nobody but WireGuard reads it. */
  readonly keyFile: string;
  /** Whether packets leave by this one; they are taken by both. */
  readonly isSending: boolean;
}

/** A key by which another node is known. */
export interface TunnelPeer {
  readonly slot: TunnelKey['Slot'];
  readonly publicKey: string;
  /** Address of that node in the data path. */
  readonly node: string;
}

/** The VXLAN id of a network that does not leave its node. */
export const NO_VXLAN = 0;

export interface KnownNetwork {
  readonly id: NetworkId;
  /**
   * The first of its ids. One segment carries all subnets of a network, for it is known of every address where it is; the others are only
   * kept for it.
   */
  readonly vxlanId: number;
  readonly subnets: readonly string[];
  /** Bytes that a packet of a task may have. */
  readonly mtu: number;
  /** Nothing leads out of it. */
  readonly isInternal: boolean;
  /** The node's own addresses in it, each with the prefix length of its subnet: the gateway of its tasks. */
  readonly own: readonly string[];
  readonly tasks: readonly LocalTask[];
  readonly remote: readonly RemoteEndpoint[];
  readonly services: readonly KnownService[];
  /** Only of the network through which the world reaches the services, with their ports. */
  readonly published?: readonly PublishedPort[];
  /** Only of an encrypted network: the keys of the other nodes in it. */
  readonly peers?: readonly TunnelPeer[];
}

/** A task of this node whose network namespace is there. */
export interface LocalTask {
  readonly id: TaskId;
  /** Name of its namespace. */
  readonly namespace: string;
  /** Its interface in this network: they are numbered in the order in which the task names its networks. */
  readonly interface: number;
  readonly addresses: readonly string[];
  /** Whether what is in none of its networks leaves through this one. */
  readonly isWayOut: boolean;
  /** Whether it asks for names through this one, having no way out. */
  readonly isWayToNames: boolean;
  /** Of a container that was made before it was in any of our networks: whom it asks for names instead of the node. */
  readonly otherNameServers?: readonly string[];
}

/** A task, or a node itself, that is reached through another node. */
export interface RemoteEndpoint {
  readonly addresses: readonly string[];
  /** Address of that node in the data path, or in the tunnels. */
  readonly node: string;
  /** Of a task: the addresses of its node itself in the network. */
  readonly gateway?: readonly string[];
}

/** Among whom connections are spread, and how. */
export interface Spread {
  /** The addresses of each task that takes connections. */
  readonly backends: ReadonlyArray<readonly string[]>;
  readonly balance: Balance;
}

/** A port at which every node takes connections for a service. */
export interface PublishedPort extends Spread {
  readonly protocol: Protocol;
  readonly published: number;
  readonly target: number;
  /** Whether tasks see the client's own address, or that of the node at which it arrived. */
  readonly keepsClient: boolean;
}

/** A service as the clients of one network reach it. */
export interface KnownService extends Spread {
  readonly id: ServiceId;
  /** Its addresses in the network; none where its name leads to its tasks themselves. */
  readonly vips: readonly string[];
}

/** Whether the machine has a link on which tasks ask it for names. */
export function hasLinks({ alone, networks }: KnownNetworks): boolean {
  return alone.length > 0 || networks.some(({ own }) => own.length > 0);
}
