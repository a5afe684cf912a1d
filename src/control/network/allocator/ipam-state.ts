import type { Instant } from '../../../base/index.ts';
import {
  type AddressCooldown,
  cooldownEnd,
  type Network,
  type NetworkId,
  type Node,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type LoopContext, MAX_OBJECTS_PER_PASS, type QuarantineReport, type WorkBudget } from '../../runtime/loop.ts';
import { earliest } from '../../runtime/worklist.ts';
import { AddressState } from './address-state.ts';
import { DirtySet } from './dirty-set.ts';
import { groupVipsByNetwork } from './endpoints.ts';
import { NetworkState } from './network-state.ts';
import { NodeNetworks } from './node-networks.ts';
import { PortState } from './port-state.ts';
import { ownedAddresses } from './task-addresses.ts';

/** The objects that a sync loaded, which may now need allocation. */
export interface SyncResult {
  readonly networks: readonly NetworkId[];
  readonly services: readonly ServiceId[];
  readonly nodes: readonly NodeId[];
}

/**
 * An in-memory index of all allocated addresses, ports, subnets and VXLAN IDs.
 *
 * Changed objects are marked dirty and reloaded from the store before anything is allocated, so an allocation never
 * depends on a write that failed to commit.
 */
export class IpamState {
  readonly addresses = new AddressState();
  readonly ports = new PortState();
  readonly networks = new NetworkState();
  readonly nodeNetworks = new NodeNetworks();
  /** The ingress network, even if it is not allocated yet. */
  ingress: NetworkId | undefined;
  readonly #dirty = {
    networks: new DirtySet<NetworkId>(),
    services: new DirtySet<ServiceId>(),
    nodes: new DirtySet<NodeId>(),
    tasks: new DirtySet<TaskId>(),
  };
  /** The cooldown entries of each network as of the last sync. */
  readonly #cooldowns = new Map<NetworkId, readonly AddressCooldown[]>();
  #isClusterSynced = false;
  #isInitialLoad = true;

  clear(): void {
    this.addresses.clear();
    this.ports.clear();
    this.networks.clear();
    this.nodeNetworks.clear();
    this.ingress = undefined;
    this.#cooldowns.clear();
    this.#isClusterSynced = false;
    for (const dirty of Object.values(this.#dirty)) dirty.clear();
    this.#isInitialLoad = true;
  }

  markCluster(): void {
    this.#isClusterSynced = false;
  }

  markNetwork(id: NetworkId): void {
    this.#dirty.networks.add(id);
  }

  markService(id: ServiceId): void {
    this.#dirty.services.add(id);
  }

  markNode(id: NodeId): void {
    this.#dirty.nodes.add(id);
  }

  markTask(id: TaskId): void {
    this.#dirty.tasks.add(id);
  }

  get isSynced(): boolean {
    return this.#isClusterSynced && Object.values(this.#dirty).every(({ isEmpty }) => isEmpty);
  }

  /** Returns when the next object that failed to sync is retried. */
  nextRetry(): Instant | undefined {
    return earliest(...Object.values(this.#dirty).map((dirty) => dirty.nextRetry()));
  }

  /**
   * Loads dirty objects, networks first, until the work budget is spent, and returns the objects to reconcile. An
   * object that fails to load has no allocations recorded until a retry succeeds.
   */
  sync(view: View, { now, work = { objectsLeft: MAX_OBJECTS_PER_PASS }, onQuarantined }: LoopContext): SyncResult {
    const pass = { now, work };
    const onError = (report: Omit<QuarantineReport, 'loop'>) => onQuarantined?.({ loop: 'allocate', ...report });
    if (!this.#isClusterSynced)
      this.networks.syncCooldowns(view.cluster()?.Internal.VxlanIdCooldowns ?? [], this.#isInitialLoad);
    this.#isClusterSynced = true;
    const { networks, services, nodes, tasks } = this.#dirty;
    const synced = {
      networks: networks.drain(pass, (id) => this.#syncNetwork(view.get('network', id), id, now), onError),
      services: services.drain(pass, (id) => this.#syncService(view.get('service', id), id), onError),
      nodes: [...nodes.drain(pass, (id) => this.#syncNode(view.get('node', id), id, work), onError)],
    };
    const onNetworksChanged = (id: NodeId) => synced.nodes.push(id);
    tasks.drain(pass, (id) => this.#syncTask(view.get('task', id), id, now, onNetworksChanged), onError);
    if (this.isSynced) this.#isInitialLoad = false;
    return synced;
  }

  #syncNetwork(network: Network | undefined, id: NetworkId, now: Instant): void {
    this.networks.sync(network, id, this.#isInitialLoad);
    this.addresses.syncNetwork(network, id);
    if (network?.Spec.Ingress === true) this.ingress = id;
    else if (this.ingress === id) this.ingress = undefined;
    this.#syncCooldowns(network?.Internal.Cooldowns ?? [], id, now);
  }

  /**
   * Processes each entry once, because entries stay in the store after they expire. The cooldown of a new entry starts
   * now, because its write may have taken long to commit.
   */
  #syncCooldowns(cooldowns: readonly AddressCooldown[], id: NetworkId, now: Instant): void {
    const before = new Set((this.#cooldowns.get(id) ?? []).map(keyOf));
    for (const entry of cooldowns) {
      if (before.has(keyOf(entry))) continue;
      const until = this.#isInitialLoad ? entry.Until : Math.max(entry.Until, cooldownEnd(now));
      if (until > now) this.addresses.startCooldown(id, entry.Address, until);
    }
    if (cooldowns.length === 0) this.#cooldowns.delete(id);
    else this.#cooldowns.set(id, cooldowns);
  }

  #syncService(service: Service | undefined, id: ServiceId): void {
    const { Ports = [], VirtualIPs = [] } = service?.Endpoint ?? {};
    // Host ports appear only in the spec until the service has an endpoint.
    const specPorts = service?.Spec.EndpointSpec?.Ports ?? [];
    this.ports.setOwned(id, Ports.length > 0 ? Ports : specPorts, this.#isInitialLoad);
    this.addresses.setOwned(id, groupVipsByNetwork(VirtualIPs), undefined, this.#isInitialLoad);
  }

  #syncTask(task: Task | undefined, id: TaskId, now: Instant, onNetworksChanged: (id: NodeId) => void): void {
    this.nodeNetworks.sync(id, task, onNetworksChanged);
    const { attachments, until } = ownedAddresses(task, now);
    this.addresses.setOwned(id, attachments, until, this.#isInitialLoad);
  }

  #syncNode(node: Node | undefined, id: NodeId, work: WorkBudget): void {
    const attachments = node?.Internal.Attachments ?? [];
    // Syncing four addresses costs about as much as syncing a task.
    work.objectsLeft -= attachments.length >> 2;
    this.addresses.setOwned(id, attachments, undefined, this.#isInitialLoad);
  }
}

function keyOf({ Address, Until }: AddressCooldown): string {
  return `${Address} ${Until}`;
}
