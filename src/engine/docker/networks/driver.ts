/** A container's endpoint on one network. */
export interface EngineEndpoint {
  readonly id: string;
  /** IP addresses in CIDR notation. */
  readonly addresses: readonly string[];
}

/** The interface and routes that the Docker Engine configures in a container. */
export interface EngineLink {
  /** The name of an interface in the engine's network namespace. The engine moves it into the container. */
  readonly device: string;
  /** The container's default gateway. Absent if this network provides no default route. */
  readonly gateway?: string;
  readonly ipv6Gateway?: string;
  /** Whether the engine attaches its own gateway bridge if none of the container's networks has a gateway. */
  readonly usesEngineGateway?: boolean;
  readonly routes: ReadonlyArray<{ readonly to: string; readonly via?: string }>;
}

/** Provides IP addresses and interfaces to Docker Engine containers on networks that were created with this driver. */
export interface NetworkDriver {
  /** Allocates an address in the subnet and returns it in CIDR notation. Uses the requested address if there is one. */
  allocateAddress(subnet: EngineSubnet, requested: string | undefined): Promise<string>;
  /** Releases an address. Succeeds even if the address was never allocated. */
  releaseAddress(subnet: EngineSubnet, address: string): Promise<void>;
  macAddress(addresses: readonly string[]): string;
  /**
   * Creates the endpoint's interface, which the engine then moves into the container.
   *
   * @param namespacePath The container's network namespace, which may not exist until the container starts.
   */
  connect(endpoint: EngineEndpoint, namespacePath: string): Promise<EngineLink>;
  /** Announces that the engine is about to take the endpoint's interface out of its container. */
  leave(endpoint: EngineEndpoint): void;
  /** Removes the endpoint's interface after it has left the container. Succeeds even if it was never connected. */
  disconnect(endpointId: string): Promise<void>;
}

export interface EngineSubnet {
  /** The value of `NETWORK_OPTION` that the network was created with. */
  readonly network: string;
  readonly subnet: string;
}

/** The IPAM option that identifies the cluster network to the driver. */
export const NETWORK_OPTION = 'ruche.network';
