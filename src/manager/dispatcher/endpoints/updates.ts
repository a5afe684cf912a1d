import { changedOperation } from '../../../control/index.ts';
import {
  allowedRanges,
  type Cluster,
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  forwardsPackets,
  hasComposeStartup,
  isAwaitedReplacement,
  liveRevisionOf,
  type NetworkId,
  type Node,
  proxySettings,
  publishesUnhealthyTasks,
  type Service,
  type StoredStack,
  servedRoutes,
  type Task,
  type TaskInNetwork,
  type VolumeOperation,
} from '../../../model/index.ts';
import { digestRecords, type RecordDigest, updateDigest } from '../../../rpc/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import type { AssignmentSender } from '../assignments/sender.ts';
import type { RecordSet, Session } from '../sessions/session.ts';
import { modeChangesOf, stackIdOf } from './mode-changes.ts';
import { PublishedHosts } from './published-hosts.ts';
import { RecordIndex } from './record-index.ts';
import {
  absentServiceRecords,
  addressesInRanges,
  allRecords,
  callersOf,
  changedNodeRecords,
  findIngressId,
  hasRoutes,
  isAwaited,
  isIngressInUse,
  networkRecord,
  nodeRecords,
  reportedAddresses,
  serviceRecords,
  siblingsOf,
  subscribedNetworks,
  taskRecords,
} from './records.ts';

type RecordSender = Pick<AssignmentSender, 'markRecord' | 'expedite'>;

/** Routes endpoint record changes to the sessions of the nodes that are attached to the affected network. */
export class EndpointUpdates {
  readonly #view: View;
  readonly #sender: RecordSender;
  readonly #sessions: () => Iterable<Session>;
  readonly #subscribers = new Map<NetworkId, Set<Session>>();
  readonly #index = new RecordIndex();
  readonly #hosts: PublishedHosts;
  /** The current results of `absentServiceRecords` by stack ID. They cannot be derived again once their revision is gone. */
  readonly #absentServices = new Map<string, readonly EndpointRecord[]>();
  #isIngressInUse = false;
  #smallestMtu = 0;

  constructor(view: View, sessions: () => Iterable<Session>, sender: RecordSender) {
    this.#view = view;
    this.#hosts = new PublishedHosts(view);
    this.#sessions = sessions;
    this.#sender = sender;
  }

  /** Marks the records that a store change affects. This is cheap for objects that are on no network. */
  onChange(changed: Changed): void {
    if (changed.table === 'template') this.#checkIngressUse();
    if (changed.table === 'cluster') this.#checkClusterLabels(changed.before, changed.after);
    if (changed.table === 'acmeAccount') this.#putIngressRecord();
    if (changed.table === 'node') this.#checkSmallestMtu();
    if (changed.table === 'node') this.#checkNodeAddresses(changed.before, changed.after);
    if (changed.table === 'service' && allowedRanges(changed.before).join() !== allowedRanges(changed.after).join())
      this.#putIngressRecord();
    if (changed.table === 'service') this.#checkTaskLabels(changed.before, changed.after);
    if (changed.table === 'stack') this.#updateAbsentServices(changed.id);
    const operation = changedOperation(changed);
    if (operation !== undefined) this.#checkDumpRestore(operation.before, operation.after);
    // A network that was just created or removed has no tasks.
    const isCreatedOrRemoved = changed.before === undefined || changed.after === undefined;
    if (changed.table === 'network' && isCreatedOrRemoved && (changed.after ?? changed.before)?.Spec.Ingress === true)
      this.#hosts.start(this.#index);
    const [before, after] = this.#changedRecords(changed);
    // An object has at most one record on each network.
    for (const record of before) if (!after.some(({ Network }) => Network === record.Network)) this.#delete(record);
    for (const record of after) this.#put(record);
    if (before.length !== after.length)
      for (const host of this.#hosts.update([...before, ...after])) this.#onHostChanged(host);
    if (changed.table === 'node' && changed.before?.Spec !== changed.after?.Spec) this.#checkCandidates();
    this.#checkWaitingRequests(changed);
  }

  /** Resends the records of the services whose requests begin or cease to wait. */
  #checkWaitingRequests(changed: Changed): void {
    if (changed.table === 'task') this.#checkReplacement(changed.before, changed.after);
    if (changed.table === 'service') this.#checkCallees(changed.before, changed.after);
    if (changed.table === 'stack') this.#checkDependencies(changed.before, changed.after);
    if (changed.table === 'stack') this.#checkModeChanges(changed.before, changed.after);
    if (changed.table === 'service' && changed.after === undefined) this.#keepAwaitedRoutes(changed.before);
  }

  /** Resends the records of the services for which requests begin or cease to wait because of a new mode. */
  #checkModeChanges(before: StoredStack | undefined, after: StoredStack | undefined): void {
    const entries = [...modeChangesOf(before), ...modeChangesOf(after)];
    this.#putServices(entries.flatMap(({ Name }) => this.#view.byName('service', Name)));
  }

  /** The record that keeps the routes of a removed service has the same key as the one that was just deleted. */
  #keepAwaitedRoutes(removed: Service | undefined): void {
    if (removed !== undefined && servedRoutes(removed).length > 0) this.#updateAbsentServices(stackIdOf(removed));
  }

  /** Resends the records of a service when requests begin or cease to wait for one of its tasks. */
  #checkReplacement(before: Task | undefined, after: Task | undefined): void {
    const [task, ...others] = [before, after].filter((each) => each !== undefined && isAwaitedReplacement(each));
    const service = task === undefined || others.length > 0 ? undefined : this.#view.get('service', task.ServiceID);
    if (service === undefined) return;
    this.#putServices([service, ...callersOf(this.#view, service)]);
  }

  /** Resends the records of a stack in which a task is awaited, because a new spec can change which service calls which. */
  #checkCallees(before: Service | undefined, after: Service | undefined): void {
    if (before?.Spec === after?.Spec) return;
    for (const service of [before, after].filter((each) => each !== undefined)) {
      const siblings = siblingsOf(this.#view, service);
      // The task of a removed service can have ceased to be awaited in the same commit.
      const wasAwaited = after === undefined && hasPlannedTask(this.#view, service);
      if (wasAwaited || [service, ...siblings].some((each) => isAwaited(this.#view, each))) this.#putServices(siblings);
    }
  }

  /** Resends the records of a stack in which a task is awaited when another revision provides its `depends_on`. */
  #checkDependencies(before: StoredStack | undefined, after: StoredStack | undefined): void {
    if ((before && liveRevisionOf(before)) === (after && liveRevisionOf(after))) return;
    const services = [...this.#view.find('service', 'stack', (after ?? before)?.Spec.Name ?? '')];
    if (services.some((each) => isAwaited(this.#view, each))) this.#putServices(services);
  }

  #putServices(services: readonly Service[]): void {
    const ingress = findIngressId(this.#view);
    for (const service of services.filter(hasRoutes))
      for (const record of serviceRecords(this.#view, service, ingress)) this.#put(record);
  }

  /**
   * Synchronizes a session's subscriptions with its node's attachments. The node receives all records of a network that
   * it joins, and a removal for a network that it leaves.
   */
  syncSubscriptions(session: Session, node: Node | undefined): void {
    const networks = new Set(subscribedNetworks(this.#view, node).map(({ ID }) => ID));
    for (const id of session.networks) if (!networks.has(id)) this.#leave(session, id);
    for (const id of networks) if (!session.networks.has(id)) this.#join(session, id);
  }

  /** Keeps all nodes subscribed to the ingress network for as long as it is in use. */
  #checkIngressUse(): void {
    const isInUse = isIngressInUse(this.#view);
    if (isInUse === this.#isIngressInUse) return;
    this.#isIngressInUse = isInUse;
    for (const session of this.#sessions()) this.syncSubscriptions(session, this.#view.get('node', session.nodeId));
  }

  /** Resends the records that depend on the settings of the HTTP proxy and of encryption. This scans all nodes and networks. */
  #checkClusterLabels(before: Cluster | undefined, after: Cluster | undefined): void {
    if (equalCanonical(before?.Spec.Labels, after?.Spec.Labels)) return;
    this.#checkCandidates();
    for (const node of this.#view.list('node')) for (const record of nodeRecords(this.#view, node)) this.#put(record);
    for (const network of this.#view.list('network'))
      for (const record of optional(networkRecord(this.#view, network))) this.#put(record);
    this.#checkIngressUse();
  }

  /** Resends the ingress network's record, and the records of the nodes that have become candidates for the floating address. */
  #checkCandidates(): void {
    this.#putIngressRecord();
    this.#hosts.updateCandidates((host) => this.#onHostChanged(host));
  }

  /** Resends the records of a service's tasks when a label that they depend on changes. */
  #checkTaskLabels(before: Service | undefined, after: Service | undefined): void {
    if (before === undefined) return;
    const policies = [publishesUnhealthyTasks, forwardsPackets, hasComposeStartup];
    const hasSamePolicies = policies.every(
      (applies) => applies(before.Spec) === (after !== undefined && applies(after.Spec)),
    );
    if (!hasSamePolicies || !equalCanonical(routingInputs(before), routingInputs(after))) this.#putTaskRecords(before);
  }

  /** Resends the records of a service that begins or ends to load a dump. */
  #checkDumpRestore(before: VolumeOperation | undefined, after: VolumeOperation | undefined): void {
    if (after?.Spec.Source.Kind !== 'dump') return;
    const service = this.#view.get('service', after.Spec.Source.ServiceID);
    if (service !== undefined && before?.Status.Phase !== after.Status.Phase) this.#putTaskRecords(service);
  }

  #updateAbsentServices(stackId: string): void {
    const stack = this.#view.get('stack', stackId);
    const records = stack === undefined ? [] : absentServiceRecords(this.#view, stack);
    const keys = new Set(records.map(endpointRecordKey));
    for (const record of this.#absentServices.get(stackId) ?? [])
      if (!keys.has(endpointRecordKey(record))) this.#delete(record);
    for (const record of records) this.#put(record);
    if (records.length > 0) this.#absentServices.set(stackId, records);
    else this.#absentServices.delete(stackId);
  }

  #putTaskRecords({ ID }: Service): void {
    for (const task of this.#view.tasksOfService(ID))
      for (const record of taskRecords(this.#view, task)) this.#put(record);
  }

  /** Resends the ingress network's record to all nodes when the smallest data path MTU in the cluster changes. */
  #checkSmallestMtu(): void {
    const smallest = this.#view.smallestDataPathMtu();
    if (smallest === this.#smallestMtu) return;
    this.#smallestMtu = smallest;
    this.#putIngressRecord();
  }

  /** Resends the ingress network's record when a node gains or loses an address that the proxies exclude from a range. */
  #checkNodeAddresses(before: Node | undefined, after: Node | undefined): void {
    if (reportedAddresses(before).join() === reportedAddresses(after).join()) return;
    const hasZone = proxySettings(this.#view.cluster()?.Spec)?.ZoneName !== undefined;
    if (hasZone || addressesInRanges(this.#view, [before, after]).length > 0) this.#putIngressRecord();
  }

  #putIngressRecord(): void {
    const ingress = findIngressId(this.#view);
    const network = ingress && this.#view.get('network', ingress);
    const record = network && networkRecord(this.#view, network);
    if (record !== undefined) this.#put(record);
  }

  /**
   * Handles a node that has started or stopped hosting ingress tasks. That node and the nodes without such tasks now
   * need each other's records, or no longer do.
   */
  #onHostChanged({ Network, NodeID }: Pick<TaskInNetwork, 'Network' | 'NodeID'>): void {
    const isHost = this.#hosts.has(NodeID);
    const key = endpointRecordKey({ Kind: 'node', Network, ID: NodeID });
    const record = isHost ? this.#index.of(Network).get(key) : undefined;
    for (const session of this.subscribers(Network))
      if (session.nodeId === NodeID) this.#markNonHosts(session, Network, isHost);
      else if (!this.#hosts.has(session.nodeId)) this.#sender.markRecord(session, key, record);
  }

  #markNonHosts(session: Session, network: NetworkId, isNeeded: boolean): void {
    for (const [key, record] of this.#index.of(network))
      if (record.Kind === 'node' && record.ID !== session.nodeId && !this.#hosts.has(record.ID))
        this.#sender.markRecord(session, key, isNeeded ? record : undefined);
  }

  #put(record: EndpointRecord): void {
    const key = this.#index.put(record, this.#view.index);
    if (key !== undefined) this.#markSubscribers(key, record, false);
  }

  #delete(record: EndpointRecord): void {
    const key = this.#index.delete(record, this.#view.index);
    if (key !== undefined) this.#markSubscribers(key, record, true);
  }

  #markSubscribers(key: string, record: EndpointRecord, isRemoved: boolean): void {
    for (const session of this.subscribers(record.Network))
      if (this.#needs(session, record)) this.#sender.markRecord(session, key, isRemoved ? undefined : record);
  }

  #needs({ nodeId }: Session, record: EndpointRecord): boolean {
    return record.Kind !== 'node' || this.#hosts.needsRecord(record, nodeId);
  }

  /** Returns the records for a session's complete set. The first set omits those that the node already has. */
  recordsFor(session: Session): RecordSet {
    const held = session.takeHeldRecords();
    const digests = Map.groupBy(held?.digests ?? [], ({ Network }) => Network);
    const sets = [...session.networks].map((id) => {
      const ofNetwork = digests.get(id);
      if (held === undefined || ofNetwork === undefined) return this.#allRecords(session, id);
      return this.#recordsSince(session, id, held.index, ofNetwork);
    });
    return {
      records: sets.flatMap(({ records }) => records),
      removedRecords: sets.flatMap(({ removedRecords }) => removedRecords),
      keptRecords: sets.flatMap(({ keptRecords }) => keptRecords),
    };
  }

  #allRecords(session: Session, id: NetworkId): RecordSet {
    const records: EndpointRecord[] = [];
    this.#forEachRecord(session, id, (record) => records.push(record));
    return { records, removedRecords: [], keptRecords: [] };
  }

  /**
   * Returns what a node is missing of a network, given the Raft index of its assignments and the digests of its records.
   *
   * The recent changes determine which records the node should have. A group is resumed only if the node's digest confirms
   * that, and is otherwise sent in full. The result therefore does not depend on the changes being complete, or on what
   * the node's previous manager has sent.
   */
  #recordsSince(session: Session, id: NetworkId, index: number, digests: readonly RecordDigest[]): RecordSet {
    const current = this.#index.of(id);
    const needed = (record: EndpointRecord | undefined) =>
      record && this.#needs(session, record) ? record : undefined;
    const changes = [...this.#index.replacedSince(id, index)].flatMap(([key, replaced]) => {
      const [before, after] = [needed(replaced), needed(current.get(key))];
      const kind = (after ?? before)?.Kind;
      return kind === undefined || kind === 'network' ? [] : [{ key, kind, before, after }];
    });
    const currentDigests = this.#digestsFor(session, id);
    // Undoing the changes gives the digests that the node should have.
    const expected = new Map(currentDigests);
    for (const { kind, before, after } of changes)
      expected.set(kind, updateDigest(expected.get(kind) ?? 0, after, before));
    const confirmed = digests.filter(({ Kind, digest }) => expected.get(Kind) === digest);
    const keptKinds = new Set<EndpointRecord['Kind']>(confirmed.map(({ Kind }) => Kind));
    const keepsAll = [...currentDigests].every(([kind, digest]) => digest === 0 || keptKinds.has(kind));
    const resent = keepsAll
      ? optional(current.get(id))
      : this.#allRecords(session, id).records.filter(({ Kind }) => !keptKinds.has(Kind));
    const missed = changes.filter(({ kind }) => keptKinds.has(kind));
    return {
      records: [...resent, ...missed.flatMap(({ after }) => optional(after))],
      removedRecords: missed.filter(({ after }) => after === undefined).map(({ key }) => key),
      keptRecords: confirmed.map(({ Network, Kind }) => ({ Network, Kind })),
    };
  }

  /** Returns the digests of the current records that a session needs for a network. */
  #digestsFor({ nodeId }: Session, Network: NetworkId): ReadonlyMap<EndpointRecord['Kind'], number> {
    const digests = this.#index.digestsOf(Network);
    const nodeIds = this.#hosts.neededBy(nodeId, Network);
    if (nodeIds === undefined) return digests;
    const records = this.#index.of(Network);
    const [nodes] = digestRecords(
      nodeIds.flatMap((ID) => optional(records.get(endpointRecordKey({ Kind: 'node', Network, ID })))),
    );
    return new Map(digests).set('node', nodes?.digest ?? 0);
  }

  /** Visits the records that a session needs for a network. The network's own record comes first. */
  #forEachRecord(session: Session, id: NetworkId, visit: (record: EndpointRecord, key: string) => void): void {
    const records = this.#index.of(id);
    const network = records.get(id);
    if (network !== undefined) visit(network, id);
    records.forEach((record, key) => {
      if (record !== network && this.#needs(session, record)) visit(record, key);
    });
  }

  /** Returns the sessions that receive the records of a network. */
  subscribers(network: NetworkId): Iterable<Session> {
    return this.#subscribers.get(network) ?? [];
  }

  forget(session: Session): void {
    for (const id of session.networks) this.#subscribers.get(id)?.delete(session);
  }

  start(): void {
    this.#index.clear();
    for (const record of allRecords(this.#view)) this.#index.put(record, this.#view.index);
    this.#absentServices.clear();
    for (const { ID } of this.#view.list('stack')) this.#updateAbsentServices(ID);
    this.#hosts.start(this.#index);
    this.#isIngressInUse = isIngressInUse(this.#view);
    this.#smallestMtu = this.#view.smallestDataPathMtu();
  }

  clear(): void {
    this.#subscribers.clear();
    this.#index.clear();
  }

  #join(session: Session, id: NetworkId): void {
    session.networks.add(id);
    const subscribers = this.#subscribers.get(id) ?? new Set();
    this.#subscribers.set(id, subscribers.add(session));
    // The session is about to be sent its complete assignments.
    if (!session.hasAssignments) return;
    // If the node has not learned that it left the network, it still has records that may have been removed since.
    const earlierKeys = session.takeUnsentLeave(id);
    for (const key of earlierKeys) this.#sender.markRecord(session, key, undefined);
    this.#forEachRecord(session, id, (record, key) => this.#sender.markRecord(session, key, record));
    // A task is waiting for this network.
    this.#sender.expedite(session);
  }

  #leave(session: Session, id: NetworkId): void {
    session.leaveNetwork(id, [...this.#index.of(id).keys()]);
    this.#subscribers.get(id)?.delete(session);
    this.#sender.markRecord(session, id, undefined);
  }

  #changedRecords(changed: Changed): readonly [readonly EndpointRecord[], readonly EndpointRecord[]] {
    switch (changed.table) {
      case 'task':
        return beforeAndAfter(changed, (task) => taskRecords(this.#view, task));
      case 'node':
        if (changed.before !== undefined && changed.after !== undefined)
          return changedNodeRecords(this.#view, changed.before, changed.after);
        return beforeAndAfter(changed, (node) => nodeRecords(this.#view, node));
      case 'network':
        return beforeAndAfter(changed, (network) => optional(networkRecord(this.#view, network)));
      case 'service': {
        const ingress = findIngressId(this.#view);
        return beforeAndAfter(changed, (service) => serviceRecords(this.#view, service, ingress));
      }
      default:
        return [[], []];
    }
  }
}

/** Returns the parts of a routed service on which the field `Http` of its tasks' records depends. */
function routingInputs(service: Service | undefined) {
  if (service === undefined || servedRoutes(service).length === 0) return undefined;
  const { SpecVersion, PreviousSpecVersion, SpecRestoredAt, RouteTransfer } = service.Internal;
  return { Labels: service.Spec.Labels, SpecVersion, PreviousSpecVersion, SpecRestoredAt, RouteTransfer };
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

function hasPlannedTask(view: View, { ID }: Service): boolean {
  return [...view.tasksOfService(ID)].some(({ Internal }) => Internal.IsPlanned);
}
