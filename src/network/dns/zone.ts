import { compareText } from '../../base/index.ts';
import {
  matchesHostname,
  type NetworkRecord,
  NO_SERVICE,
  overlaps,
  type Prefix,
  parseAddress,
  parsePrefix,
  type ServiceId,
  type ServiceInNetwork,
  type TaskId,
  type TaskInNetwork,
  taskDisplayName,
} from '../../model/index.ts';
import { NO_VXLAN } from '../plan/desired-state.ts';
import { stripPrefixLength } from '../plan/names.ts';
import { labelsOf, type ResourceRecord, types, wireName } from './message.ts';

const none: ReadonlySet<never> = new Set();

/** A multimap. A key is deleted with its last value. */
class MultiMap<V> {
  readonly #sets = new Map<string, Set<V>>();

  get(key: string): ReadonlySet<V> {
    return this.#sets.get(key) ?? none;
  }

  add(key: string, value: V): void {
    const set = this.#sets.get(key);
    if (set === undefined) this.#sets.set(key, new Set([value]));
    else set.add(value);
  }

  delete(key: string, value: V): void {
    const set = this.#sets.get(key);
    set?.delete(value);
    if (set?.size === 0) this.#sets.delete(key);
  }
}

const TASKS_PREFIX = wireName('tasks');
const TASK_ID_LENGTH = 25;

/** The services without a stack and the standalone containers count as one stack with this name. */
const NO_STACK = '';

/** A service in a zone. Its tasks may arrive before its record. */
export interface ZoneService {
  record?: ServiceInNetwork;
  /** The service's VIP records. Empty if its name resolves to its tasks (DNS round robin). */
  vips: readonly ResourceRecord[];
  /** The tasks that have DNS records. */
  readonly tasks: Map<TaskId, ZoneTask>;
}

export interface ZoneTask {
  readonly record: TaskInNetwork;
  readonly service: ZoneService;
  readonly addresses: readonly ResourceRecord[];
}

/** The services and the individual tasks that a name refers to. */
export interface NameOwners {
  readonly services: readonly ZoneService[];
  readonly tasks: readonly ZoneTask[];
  /** The client, if it resolves its own names to itself, and this is one of them. */
  readonly self?: ZoneTask | undefined;
}

/** The DNS names of one network. Updates are incremental, so their cost does not depend on the size of the zone. */
export class Zone {
  readonly #services = new Map<ServiceId, ZoneService>();
  readonly #tasks = new Map<string, ZoneTask>();
  readonly #byName = new MultiMap<ZoneService>();
  /** Tasks by their short container ID and by their custom hostname, which replicas may share. */
  readonly #byHostname = new MultiMap<ZoneTask>();
  /** Standalone containers by name, alias and hostname. */
  readonly #byContainerName = new MultiMap<ZoneTask>();
  /** The services that have a hostname pattern, by their stack. */
  readonly #patternsByStack = new MultiMap<ServiceInNetwork>();
  /** The tasks that have a custom hostname, whether or not they have DNS records. */
  readonly #namedTasks = new Map<TaskId, TaskInNetwork>();
  readonly #namedTasksByHostname = new MultiMap<TaskInNetwork>();
  readonly #byAddress = new Map<string, ZoneService | ZoneTask>();
  #network: NetworkRecord | undefined;
  #subnets: readonly Prefix[] = [];
  #suffix = '';
  #sortKey = '';

  get isEmpty(): boolean {
    return this.#network === undefined && this.#services.size === 0 && this.#namedTasks.size === 0;
  }

  /** False for the ingress network, which contains every service that publishes a port but provides no DNS names. */
  get servesNames(): boolean {
    return this.#network?.Ingress === false;
  }

  /** Whether queries from this network may be forwarded to upstream servers. */
  get allowsForwarding(): boolean {
    return this.#network?.Internal === false;
  }

  /** Orders zones as Docker searches them: overlay before node-local, external before internal, and then by name. */
  static compare(a: Zone, b: Zone): number {
    return compareText(a.#sortKey, b.#sortKey);
  }

  /** Returns the first part of a name of the form `NAME.NETWORK`, or `undefined` if it does not name this network. */
  withoutNetworkName(name: string): string | undefined {
    const length = name.length - this.#suffix.length;
    return length > 0 && name.endsWith(this.#suffix) ? name.slice(0, length) : undefined;
  }

  /** Whether the address is in one of this network's subnets, which means that no upstream server can resolve it. */
  containsAddress(address: Prefix): boolean {
    return this.#subnets.some((subnet) => overlaps(subnet, address));
  }

  setNetwork(record: NetworkRecord | undefined): void {
    this.#network = record;
    this.#suffix = wireName(record?.Name ?? '');
    this.#sortKey = `${Number(record?.VxlanID === NO_VXLAN)}${Number(record?.Internal)}${record?.Name}`;
    this.#subnets = record?.Subnets.flatMap((subnet) => parsePrefix(subnet) ?? []) ?? [];
  }

  setService(id: ServiceId, record: ServiceInNetwork | undefined): void {
    const service = this.#getOrCreateService(id);
    for (const name of service.record?.Names ?? []) this.#byName.delete(wireName(name), service);
    for (const { data } of service.vips) this.#byAddress.delete(keyOf(data));
    if (service.record !== undefined) this.#patternsByStack.delete(service.record.Stack ?? NO_STACK, service.record);
    if (record?.Hostname !== undefined) this.#patternsByStack.add(record.Stack ?? NO_STACK, record);
    if (record === undefined) delete service.record;
    else service.record = record;
    service.vips = addressRecords(record?.VirtualIPs ?? []);
    for (const name of record?.Names ?? []) this.#byName.add(wireName(name), service);
    for (const { data } of service.vips) this.#byAddress.set(keyOf(data), service);
    this.#deleteIfEmpty(id, service);
  }

  /** Only tasks that accept connections are resolvable, unless their service publishes them early or has a primary. */
  setTask(id: TaskId, record: TaskInNetwork | undefined): void {
    this.#setNamedTask(id, record);
    const before = this.#tasks.get(id);
    if (before !== undefined) {
      const { service, addresses } = before;
      this.#tasks.delete(id);
      service.tasks.delete(id);
      for (const { data } of addresses) this.#byAddress.delete(keyOf(data));
      for (const name of hostnamesOf(before.record)) this.#byHostname.delete(name, before);
      for (const name of before.record.Names ?? []) this.#byContainerName.delete(wireName(name), before);
      this.#deleteIfEmpty(before.record.ServiceID, service);
    }
    if (record === undefined || !(record.IsServing || record.IsPublishedEarly || record.Role)) return;
    const service = this.#getOrCreateService(record.ServiceID);
    const task: ZoneTask = { record, service, addresses: addressRecords(record.Addresses) };
    this.#tasks.set(id, task);
    service.tasks.set(id, task);
    for (const { data } of task.addresses) this.#byAddress.set(keyOf(data), task);
    for (const name of hostnamesOf(record)) this.#byHostname.add(name, task);
    for (const name of record.Names ?? []) this.#byContainerName.add(wireName(name), task);
  }

  #setNamedTask(id: TaskId, record: TaskInNetwork | undefined): void {
    const before = this.#namedTasks.get(id);
    if (before?.Hostname !== undefined) this.#namedTasksByHostname.delete(wireName(before.Hostname), before);
    this.#namedTasks.delete(id);
    if (record?.Hostname === undefined) return;
    this.#namedTasks.set(id, record);
    this.#namedTasksByHostname.add(wireName(record.Hostname), record);
  }

  /** Reports whether a name is the hostname of a stack's task, even if that task is not ready or does not exist yet. */
  isHostnameOf(stack: string, name: string): boolean {
    for (const { ServiceID } of this.#namedTasksByHostname.get(name))
      if (this.stackOf(ServiceID) === stack) return true;
    const hostname = labelsOf(name).join('.');
    return [...this.#patternsByStack.get(stack)].some(({ Hostname = '' }) => matchesHostname(Hostname, hostname));
  }

  /**
   * Returns the owners of a name, or `undefined` if the name is not in this zone. A hostname never adds a task to the
   * name of a service, because clients would then bypass the service's VIP.
   *
   * @param stack Restricts the search to the services of this stack and their tasks.
   * @param client The records of a client that resolves its own names to itself, even while it is not ready.
   */
  find(name: string, stack?: string, client?: readonly TaskInNetwork[]): NameOwners | undefined {
    const services = servicesInStack(this.#byName.get(name), stack);
    const containers = (stack ?? NO_STACK) === NO_STACK ? [...this.#byContainerName.get(name)] : [];
    if (services.length + containers.length > 0) {
      const isOwnService = services.some(({ record }) => record?.ID === client?.[0]?.ServiceID);
      return { services, tasks: containers, self: isOwnService ? this.#taskOfClient(client) : undefined };
    }
    if (name.startsWith(TASKS_PREFIX)) {
      const listed = servicesInStack(this.#byName.get(name.slice(TASKS_PREFIX.length)), stack);
      if (listed.length > 0)
        return { services, tasks: listed.flatMap(({ tasks }) => preferRunning([...tasks.values()])) };
    }
    const task = this.#tasks.get(name.slice(-TASK_ID_LENGTH));
    const named =
      task !== undefined && wireName(taskDnsName(task) ?? '') === name ? [task] : this.#byHostname.get(name);
    const tasks = preferRunning([...named].filter(({ record }) => this.#isInStack(record.ServiceID, stack)));
    const self = this.#taskOfClient(client);
    if (self !== undefined && isNameOfTask(self, name))
      return { services, tasks: tasks.filter((other) => isPeer(other, self)), self };
    return tasks.length > 0 ? { services, tasks } : undefined;
  }

  /** The zone has only the tasks that others can resolve, so it lacks a client that is starting or stopping. */
  #taskOfClient(client: readonly TaskInNetwork[] | undefined): ZoneTask | undefined {
    const record = client?.find(({ Network }) => Network === this.#network?.Network);
    const service = record && this.#services.get(record.ServiceID);
    if (record === undefined || service === undefined) return undefined;
    return this.#tasks.get(record.ID) ?? { record, service, addresses: addressRecords(record.Addresses) };
  }

  /**
   * Returns the stack that has a name because the cluster has assigned it. That is the case for `SERVICE`, `tasks.SERVICE`,
   * `SERVICE.SLOT.TASK` and the ID of a container, but not for aliases and hostnames, which any stack can choose.
   */
  stackWithAssignedName(name: string): string | undefined {
    const serviceName = serviceNameIn(name);
    for (const { record } of this.#byName.get(serviceName))
      if (record !== undefined && wireName(record.Names[0] ?? '') === serviceName) return this.stackOf(record.ID);
    for (const { record } of this.#byHostname.get(name))
      if (record.Container !== undefined && wireName(record.Container) === name) return this.stackOf(record.ServiceID);
    return undefined;
  }

  /** Returns `undefined` if the record of the service has not arrived yet. */
  stackOf(service: ServiceId): string | undefined {
    if (service === NO_SERVICE) return NO_STACK;
    const record = this.#services.get(service)?.record;
    return record && (record.Stack ?? NO_STACK);
  }

  #isInStack(service: ServiceId, stack: string | undefined): boolean {
    return stack === undefined || this.stackOf(service) === stack;
  }

  /** Returns the name of the service or task that has this address, followed by the network's name as in Docker. */
  nameOf(address: string): string | undefined {
    const owner = this.#byAddress.get(keyOf(addressData(address)));
    const name = owner !== undefined && 'service' in owner ? taskDnsName(owner) : owner?.record?.Names[0];
    if (name === undefined) return undefined;
    return `${name}.${this.#network?.Name}`;
  }

  #getOrCreateService(id: ServiceId): ZoneService {
    const existing = this.#services.get(id);
    if (existing !== undefined) return existing;
    const service: ZoneService = { vips: [], tasks: new Map() };
    this.#services.set(id, service);
    return service;
  }

  #deleteIfEmpty(id: ServiceId, { record, tasks }: ZoneService): void {
    if (record === undefined && tasks.size === 0) this.#services.delete(id);
  }
}

/** Returns a task's DNS name, or `undefined` if its service record or container name has not arrived yet. */
export function taskDnsName({ record: { ID, Slot, NodeID, Names }, service }: ZoneTask): string | undefined {
  const [ServiceName] = service.record?.Names ?? [];
  return ServiceName === undefined ? Names?.[0] : taskDisplayName({ ID, Slot, NodeID, ServiceName });
}

/**
 * Returns the address records of a name's owners. A service without a VIP contributes the addresses of its tasks.
 *
 * A server may listen on the first address of its own name, and it cannot listen on a VIP. The client's own addresses therefore come
 * first, and its service contributes the other replicas.
 */
export function addressesOf({ services, tasks, self }: NameOwners): readonly ResourceRecord[] {
  const records: ResourceRecord[] = [...(self?.addresses ?? [])];
  for (const service of services) {
    if (service === self?.service) records.push(...peerAddresses(self));
    else if (service.vips.length > 0) records.push(...service.vips);
    else for (const task of service.tasks.values()) if (hasServiceName(task)) records.push(...task.addresses);
  }
  for (const { addresses } of tasks) records.push(...addresses);
  return records;
}

function hasServiceName({ record }: ZoneTask): boolean {
  return record.Role === undefined || record.IsServing;
}

/** A member on a dead node stays `stopping` for long, and must not share a name with its replacement. */
function preferRunning(tasks: readonly ZoneTask[]): readonly ZoneTask[] {
  const running = tasks.filter(({ record }) => record.Role !== 'stopping');
  return running.length > 0 ? running : tasks;
}

function peerAddresses(self: ZoneTask): ResourceRecord[] {
  return [...self.service.tasks.values()].filter((task) => isPeer(task, self)).flatMap(({ addresses }) => addresses);
}

/** A clustered application must find its other replicas, but the task that is being replaced must not answer a health check. */
function isPeer({ record }: ZoneTask, { record: self }: ZoneTask): boolean {
  if (record.ServiceID !== self.ServiceID) return true;
  return self.Slot === 0 ? record.NodeID !== self.NodeID : record.Slot !== self.Slot;
}

function isNameOfTask(task: ZoneTask, name: string): boolean {
  return (
    hostnamesOf(task.record).includes(name) || (endsWithTaskId(name) && wireName(taskDnsName(task) ?? '') === name)
  );
}

function servicesInStack(services: ReadonlySet<ZoneService>, stack: string | undefined): readonly ZoneService[] {
  return [...services].filter(({ record }) => stack === undefined || (record?.Stack ?? NO_STACK) === stack);
}

/** Reports whether the last label of a name is as long as a task ID. No public top-level domain is. */
export function endsWithTaskId(name: string): boolean {
  return name.charCodeAt(name.length - TASK_ID_LENGTH - 1) === TASK_ID_LENGTH;
}

/** Returns the label that names the service in `tasks.SERVICE` or `SERVICE.SLOT.TASK`. Other names are returned unchanged. */
function serviceNameIn(name: string): string {
  if (name.startsWith(TASKS_PREFIX) && name !== TASKS_PREFIX) return name.slice(TASKS_PREFIX.length);
  return endsWithTaskId(name) ? name.slice(0, name.charCodeAt(0) + 1) : name;
}

function hostnamesOf({ Container, Hostname }: TaskInNetwork): readonly string[] {
  return [Container, Hostname].filter((name) => name !== undefined).map(wireName);
}

function addressRecords(texts: readonly string[]): readonly ResourceRecord[] {
  return texts.map(addressData).map((data) => ({ type: data.length === 4 ? types.A : types.AAAA, data }));
}

/** Returns the bytes of an address, ignoring any prefix length. The result is empty if the address is invalid. */
function addressData(text: string): Uint8Array {
  const address = parseAddress(stripPrefixLength(text));
  if (address === undefined) return new Uint8Array();
  const digits = address.value.toString(16).padStart(address.family === 4 ? 8 : 32, '0');
  return Uint8Array.from(digits.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16));
}

function keyOf(address: Uint8Array): string {
  return String.fromCharCode(...address);
}
