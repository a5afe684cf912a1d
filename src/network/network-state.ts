import type { NetworkFact, NetworkId, NodeId, TaskInNetwork } from '../model/index.ts';
import { type ContainerPlace, knownNetworks, ownTasks } from './plan/build-desired-state.ts';
import type { KnownNetworks, OwnTunnel } from './plan/desired-state.ts';
import { bare } from './plan/names.ts';
import { knownWithoutNft } from './plan/without-nft.ts';
import type { PortClaims } from './ports/reservations.ts';
import { type LeftTasks, TasksOfNode } from './task-allocations.ts';

export interface NetworkStateOptions {
  /** Prefix of the names of everything that this node creates; see `KnownNetworks`. */
  readonly owner: string;
  readonly publishAddresses: readonly string[];
  /** Without nftables, each task has only a link to the host, and netd proxies its ports. */
  readonly lacksNft?: boolean;
  /** Reads the addresses and ports that an earlier daemon allocated to tasks that still exist. */
  readonly left: () => Promise<LeftTasks>;
}

/** The inputs of a node's desired network state: records from the managers, container locations and node-local allocations. */
export class NetworkState {
  readonly #options: NetworkStateOptions;
  /** A live map of the managers' records. */
  records: ReadonlyMap<string, NetworkFact> = new Map();
  nodeId = '' as NodeId;
  readonly ports: PortClaims;
  readonly allocations: TasksOfNode;
  /** The namespaces that a Docker Engine created for containers, by task address. */
  #containers: ReadonlyMap<string, ContainerPlace> = new Map();
  #restored: Promise<void> | undefined;

  constructor(options: NetworkStateOptions, ports: PortClaims) {
    this.#options = options;
    this.ports = ports;
    this.allocations = new TasksOfNode(ports);
  }

  /** Loads the allocations of an earlier daemon, once. After a failure, the next call tries again. */
  restore(): Promise<void> {
    this.#restored ??= this.#options.left().then((left) => this.allocations.restore(left));
    this.#restored.catch(() => {
      this.#restored = undefined;
    });
    return this.#restored;
  }

  /** The endpoints of this node's tasks, one per task and network. */
  localTasks(): readonly TaskInNetwork[] {
    return ownTasks(this.records, this.nodeId);
  }

  hasContainer(address: string): boolean {
    return this.#containers.has(address);
  }

  /** Replaces the container locations. Returns the namespaces of new or moved containers, and the networks that they are attached to. */
  setContainers(containers: ReadonlyMap<string, ContainerPlace>): { namespaces: string[]; networks: NetworkId[] } {
    const moved = new Map(
      [...containers].filter(([address, { namespace }]) => this.#containers.get(address)?.namespace !== namespace),
    );
    this.#containers = containers;
    if (moved.size === 0) return { namespaces: [], networks: [] };
    const networks = [...this.records.values()].flatMap((record) =>
      record.Kind === 'task' && record.Addresses.some((address) => moved.has(bare(address))) ? record.Network : [],
    );
    return { namespaces: [...moved.values()].map(({ namespace }) => namespace), networks };
  }

  /** Reclaims the host ports of containers that an earlier daemon started and that are now running. */
  reclaimPortsOfRunningTasks(): void {
    for (const { ID, Addresses } of this.localTasks())
      if (Addresses.some((address) => this.hasContainer(bare(address)))) this.allocations.noteRunning(ID);
  }

  /** Builds the desired state from the current inputs. */
  desired(tunnels?: readonly OwnTunnel[]): KnownNetworks {
    const { lacksNft, owner, publishAddresses } = this.#options;
    const self = { owner, nodeId: this.nodeId, tunnels, places: this.#containers, publishAddresses };
    return (lacksNft ? knownWithoutNft : knownNetworks)(this.records.values(), self, this.allocations);
  }
}
