import type { Instant } from '../../base/index.ts';
import {
  type NetworkId,
  type Node,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
  type TaskId,
  taskNetworks,
} from '../../model/index.ts';
import type { Changed, Commit, Transaction, View } from '../../store/index.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps, type Steps } from '../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../runtime/worklist.ts';
import { isLive } from '../tasks/index.ts';
import { inheritanceOf } from './address-reuse.ts';
import { allocateEndpoint, type EndpointDecision } from './endpoints.ts';
import { Accounts } from './ipam-state.ts';
import { allocateNetwork } from './networks.ts';
import { allocateNode } from './node-attachments.ts';
import { NodeReserve } from './node-reserve.ts';
import { holdChanged, usesNetworks } from './task-addresses.ts';
import { attachTask, keyOfChosen, pending, waiting } from './tasks.ts';
import { endVxlanRests } from './vxlan-cooldown.ts';
import { Waiters } from './waiters.ts';

/** Tasks that wait for the ingress network while there is none. */
const INGRESS = 'ingress';

/** The cluster is one. */
const CLUSTER = 'cluster';

/**
 * The allocator. A task costs what it is given; what waits is looked at when what it waits for changes, as many as were freed.
 * A network and a new leader walk all nodes, a leader all tasks, once.
 */
class Allocator implements Loop {
  readonly name = 'allocate';
  readonly #accounts = new Accounts();
  readonly #networks = new Worklist<NetworkId>('allocate');
  readonly #services = new Worklist<ServiceId>('allocate');
  readonly #tasks = new Worklist<TaskId>('allocate');
  readonly #nodes = new Worklist<NodeId>('allocate');
  /** What of removed networks rests. */
  readonly #rests = new Worklist<typeof CLUSTER>('allocate');
  readonly #waitingTasks = new Waiters((id) => this.#tasks.mark(id));
  readonly #reserve = new NodeReserve();
  readonly #waitingNetworks = new Set<NetworkId>();
  readonly #waitingServices = new Map<ServiceId, NonNullable<EndpointDecision['waiting']>>();
  /** Nodes without an address in a network. */
  readonly #waitingNodes = new Map<NetworkId, Set<NodeId>>();
  /** Networks in which a task came to a node. */
  readonly #arrived = new Map<NodeId, Set<NetworkId>>();
  /** Nodes that a task with addresses left. */
  readonly #lost = new Set<NodeId>();

  start(view: View): Steps {
    this.#clear();
    this.#rests.mark(CLUSTER);
    return this.#begin(view);
  }

  mark(commit: Pick<Commit, 'changes'>): void {
    for (const changed of commit.changes) this.#note(changed);
  }

  act(view: View, context: LoopContext): readonly Transaction[] {
    const out: Transaction[] = [];
    const { addresses } = this.#accounts;
    addresses.endRests(context.now);
    this.#follow(view, context);
    // Nothing is given out on accounts that are not whole.
    if (!this.#accounts.isRead) return out;
    this.#wakeForFreed();
    this.#rests.decide(context, out, () => endVxlanRests(view, context.now));
    this.#networks.decide(context, out, (id) => this.#decideNetwork(view, id));
    const act = { now: context.now, rested: new Map() };
    this.#services.decide(context, out, (id) => this.#decideService(view, id, act));
    this.#nodes.decide(context, out, (id) => this.#decideNode(view, id, context.now));
    // A task may not be ahead of its service, nor take what was kept for a node.
    if (earliest(this.#services.nextDeadline(), this.#nodes.nextDeadline()) !== Number.NEGATIVE_INFINITY)
      this.#tasks.decide(context, out, (id) => this.#decideTask(view, id, context));
    return out;
  }

  nextDeadline(): Instant | undefined {
    const unread = this.#accounts.isRead ? undefined : Number.NEGATIVE_INFINITY;
    const worklists = [this.#rests, this.#networks, this.#services, this.#tasks, this.#nodes];
    // What rests is let go of in passing, unless somebody waits for it.
    const rest = this.#isAnyWaiting() ? this.#accounts.addresses.nextRest() : undefined;
    return earliest(unread, rest, this.#accounts.nextTry(), ...worklists.map((worklist) => worklist.nextDeadline()));
  }

  /** Once a leadership: all is noted. */
  *#begin(view: View) {
    yield* eachInSteps(view.list('network'), ({ ID }) => this.#accounts.noteNetwork(ID));
    yield* eachInSteps(view.list('service'), (service) => this.#noteService(undefined, service, service.ID));
    yield* eachInSteps(view.list('node'), ({ ID, Internal }) => {
      this.#accounts.noteNode(ID);
      if (Internal.Attachments !== undefined) this.#lost.add(ID);
    });
    yield* eachInSteps(view.list('task'), (task) => this.#noteTask(undefined, task));
  }

  #clear(): void {
    this.#accounts.clear();
    for (const worklist of [this.#rests, this.#networks, this.#services, this.#tasks, this.#nodes]) worklist.clear();
    for (const waiting of [this.#waitingTasks, this.#waitingNetworks, this.#waitingServices, this.#waitingNodes])
      waiting.clear();
    this.#reserve.clear();
    this.#arrived.clear();
    this.#lost.clear();
  }

  #isAnyWaiting(): boolean {
    return !this.#waitingTasks.isEmpty || this.#waitingServices.size > 0 || this.#waitingNodes.size > 0;
  }

  #note(changed: Changed): void {
    switch (changed.table) {
      case 'network':
        this.#accounts.noteNetwork(changed.id as NetworkId);
        if (changed.after === undefined) for (const id of this.#waitingNetworks) this.#networks.mark(id);
        return;
      case 'service':
        this.#noteService(changed.before, changed.after, changed.id as ServiceId);
        return;
      case 'node':
        this.#noteNode(changed.before, changed.after, changed.id as NodeId);
        return;
      case 'task':
        this.#noteTask(changed.before, changed.after);
        return;
      case 'cluster':
        this.#accounts.noteCluster();
        this.#rests.mark(CLUSTER);
        for (const id of this.#waitingNetworks) this.#networks.mark(id);
    }
  }

  #noteService(before: Service | undefined, after: Service | undefined, id: ServiceId): void {
    if (before?.Spec === after?.Spec && before?.Endpoint === after?.Endpoint) return;
    if (!hasEndpoint(before) && !hasEndpoint(after)) return;
    this.#accounts.noteService(id);
    // Its ports may be what another service waits for.
    for (const other of this.#waitingServices.keys()) this.#services.mark(other);
  }

  #noteNode(before: Node | undefined, after: Node | undefined, id: NodeId): void {
    if (before?.Internal.Attachments !== after?.Internal.Attachments || before === undefined || after === undefined) {
      this.#accounts.noteNode(id);
      // Also where it lost what it was meant to have: its tasks say what it needs.
      this.#lost.add(id);
      this.#reserve.noteNode();
    }
    if (after === undefined) this.#waitingTasks.callAllFirst();
    if (before?.Description?.Internal !== after?.Description?.Internal || after === undefined)
      for (const network of this.#waitingNetworks) this.#networks.mark(network);
  }

  #noteTask(before: Task | undefined, after: Task | undefined): void {
    const id = (after ?? before)?.ID;
    if (id === undefined) return;
    if (after?.Status.State === 'new' && isLive(after)) this.#tasks.mark(id);
    else this.#waitingTasks.delete(id);
    for (const { Network } of this.#reserve.noteTask(id, after)) {
      this.#waitingTasks.callFirst(Network);
      for (const chooser of this.#waitingTasks.of(keyOfChosen(Network))) this.#tasks.mark(chooser);
    }
    if (!holdChanged(before, after)) return;
    this.#accounts.noteTask(id);
    const left = new Set(usesNetworks(before));
    for (const network of usesNetworks(after)) if (!left.delete(network)) this.#noteArrival(after?.NodeID, network);
    if (left.size > 0 && before?.NodeID !== undefined) {
      this.#lost.add(before.NodeID);
      this.#nodes.mark(before.NodeID);
    }
  }

  #noteArrival(id: NodeId | undefined, network: NetworkId): void {
    if (id === undefined) return;
    const networks = this.#arrived.get(id);
    if (networks === undefined) this.#arrived.set(id, new Set([network]));
    else networks.add(network);
    this.#nodes.mark(id);
  }

  /** Reads what changed and marks who is to be looked at for it. */
  #follow(view: View, context: LoopContext): void {
    const hadIngress = this.#hasIngress();
    const read = this.#accounts.read(view, context);
    for (const id of read.networks) this.#followNetwork(view, id);
    for (const id of read.services) this.#services.mark(id);
    for (const id of read.nodes) this.#nodes.mark(id);
    if (this.#hasIngress() && !hadIngress) {
      for (const { ID } of view.list('node')) this.#nodes.mark(ID);
      for (const id of this.#waitingTasks.of(INGRESS)) this.#tasks.mark(id);
      for (const id of this.#waitingServices.keys()) this.#services.mark(id);
    }
  }

  #hasIngress(): boolean {
    const { ingress, addresses } = this.#accounts;
    return ingress !== undefined && addresses.isAllocated(ingress);
  }

  #followNetwork(view: View, id: NetworkId): void {
    const network = view.get('network', id);
    if (network !== undefined && network.Allocated === undefined) this.#networks.mark(id);
    else this.#waitingNetworks.delete(id);
    for (const key of [id, keyOfChosen(id)]) for (const task of this.#waitingTasks.of(key)) this.#tasks.mark(task);
    for (const [service, { network: wanted }] of this.#waitingServices) if (wanted === id) this.#services.mark(service);
    if (network !== undefined) return;
    this.#waitingNodes.delete(id);
    for (const { ID, Internal } of view.list('node'))
      if (Internal.Attachments?.some(({ Network }) => Network === id)) this.#nodes.mark(ID);
  }

  #wakeForFreed(): void {
    for (const [id, count] of this.#accounts.addresses.takeFreed()) {
      for (const [service, { network }] of this.#waitingServices) if (network === id) this.#services.mark(service);
      for (const task of this.#waitingTasks.of(id, count)) this.#tasks.mark(task);
      for (const task of this.#waitingTasks.of(keyOfChosen(id))) this.#tasks.mark(task);
      let left = count;
      for (const node of this.#waitingNodes.get(id) ?? []) if (left-- > 0) this.#nodes.mark(node);
    }
  }

  #decideNetwork(view: View, id: NetworkId): Decision {
    const network = view.get('network', id);
    if (network === undefined || network.Allocated !== undefined) return settled;
    this.#waitingNetworks.add(id);
    return { transactions: allocateNetwork(view, network, this.#accounts.networks), walked: view.count('node') };
  }

  #decideService(view: View, id: ServiceId, act: Parameters<typeof allocateEndpoint>[3]): Decision {
    const service = view.get('service', id);
    const before = this.#waitingServices.get(id);
    const decided = service && allocateEndpoint(view, service, this.#accounts, act);
    if (decided?.waiting === undefined) this.#waitingServices.delete(id);
    else this.#waitingServices.set(id, decided.waiting);
    // They go on, or are told what else they wait for.
    if (before?.reason !== decided?.waiting?.reason)
      for (const task of this.#waitingTasks.of(id)) this.#tasks.mark(task);
    return { transactions: decided?.transactions ?? [] };
  }

  #decideTask(view: View, id: TaskId, context: LoopContext): Decision {
    const task = view.get('task', id);
    if (task === undefined || task.Status.State !== 'new' || !isLive(task)) {
      this.#waitingTasks.delete(id);
      return settled;
    }
    const ofService = this.#waitingServices.get(task.ServiceID);
    const { addresses, ingress } = this.#accounts;
    const inheritance = inheritanceOf(view, task, context.now);
    const result =
      ofService === undefined
        ? attachTask(view, task, { addresses, ingress, reserve: this.#reserve }, inheritance.addresses)
        : { reason: ofService.reason, key: task.ServiceID as string };
    if ('reason' in result) {
      this.#waitingTasks.add(result.key, id);
      return { transactions: waiting(task, result.reason, context) };
    }
    this.#waitingTasks.delete(id);
    addresses.enter(id, result.attachments);
    this.#reserve.enter(id, result.attachments);
    return { transactions: [pending(task, result.attachments, inheritance, context)] };
  }

  #decideNode(view: View, id: NodeId, now: Instant): Decision {
    const node = view.get('node', id);
    const news = { arrived: this.#arrived.get(id) ?? new Set<NetworkId>(), hasLost: this.#lost.delete(id) };
    this.#arrived.delete(id);
    for (const [network, nodes] of this.#waitingNodes) {
      if (nodes.delete(id) && node !== undefined) news.arrived.add(network);
      if (nodes.size === 0) this.#waitingNodes.delete(network);
    }
    if (node === undefined) return settled;
    const { without, ...decision } = allocateNode(view, node, news, this.#accounts, now);
    for (const network of without) {
      const nodes = this.#waitingNodes.get(network);
      if (nodes === undefined) this.#waitingNodes.set(network, new Set([id]));
      else nodes.add(id);
    }
    return decision;
  }
}

/** Whether a service has, or is to have, anything that the allocator gives. */
function hasEndpoint(service: Service | undefined): boolean {
  if (service === undefined) return false;
  const { Endpoint, Spec } = service;
  return Endpoint !== undefined || (Spec.EndpointSpec?.Ports ?? []).length > 0 || taskNetworks(Spec).length > 0;
}

/** Gives networks their subnets, services their ports and addresses, tasks and nodes their addresses; then tasks can be placed. */
export function allocateLoop(): Loop {
  return new Allocator();
}
