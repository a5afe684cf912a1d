import type { Instant } from '../../base/index.ts';
import {
  type Network,
  type NetworkId,
  type Node,
  type NodeId,
  type RestingAddress,
  restsUntil,
  type Service,
  type ServiceId,
  type Task,
  type TaskId,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { type LoopContext, MAX_OBJECTS_PER_ACT, type Quarantined } from '../runtime/loop.ts';
import { earliest } from '../runtime/worklist.ts';
import { AddressBooks } from './address-state.ts';
import { attachmentsOf } from './endpoints.ts';
import { NetworkBooks } from './network-state.ts';
import { PortBooks } from './port-state.ts';
import { heldBy } from './task-addresses.ts';
import { Unread } from './dirty-set.ts';

/** What changed on reading: who may be given something now. */
export interface Read {
  readonly networks: readonly NetworkId[];
  readonly services: readonly ServiceId[];
  readonly nodes: readonly NodeId[];
}

/**
 * What the store says of who has what: every address, port, subnet and VXLAN id. Objects are noted as changed and read before anything
 * is given out, so that what is given never depends on what was meant to be written and was not.
 */
export class Accounts {
  readonly addresses = new AddressBooks();
  readonly ports = new PortBooks();
  readonly networks = new NetworkBooks();
  /** The network of published ports, allocated or not. */
  ingress: NetworkId | undefined;
  readonly #unread = {
    networks: new Unread<NetworkId>(),
    services: new Unread<ServiceId>(),
    nodes: new Unread<NodeId>(),
    tasks: new Unread<TaskId>(),
  };
  /** As they were read last. */
  readonly #resting = new Map<NetworkId, readonly RestingAddress[]>();
  #isClusterRead = false;
  #isFirstReading = true;

  clear(): void {
    this.addresses.clear();
    this.ports.clear();
    this.networks.clear();
    this.ingress = undefined;
    this.#resting.clear();
    this.#isClusterRead = false;
    for (const unread of Object.values(this.#unread)) unread.clear();
    this.#isFirstReading = true;
  }

  noteCluster(): void {
    this.#isClusterRead = false;
  }

  noteNetwork(id: NetworkId): void {
    this.#unread.networks.add(id);
  }

  noteService(id: ServiceId): void {
    this.#unread.services.add(id);
  }

  noteNode(id: NodeId): void {
    this.#unread.nodes.add(id);
  }

  noteTask(id: TaskId): void {
    this.#unread.tasks.add(id);
  }

  get isRead(): boolean {
    return this.#isClusterRead && Object.values(this.#unread).every(({ isEmpty }) => isEmpty);
  }

  /** When what could not be read is tried again. */
  nextTry(): Instant | undefined {
    return earliest(...Object.values(this.#unread).map((unread) => unread.nextTry()));
  }

  /**
   * Reads what changed, networks first, as far as the act's work allows. What was told as read is to be decided about; what can't be read
   * has nothing by these accounts until it can.
   */
  read(view: View, { now, work = { objectsLeft: MAX_OBJECTS_PER_ACT }, quarantined }: LoopContext): Read {
    const act = { now, work };
    const failed = (report: Omit<Quarantined, 'loop'>) => quarantined?.({ loop: 'allocate', ...report });
    if (!this.#isClusterRead)
      this.networks.readResting(view.cluster()?.Internal.RestingVxlanIds ?? [], this.#isFirstReading);
    this.#isClusterRead = true;
    const { networks, services, nodes, tasks } = this.#unread;
    const read = {
      networks: networks.drain(act, (id) => this.#readNetwork(view.get('network', id), id, now), failed),
      services: services.drain(act, (id) => this.#readService(view.get('service', id), id), failed),
      nodes: nodes.drain(act, (id) => this.#readNode(view.get('node', id), id), failed),
    };
    tasks.drain(act, (id) => this.#readTask(view.get('task', id), id, now), failed);
    if (this.isRead) this.#isFirstReading = false;
    return read;
  }

  #readNetwork(network: Network | undefined, id: NetworkId, now: Instant): void {
    this.networks.read(network, id, this.#isFirstReading);
    this.addresses.readNetwork(network, id);
    if (network?.Spec.Ingress === true) this.ingress = id;
    else if (this.ingress === id) this.ingress = undefined;
    this.#readResting(network?.Internal.Resting ?? [], id, now);
  }

  /** Each entry once, since it outlives its rest. One that is new rests from now on: it may have waited for the log. */
  #readResting(resting: readonly RestingAddress[], id: NetworkId, now: Instant): void {
    const before = new Set((this.#resting.get(id) ?? []).map(keyOf));
    for (const entry of resting) {
      if (before.has(keyOf(entry))) continue;
      const until = this.#isFirstReading ? entry.Until : Math.max(entry.Until, restsUntil(now));
      if (until > now) this.addresses.rest(id, entry.Address, until);
    }
    if (resting.length === 0) this.#resting.delete(id);
    else this.#resting.set(id, resting);
  }

  #readService(service: Service | undefined, id: ServiceId): void {
    const { Ports = [], VirtualIPs = [] } = service?.Endpoint ?? {};
    // Host ports stand in the spec alone until the service has an endpoint.
    const wanted = service?.Spec.EndpointSpec?.Ports ?? [];
    this.ports.hold(id, Ports.length > 0 ? Ports : wanted, this.#isFirstReading);
    this.addresses.hold(id, attachmentsOf(VirtualIPs), undefined, this.#isFirstReading);
  }

  #readTask(task: Task | undefined, id: TaskId, now: Instant): void {
    const { attachments, until } = heldBy(task, now);
    this.addresses.hold(id, attachments, until, this.#isFirstReading);
  }

  #readNode(node: Node | undefined, id: NodeId): void {
    this.addresses.hold(id, node?.Internal.Attachments ?? [], undefined, this.#isFirstReading);
  }
}

function keyOf({ Address, Until }: RestingAddress): string {
  return `${Address} ${Until}`;
}
