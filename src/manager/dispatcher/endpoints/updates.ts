import {
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  type Network,
  type NetworkId,
  type Node,
  publishesUnhealthyTasks,
  type Service,
  type TaskInNetwork,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import type { Session } from '../sessions/session.ts';
import { PublishedHosts } from './published-hosts.ts';
import {
  findIngressId,
  hasPublishedPorts,
  networkRecord,
  nodeRecords,
  recordsForNetwork,
  serviceRecords,
  subscribedNetworks,
  taskRecords,
} from './records.ts';

/**
 * Marks a record as dirty for a session. The node is sent the current record, or a removal if `isRemoved` is true
 * because the node no longer needs it.
 */
type MarkRecord = (session: Session, key: string, isRemoved?: boolean) => void;

/** Routes endpoint record changes to the sessions of the nodes that are attached to the affected network. */
export class EndpointUpdates {
  readonly #view: View;
  readonly #markRecord: MarkRecord;
  readonly #sessions: () => Iterable<Session>;
  readonly #subscribers = new Map<NetworkId, Set<Session>>();
  readonly #hosts: PublishedHosts;
  #hasPublishedPorts = false;
  #smallestMtu = 0;

  constructor(view: View, sessions: () => Iterable<Session>, markRecord: MarkRecord) {
    this.#view = view;
    this.#hosts = new PublishedHosts(view);
    this.#sessions = sessions;
    this.#markRecord = markRecord;
  }

  /** Marks the records that a store change affects. This is cheap for objects that are on no network. */
  onChange(changed: Changed): void {
    if (changed.table === 'template') this.#checkPublishedPorts();
    if (changed.table === 'node') this.#checkSmallestMtu();
    if (changed.table === 'service') this.#checkEarlyPublishing(changed.before, changed.after);
    // A network that was just created or removed has no tasks.
    const isCreatedOrRemoved = changed.before === undefined || changed.after === undefined;
    if (changed.table === 'network' && isCreatedOrRemoved && (changed.after ?? changed.before)?.Spec.Ingress === true)
      this.#hosts.start();
    const [before, after] = this.#changedRecords(changed);
    if (before.length === 0 && after.length === 0) return;
    for (const record of [...before, ...after]) {
      const subscribers = this.#subscribers.get(record.Network);
      if (subscribers === undefined) continue;
      const isSameNetwork = ({ Network }: EndpointRecord) => Network === record.Network;
      if (equalCanonical(before.find(isSameNetwork), after.find(isSameNetwork))) continue;
      for (const session of subscribers)
        if (record.Kind !== 'node' || this.#hosts.needsRecord(record, session.nodeId))
          this.#markRecord(session, endpointRecordKey(record));
    }
    if (before.length !== after.length)
      for (const host of this.#hosts.update([...before, ...after])) this.#onHostChanged(host);
  }

  /**
   * Synchronizes a session's subscriptions with its node's attachments. The node receives all records of a network that
   * it joins, and a removal for a network that it leaves.
   */
  syncSubscriptions(session: Session, node: Node | undefined): void {
    const networks = new Map(subscribedNetworks(this.#view, node).map((network) => [network.ID, network]));
    for (const id of session.networks) if (!networks.has(id)) this.#leave(session, id);
    for (const [id, network] of networks) if (!session.networks.has(id)) this.#join(session, network);
  }

  /** Keeps all nodes subscribed to the ingress network for as long as any port is published. */
  #checkPublishedPorts(): void {
    const hasPublished = hasPublishedPorts(this.#view);
    if (hasPublished === this.#hasPublishedPorts) return;
    this.#hasPublishedPorts = hasPublished;
    for (const session of this.#sessions()) this.syncSubscriptions(session, this.#view.get('node', session.nodeId));
  }

  /** Resends the records of a service's starting tasks when `ruche.dns.publish-unhealthy` changes. */
  #checkEarlyPublishing(before: Service | undefined, after: Service | undefined): void {
    if (before === undefined) return;
    if (publishesUnhealthyTasks(before.Spec) === (after !== undefined && publishesUnhealthyTasks(after.Spec))) return;
    for (const task of this.#view.tasksOfService(before.ID))
      for (const record of task.Status.State === 'starting' ? taskRecords(this.#view, task) : [])
        for (const session of this.subscribers(record.Network)) this.#markRecord(session, endpointRecordKey(record));
  }

  /** Resends the ingress network's record to all nodes when the smallest data path MTU in the cluster changes. */
  #checkSmallestMtu(): void {
    const smallest = this.#view.smallestDataPathMtu();
    if (smallest === this.#smallestMtu) return;
    this.#smallestMtu = smallest;
    const ingress = findIngressId(this.#view);
    if (ingress !== undefined) for (const session of this.subscribers(ingress)) this.#markRecord(session, ingress);
  }

  /**
   * Handles a node that has started or stopped hosting ingress tasks. That node and the nodes without such tasks now
   * need each other's records, or no longer do.
   */
  #onHostChanged({ Network, NodeID }: TaskInNetwork): void {
    const isRemoved = !this.#hosts.has(NodeID);
    for (const session of this.#subscribers.get(Network) ?? [])
      if (session.nodeId === NodeID) this.#markNonHosts(session, Network, isRemoved);
      else if (!this.#hosts.has(session.nodeId))
        this.#markRecord(session, endpointRecordKey({ Kind: 'node', Network, ID: NodeID }), isRemoved);
  }

  #markNonHosts(session: Session, network: NetworkId, isRemoved: boolean): void {
    for (const node of this.#view.list('node'))
      if (node.ID !== session.nodeId && !this.#hosts.has(node.ID))
        for (const record of nodeRecords(this.#view, node))
          if (record.Network === network) this.#markRecord(session, endpointRecordKey(record), isRemoved);
  }

  /** Returns the sessions that receive the records of a network. */
  subscribers(network: NetworkId): Iterable<Session> {
    return this.#subscribers.get(network) ?? [];
  }

  forget(session: Session): void {
    for (const id of session.networks) this.#subscribers.get(id)?.delete(session);
  }

  start(): void {
    this.#hosts.start();
    this.#hasPublishedPorts = hasPublishedPorts(this.#view);
    this.#smallestMtu = this.#view.smallestDataPathMtu();
  }

  clear(): void {
    this.#subscribers.clear();
  }

  #join(session: Session, network: Network): void {
    const { ID: id } = network;
    session.networks.add(id);
    const subscribers = this.#subscribers.get(id) ?? new Set();
    this.#subscribers.set(id, subscribers.add(session));
    for (const record of recordsForNetwork(this.#view, network, session.nodeId))
      this.#markRecord(session, endpointRecordKey(record));
  }

  #leave(session: Session, id: NetworkId): void {
    session.networks.delete(id);
    this.#subscribers.get(id)?.delete(session);
    this.#markRecord(session, id);
  }

  #changedRecords(changed: Changed): readonly [readonly EndpointRecord[], readonly EndpointRecord[]] {
    switch (changed.table) {
      case 'task':
        return beforeAndAfter(changed, (task) => taskRecords(this.#view, task));
      case 'node':
        return beforeAndAfter(changed, (node) => nodeRecords(this.#view, node));
      case 'network':
        return beforeAndAfter(changed, (network) => optional(networkRecord(this.#view, network)));
      case 'service': {
        const ingress = findIngressId(this.#view);
        return beforeAndAfter(changed, (service) => serviceRecords(service, ingress));
      }
      default:
        return [[], []];
    }
  }
}

function beforeAndAfter<T>(
  { before, after }: { readonly before?: T; readonly after?: T },
  toRecords: (object: T) => readonly EndpointRecord[],
): readonly [readonly EndpointRecord[], readonly EndpointRecord[]] {
  return [before === undefined ? [] : toRecords(before), after === undefined ? [] : toRecords(after)];
}

function optional(record: EndpointRecord | undefined): readonly EndpointRecord[] {
  return record === undefined ? [] : [record];
}
