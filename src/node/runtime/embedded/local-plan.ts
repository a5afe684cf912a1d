import { type Clock, type Log, withTimeoutSignal } from '../../../base/index.ts';
import type { Sandbox, SandboxRequest } from '../../../engine/index.ts';
import { type ContainerId, isId, type TaskId } from '../../../model/index.ts';
import { type LocalBridge, type LocalEndpoint, type NodeNetworks, overlappingRange } from '../../../network/index.ts';
import { hostRoutes } from '../node-networks.ts';

/** A change normally reaches the kernel in milliseconds, and the managers announce a new address within a second. */
const APPLY_TIMEOUT_MS = 30_000;

export interface LocalPlanOptions {
  readonly networks: NodeNetworks;
  /** Lists this daemon's network namespaces, without the owner's prefix. */
  readonly listNamespaces: () => Promise<readonly string[]>;
  readonly clock: Clock;
  readonly log: Log;
}

/** A container that is starting or running. */
export interface ConnectedContainer {
  request: SandboxRequest;
  sandbox: Sandbox;
  /** The endpoints that are in the plan. */
  planned: readonly LocalEndpoint[];
}

interface ActiveBridge {
  readonly bridge: LocalBridge;
  /** The addresses that the bridge allocated last. The next allocation continues after them. */
  readonly last: readonly string[];
}

/**
 * The standalone containers and local bridges that the node's network plan includes. A change to `members` or `bridges`
 * reaches the reconciler with the next `update`.
 */
export class LocalPlan {
  readonly members = new Map<ContainerId, ConnectedContainer>();
  /** The bridges that are set up, by network ID. */
  readonly bridges = new Map<string, ActiveBridge>();
  readonly #options: LocalPlanOptions;
  /** The names of the bridges that a swarm network has displaced, as last logged. */
  #displaced = '';

  constructor(options: LocalPlanOptions) {
    this.#options = options;
  }

  /** Returns the containers that have an endpoint on the network with this ID. */
  membersOf(network: string): readonly ConnectedContainer[] {
    return [...this.members.values()].filter(({ sandbox }) => sandbox.endpoints.some(({ id }) => id === network));
  }

  /** Returns the address ranges that local bridges must avoid, in CIDR notation. */
  foreignRanges(): readonly string[] {
    return [...hostRoutes(), ...this.#options.networks.swarmSubnets()];
  }

  /** Passes the current bridges and endpoints to the reconciler, without waiting for it. */
  update(): void {
    this.#options.networks.setLocal({
      bridges: [...this.bridges.values()].map(({ bridge }) => bridge),
      endpoints: [...this.members.values()].flatMap(({ planned }) => planned),
    });
  }

  /** Resolves when the current plan has been applied, including these endpoints of a sandbox. */
  async apply(sandboxId = '', endpoints: readonly LocalEndpoint[] = []): Promise<void> {
    const { clock, listNamespaces, networks } = this.#options;
    // A locked node does not know the swarm's networks, so it would remove them. After a reboot, there are none.
    if (!networks.hasRecords && !(await listNamespaces()).some((name) => isId(name.replace(/^net-/, ''))))
      networks.startWithoutRecords();
    const what = networks.hasRecords
      ? "setting up the container's networks"
      : 'waiting for this node to be unlocked and to rejoin its swarm';
    const ids = endpoints.map(({ Network }) => Network);
    await withTimeoutSignal(clock, { timeoutMs: APPLY_TIMEOUT_MS, what }, (signal) =>
      networks.waitForJoin(sandboxId as TaskId, ids, signal),
    );
  }

  /** Removes the bridges that have no containers, and returns whether there were any. */
  dropIdleBridges(): boolean {
    const idle = [...this.bridges.keys()].filter((id) => this.membersOf(id).length === 0);
    for (const id of idle) this.bridges.delete(id);
    this.update();
    return idle.length > 0;
  }

  /** Logs the bridges that overlap a swarm network, unless they are the same as at the last call. */
  warnOfDisplacedBridges(): void {
    const { networks, log } = this.#options;
    if (this.bridges.size === 0) return;
    const subnets = networks.swarmSubnets();
    const names = [...this.bridges.values()].flatMap(({ bridge }) =>
      overlappingRange(bridge.pools, subnets) ? bridge.name : [],
    );
    if (names.length > 0 && names.join() !== this.#displaced)
      log.warn(
        { networks: names },
        'local networks overlap a swarm network and are down; recreate them with other subnets',
      );
    this.#displaced = names.join();
  }
}
