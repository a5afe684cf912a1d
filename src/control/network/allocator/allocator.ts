import type { Instant } from '../../../base/index.ts';
import {
  type NetworkId,
  type Node,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
  type TaskId,
  taskNetworks,
} from '../../../model/index.ts';
import type { Changed, Commit, Transaction, View } from '../../../store/index.ts';
import { isLive } from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps, type Steps } from '../../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { findReusableAddresses } from './address-reuse.ts';
import { allocateEndpoint, type EndpointDecision } from './endpoints.ts';
import { IpamState } from './ipam-state.ts';
import { allocateNetwork } from './networks.ts';
import { allocateNode } from './node-attachments.ts';
import { NodeReserve } from './node-reserve.ts';
import { allocationChanged } from './task-addresses.ts';
import { attachTask, markAllocated, markWaiting, staticAddressKey } from './tasks.ts';
import { UnassignedLimit, versionKey } from './unassigned-limit.ts';
import { expireVxlanCooldowns } from './vxlan-cooldown.ts';
import { Waiters } from './waiters.ts';

/** Wait key for tasks that need the ingress network while it does not exist. */
const INGRESS = 'ingress';

/** Worklist key for the cluster object, which is a singleton. */
const CLUSTER = 'cluster';

/**
 * Allocates subnets, VXLAN IDs, IP addresses and published ports.
 *
 * The cost per task is proportional to the addresses it needs. Blocked objects are retried only when the resource they
 * wait for changes, and only as many as there are freed addresses. Allocating a network scans all nodes. A new leader
 * scans all nodes and tasks once.
 */
class Allocator implements Loop {
  readonly name = 'allocate';
  readonly #ipam = new IpamState();
  readonly #networks = new Worklist<NetworkId>('allocate');
  readonly #services = new Worklist<ServiceId>('allocate');
  readonly #tasks = new Worklist<TaskId>('allocate');
  readonly #nodes = new Worklist<NodeId>('allocate');
  /** Drives the expiry of the VXLAN ID cooldowns of removed networks. */
  readonly #vxlanCooldowns = new Worklist<typeof CLUSTER>('allocate');
  readonly #waitingTasks = new Waiters((id) => this.#tasks.mark(id));
  readonly #reserve = new NodeReserve();
  readonly #unassigned = new UnassignedLimit();
  readonly #waitingNetworks = new Set<NetworkId>();
  readonly #waitingServices = new Map<ServiceId, NonNullable<EndpointDecision['waiting']>>();
  /** Nodes that are waiting for an address, by network. */
  readonly #waitingNodes = new Map<NetworkId, Set<NodeId>>();

  start(view: View): Steps {
    this.#clear();
    this.#vxlanCooldowns.mark(CLUSTER);
    return this.#markAll(view);
  }

  mark(commit: Pick<Commit, 'changes'>): void {
    for (const changed of commit.changes) this.#onChange(changed);
  }

  reconcile(view: View, context: LoopContext): readonly Transaction[] {
    const out: Transaction[] = [];
    const { addresses } = this.#ipam;
    addresses.expireCooldowns(context.now);
    this.#sync(view, context);
    // Allocating from partially loaded state could assign a resource twice.
    if (!this.#ipam.isSynced) return out;
    this.#wakeForFreed();
    this.#vxlanCooldowns.decide(context, out, () => expireVxlanCooldowns(view, context.now));
    this.#networks.decide(context, out, (id) => this.#decideNetwork(view, id));
    const pass = { now: context.now, stagedNetworks: new Map() };
    this.#services.decide(context, out, (id) => this.#decideService(view, id, pass));
    this.#nodes.decide(context, out, (id) => this.#decideNode(view, id, context.now));
    // Services and nodes go first: a task must not precede its service or take an address that is reserved for a node.
    if (earliest(this.#services.nextDeadline(), this.#nodes.nextDeadline()) !== Number.NEGATIVE_INFINITY)
      this.#tasks.decide(context, out, (id) => this.#decideTask(view, id, context));
    return out;
  }

  nextDeadline(): Instant | undefined {
    const syncDeadline = this.#ipam.isSynced ? undefined : Number.NEGATIVE_INFINITY;
    const worklists = [this.#vxlanCooldowns, this.#networks, this.#services, this.#tasks, this.#nodes];
    // Cooldowns expire lazily. They need a wakeup only if an object is waiting.
    const cooldownExpiry = this.#isAnyWaiting() ? this.#ipam.addresses.nextCooldownExpiry() : undefined;
    return earliest(
      syncDeadline,
      cooldownExpiry,
      this.#ipam.nextRetry(),
      ...worklists.map((worklist) => worklist.nextDeadline()),
    );
  }

  /** Marks every object. Runs once per leadership term. */
  *#markAll(view: View) {
    yield* eachInSteps(view.list('network'), ({ ID }) => this.#ipam.markNetwork(ID));
    yield* eachInSteps(view.list('service'), (service) => this.#onServiceChange(undefined, service, service.ID));
    yield* eachInSteps(view.list('node'), ({ ID }) => this.#ipam.markNode(ID));
    yield* eachInSteps(view.list('task'), (task) => this.#onTaskChange(undefined, task));
  }

  #clear(): void {
    this.#ipam.clear();
    for (const worklist of [this.#vxlanCooldowns, this.#networks, this.#services, this.#tasks, this.#nodes])
      worklist.clear();
    for (const waiting of [this.#waitingTasks, this.#waitingNetworks, this.#waitingServices, this.#waitingNodes])
      waiting.clear();
    this.#reserve.clear();
    this.#unassigned.clear();
  }

  #isAnyWaiting(): boolean {
    return !this.#waitingTasks.isEmpty || this.#waitingServices.size > 0 || this.#waitingNodes.size > 0;
  }

  #onChange(changed: Changed): void {
    switch (changed.table) {
      case 'network':
        this.#ipam.markNetwork(changed.id as NetworkId);
        if (changed.after === undefined) for (const id of this.#waitingNetworks) this.#networks.mark(id);
        return;
      case 'service':
        this.#onServiceChange(changed.before, changed.after, changed.id as ServiceId);
        return;
      case 'node':
        this.#onNodeChange(changed.before, changed.after, changed.id as NodeId);
        return;
      case 'task':
        this.#onTaskChange(changed.before, changed.after);
        return;
      case 'cluster':
        this.#ipam.markCluster();
        this.#vxlanCooldowns.mark(CLUSTER);
        for (const id of this.#waitingNetworks) this.#networks.mark(id);
    }
  }

  #onServiceChange(before: Service | undefined, after: Service | undefined, id: ServiceId): void {
    if (before?.Spec === after?.Spec && before?.Endpoint === after?.Endpoint) return;
    if (!hasEndpoint(before) && !hasEndpoint(after)) return;
    this.#ipam.markService(id);
    // Another service may be waiting for the ports of this one.
    for (const other of this.#waitingServices.keys()) this.#services.mark(other);
  }

  #onNodeChange(before: Node | undefined, after: Node | undefined, id: NodeId): void {
    if (before?.Internal.Attachments !== after?.Internal.Attachments || before === undefined || after === undefined) {
      // This also covers a dropped write of the node's attachments. They are recomputed from its tasks.
      this.#ipam.markNode(id);
      this.#reserve.onNodeChange();
    }
    if (after === undefined) this.#waitingTasks.wakeAllQueues();
    if (before?.Description?.Internal !== after?.Description?.Internal || after === undefined)
      for (const network of this.#waitingNetworks) this.#networks.mark(network);
  }

  #onTaskChange(before: Task | undefined, after: Task | undefined): void {
    const task = after ?? before;
    if (task === undefined) return;
    const id = task.ID;
    if (after?.Status.State === 'new' && isLive(after)) this.#tasks.mark(id);
    else this.#waitingTasks.delete(id);
    for (const { Network } of this.#reserve.onTaskChange(id, after)) {
      this.#waitingTasks.wakeFirst(Network);
      for (const waiter of this.#waitingTasks.waitingFor(staticAddressKey(Network))) this.#tasks.mark(waiter);
    }
    if (this.#unassigned.onTaskChange(task, after === undefined)) this.#waitingTasks.wakeFirst(versionKey(task));
    if (allocationChanged(before, after)) this.#ipam.markTask(id);
  }

  /** Syncs the IPAM state with the store and marks the objects that the changes affect. */
  #sync(view: View, context: LoopContext): void {
    const hadIngress = this.#hasIngress();
    const synced = this.#ipam.sync(view, context);
    for (const id of synced.networks) this.#onNetworkSynced(view, id);
    for (const id of synced.services) this.#services.mark(id);
    for (const id of synced.nodes) this.#nodes.mark(id);
    if (this.#hasIngress() && !hadIngress) {
      for (const { ID } of view.list('node')) this.#nodes.mark(ID);
      for (const id of this.#waitingTasks.waitingFor(INGRESS)) this.#tasks.mark(id);
      for (const id of this.#waitingServices.keys()) this.#services.mark(id);
    }
  }

  #hasIngress(): boolean {
    const { ingress, addresses } = this.#ipam;
    return ingress !== undefined && addresses.isAllocated(ingress);
  }

  #onNetworkSynced(view: View, id: NetworkId): void {
    const network = view.get('network', id);
    if (network !== undefined && network.Allocated === undefined) this.#networks.mark(id);
    else this.#waitingNetworks.delete(id);
    for (const key of [id, staticAddressKey(id)])
      for (const task of this.#waitingTasks.waitingFor(key)) this.#tasks.mark(task);
    for (const [service, { network: awaited }] of this.#waitingServices)
      if (awaited === id) this.#services.mark(service);
    if (network !== undefined) return;
    this.#waitingNodes.delete(id);
    for (const { ID, Internal } of view.list('node'))
      if (Internal.Attachments?.some(({ Network }) => Network === id)) this.#nodes.mark(ID);
  }

  #wakeForFreed(): void {
    for (const [id, count] of this.#ipam.addresses.takeFreed()) {
      for (const [service, { network }] of this.#waitingServices) if (network === id) this.#services.mark(service);
      for (const task of this.#waitingTasks.waitingFor(id, count)) this.#tasks.mark(task);
      for (const task of this.#waitingTasks.waitingFor(staticAddressKey(id))) this.#tasks.mark(task);
      let remaining = count;
      for (const node of this.#waitingNodes.get(id) ?? []) if (remaining-- > 0) this.#nodes.mark(node);
    }
  }

  #decideNetwork(view: View, id: NetworkId): Decision {
    const network = view.get('network', id);
    if (network === undefined || network.Allocated !== undefined) return settled;
    this.#waitingNetworks.add(id);
    return { transactions: allocateNetwork(view, network, this.#ipam.networks), scanned: view.count('node') };
  }

  #decideService(view: View, id: ServiceId, pass: Parameters<typeof allocateEndpoint>[3]): Decision {
    const service = view.get('service', id);
    const before = this.#waitingServices.get(id);
    const decided = service && allocateEndpoint(view, service, this.#ipam, pass);
    if (decided?.waiting === undefined) this.#waitingServices.delete(id);
    else this.#waitingServices.set(id, decided.waiting);
    // The service's tasks can now proceed, or need a new reason in their status.
    if (before?.reason !== decided?.waiting?.reason)
      for (const task of this.#waitingTasks.waitingFor(id)) this.#tasks.mark(task);
    return { transactions: decided?.transactions ?? [] };
  }

  #decideTask(view: View, id: TaskId, context: LoopContext): Decision {
    const task = view.get('task', id);
    if (task === undefined || task.Status.State !== 'new' || !isLive(task)) {
      this.#waitingTasks.delete(id);
      return settled;
    }
    const serviceWait = this.#waitingServices.get(task.ServiceID);
    const { addresses, ingress } = this.#ipam;
    const reuse = findReusableAddresses(view, task, context.now);
    const result =
      serviceWait === undefined
        ? attachTask(
            view,
            task,
            { addresses, ingress, reserve: this.#reserve, unassigned: this.#unassigned },
            reuse.addresses,
          )
        : { reason: serviceWait.reason, key: task.ServiceID as string };
    if ('reason' in result) {
      this.#waitingTasks.add(result.key, id);
      return { transactions: markWaiting(task, result.reason, context) };
    }
    this.#waitingTasks.delete(id);
    addresses.recordOwner(id, result.attachments);
    this.#reserve.setAttachments(id, result.attachments);
    if (result.attachments.length > 0) this.#unassigned.add(task);
    return { transactions: [markAllocated(task, result.attachments, reuse, context)] };
  }

  #decideNode(view: View, id: NodeId, now: Instant): Decision {
    const node = view.get('node', id);
    for (const [network, nodes] of this.#waitingNodes) {
      nodes.delete(id);
      if (nodes.size === 0) this.#waitingNodes.delete(network);
    }
    if (node === undefined) return settled;
    const { exhaustedNetworks, ...decision } = allocateNode(node, this.#ipam, now);
    for (const network of exhaustedNetworks) {
      const nodes = this.#waitingNodes.get(network);
      if (nodes === undefined) this.#waitingNodes.set(network, new Set([id]));
      else nodes.add(id);
    }
    return decision;
  }
}

/** Returns whether a service has or needs published ports or virtual IPs. */
function hasEndpoint(service: Service | undefined): boolean {
  if (service === undefined) return false;
  const { Endpoint, Spec } = service;
  return Endpoint !== undefined || (Spec.EndpointSpec?.Ports ?? []).length > 0 || taskNetworks(Spec).length > 0;
}

/**
 * Creates the loop that allocates subnets to networks, ports and VIPs to services, and addresses to tasks and nodes. A
 * task can be scheduled only after allocation.
 */
export function allocateLoop(): Loop {
  return new Allocator();
}
