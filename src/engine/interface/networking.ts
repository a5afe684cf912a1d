import type { ContainerId } from '../../model/index.ts';
import type { HostConfig } from './container.ts';

export interface ContainerEndpoint {
  /** The name of the network on the engine. */
  readonly network: string;
  /** Addresses in CIDR notation. If the list is empty, the engine assigns them. */
  readonly addresses: readonly string[];
  /** Additional DNS names under which other containers on this network and engine can reach the container. */
  readonly aliases?: readonly string[];
}

export interface JoinedNetwork extends ContainerEndpoint {
  readonly id: string;
}

/** A network that a standalone container joins whenever it starts. */
export interface EndpointRequest {
  /** The network's name. If the network did not exist yet, this is the name or ID that the client sent. */
  readonly network: string;
  /** The network's ID, if it existed at the time of the request. */
  readonly id?: string;
  /** The static addresses, without prefix lengths. */
  readonly addresses: readonly string[];
  readonly aliases: readonly string[];
  readonly mac?: string;
  /** The network with the highest priority provides the default route. */
  readonly gatewayPriority: number;
  /** The stack whose image the container builds. On a manager, it can join a network of that stack that is not attachable. */
  readonly buildOf?: string;
}

/** A container port that is published on the host. */
export interface PortMapping {
  readonly Protocol?: 'tcp' | 'udp' | 'sctp';
  readonly TargetPort?: number;
  /** If absent or 0 in a request, a free port is chosen. */
  readonly PublishedPort?: number;
  /** The first and last port from which the free port is chosen. */
  readonly Range?: readonly [number, number];
  /** An IPv4 address of the host. Defaults to all IPv4 and IPv6 addresses. */
  readonly HostIp?: string;
}

/** The network configuration of a standalone container. */
export interface SandboxRequest {
  readonly id: ContainerId;
  readonly name: string;
  readonly hostname: string;
  readonly endpoints: readonly EndpointRequest[];
  readonly ports: readonly PortMapping[];
  /** Whether the container has the NET_ADMIN capability, with which it manages its own routes. */
  readonly hasNetAdmin: boolean;
  readonly dns: Pick<HostConfig, 'Dns' | 'DnsOptions'>;
  /** Set for the container of a build, which must not reach a cloud's metadata service. */
  readonly isBuildStep?: true;
}

/** A running container's interface on one network. `network` equals that of its `EndpointRequest`. */
export interface SandboxEndpoint extends JoinedNetwork {
  /** The number in the interface's name, such as 1 for `eth1`. */
  readonly interface: number;
  readonly gateways: readonly string[];
  /** On an overlay network, the ID of the task that holds the addresses. */
  readonly attachment?: string;
}

/** The network namespace of one run of a standalone container. The engine persists it with the container. */
export interface Sandbox {
  readonly id: string;
  readonly path: string;
  readonly endpoints: readonly SandboxEndpoint[];
  readonly ports: readonly PortMapping[];
  /** The settings for the container's resolv.conf. */
  readonly dns: SandboxRequest['dns'];
}

/** Provides the networks of standalone containers. The engine serializes the calls for each container. */
export interface ContainerNetworking {
  /** The network of a container that names none. */
  readonly defaultNetwork: 'bridge' | 'none';
  /** The address at which containers reach the host. */
  readonly hostAddress: string;
  /** Adopts the sandboxes of the running containers and removes all others. It is called once, before any other method. */
  restore(running: ReadonlyArray<{ readonly request: SandboxRequest; readonly sandbox: Sandbox }>): Promise<void>;
  /** Adds the network's name and ID if it exists. Rejects if the settings cannot work on that network. */
  resolve(endpoint: EndpointRequest): Promise<EndpointRequest>;
  /**
   * Creates a sandbox, with the addresses of `previous` if they are free. `linked` resolves when its interfaces work.
   * The caller must call `release` even if this rejects.
   */
  create(
    request: SandboxRequest,
    previous?: Sandbox,
  ): Promise<{ readonly sandbox: Sandbox; readonly linked: Promise<void> }>;
  /** Applies changed names and endpoints to a sandbox. After a failure, the caller must apply the earlier request again. */
  update(request: SandboxRequest): Promise<Sandbox>;
  /** Frees the container's addresses and ports, if it has any. Never rejects. */
  release(id: ContainerId): Promise<void>;
}
