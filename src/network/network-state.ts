import type { EndpointRecord, NodeId, TaskId, TaskInNetwork } from '../model/index.ts';
import type { TaskLimits } from './plan/access-limits.ts';
import { buildDesiredState, type ContainerInterface, localTaskEndpoints } from './plan/build-desired-state.ts';
import type { DesiredNetworks, LocalTunnel } from './plan/desired-state.ts';
import { type LocalNetworks, withLocalNetworks } from './plan/local-networks.ts';
import { stripPrefixLength } from './plan/names.ts';
import { withoutUnreachableBackends } from './plan/peer-probes.ts';
import { withoutBlockedNetworks } from './plan/removed-networks.ts';
import { desiredStateWithoutNft } from './plan/without-nft.ts';
import type { PortReservations } from './ports/reservations.ts';
import { type RecoveredAllocations, TaskAllocator } from './task-allocations.ts';

export interface NetworkStateOptions {
  /** Prefix of the names of everything that this node creates. See `DesiredNetworks`. */
  readonly owner: string;
  readonly publishAddresses: readonly string[];
  /** Further addresses of the cloud's metadata service. */
  readonly metadataAddresses?: readonly string[] | undefined;
  /** Without nftables, each task has only a link to the host, and netd proxies its ports. */
  readonly isNftMissing?: boolean;
  /** Reads the addresses and ports that an earlier daemon allocated to tasks that still exist. */
  readonly loadAllocations: () => Promise<RecoveredAllocations>;
}

/** The inputs of a node's desired network state: the managers' records, container locations and local allocations. */
export class NetworkState {
  readonly #options: NetworkStateOptions;
  /** A live map of the managers' records. */
  records: ReadonlyMap<string, EndpointRecord> = new Map();
  /** A live map of the tasks that the managers have assigned to this node. */
  assigned: ReadonlyMap<TaskId, TaskLimits> | undefined;
  nodeId = '' as NodeId;
  local: LocalNetworks = { bridges: [], endpoints: [] };
  /** A live view of the nodes that do not respond to probes. */
  unreachableNodes: ReadonlySet<NodeId> = new Set();
  readonly ports: PortReservations;
  readonly allocations: TaskAllocator;
  /** The namespaces that a Docker Engine created for containers, by task address. */
  #containers: ReadonlyMap<string, ContainerInterface> = new Map();
  #restored: Promise<void> | undefined;

  constructor(options: NetworkStateOptions, ports: PortReservations) {
    this.#options = options;
    this.ports = ports;
    this.allocations = new TaskAllocator(ports);
  }

  /** Loads the allocations of an earlier daemon, once. After a failure, the next call tries again. */
  restore(): Promise<void> {
    this.#restored ??= this.#options.loadAllocations().then((allocations) => this.allocations.restore(allocations));
    this.#restored.catch(() => {
      this.#restored = undefined;
    });
    return this.#restored;
  }

  /** The endpoints of this node's tasks, one per task and network. */
  localTasks(): readonly TaskInNetwork[] {
    return localTaskEndpoints(this.records, this.nodeId);
  }

  hasContainer(address: string): boolean {
    return this.#containers.has(address);
  }

  /** Replaces the container locations. Returns the namespaces of new or moved containers, and whether any address has gone. */
  setContainers(containers: ReadonlyMap<string, ContainerInterface>): {
    readonly added: readonly string[];
    readonly hasRemoved: boolean;
  } {
    const moved = [...containers].filter(
      ([address, { namespace }]) => this.#containers.get(address)?.namespace !== namespace,
    );
    const hasRemoved = [...this.#containers.keys()].some((address) => !containers.has(address));
    this.#containers = containers;
    return { added: moved.map(([, { namespace }]) => namespace), hasRemoved };
  }

  /** Reclaims the host ports of containers that an earlier daemon started and that are now running. */
  reclaimPortsOfRunningTasks(): void {
    for (const { ID, Addresses } of this.localTasks())
      if (Addresses.some((address) => this.hasContainer(stripPrefixLength(address)))) this.allocations.markRunning(ID);
  }

  /** The records from which load balancers and DNS are configured. */
  effectiveRecords(): ReadonlyMap<string, EndpointRecord> {
    const records = withoutUnreachableBackends(withoutBlockedNetworks(this.records), this.unreachableNodes);
    return withLocalNetworks(records, this.local, this.nodeId);
  }

  desired(tunnels?: readonly LocalTunnel[]): DesiredNetworks {
    const { isNftMissing, owner, publishAddresses, metadataAddresses } = this.#options;
    const { nodeId, unreachableNodes, assigned } = this;
    const settings = { owner, publishAddresses, metadataAddresses };
    const self = { ...settings, nodeId, tunnels, containers: this.#containers, unreachableNodes, assigned };
    return (isNftMissing ? desiredStateWithoutNft : buildDesiredState)(
      this.effectiveRecords().values(),
      self,
      this.allocations,
    );
  }
}
