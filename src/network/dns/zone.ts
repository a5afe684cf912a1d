import {
  type NetworkRecord,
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
import { stripPrefixLength } from '../plan/names.ts';
import { type ResourceRecord, types, wireName } from './message.ts';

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

/** A service in a zone. Its tasks may arrive before its record. */
export interface ZoneService {
  record?: ServiceInNetwork;
  /** The service's VIP records. Empty if its name resolves to its tasks (DNS round robin). */
  vips: readonly ResourceRecord[];
  /** The tasks that accept connections. */
  readonly tasks: Map<TaskId, ZoneTask>;
}

export interface ZoneTask {
  readonly record: TaskInNetwork;
  readonly service: ZoneService;
  readonly addresses: readonly ResourceRecord[];
}

/** The DNS names of one network. Updates are incremental, so their cost does not depend on the size of the zone. */
export class Zone {
  readonly #services = new Map<ServiceId, ZoneService>();
  readonly #tasks = new Map<string, ZoneTask>();
  readonly #byName = new MultiMap<ZoneService>();
  /** Tasks by the short container ID, which is their default hostname. */
  readonly #byContainer = new Map<string, ZoneTask>();
  /** Standalone containers by name and alias. */
  readonly #byContainerName = new MultiMap<ZoneTask>();
  readonly #byAddress = new Map<string, ZoneService | ZoneTask>();
  #network: NetworkRecord | undefined;
  #subnets: readonly Prefix[] = [];

  get isEmpty(): boolean {
    return this.#network === undefined && this.#services.size === 0;
  }

  /** False for the ingress network, which contains every service that publishes a port but provides no DNS names. */
  get servesNames(): boolean {
    return this.#network?.Ingress === false;
  }

  /** Whether queries from this network may be forwarded to upstream servers. */
  get allowsForwarding(): boolean {
    return this.#network?.Internal === false;
  }

  /** Whether the address is in one of this network's subnets, which means that no upstream server can resolve it. */
  containsAddress(address: Prefix): boolean {
    return this.#subnets.some((subnet) => overlaps(subnet, address));
  }

  setNetwork(record: NetworkRecord | undefined): void {
    this.#network = record;
    this.#subnets = record?.Subnets.flatMap((subnet) => parsePrefix(subnet) ?? []) ?? [];
  }

  setService(id: ServiceId, record: ServiceInNetwork | undefined): void {
    const service = this.#getOrCreateService(id);
    for (const name of service.record?.Names ?? []) this.#byName.delete(wireName(name), service);
    for (const { data } of service.vips) this.#byAddress.delete(keyOf(data));
    if (record === undefined) delete service.record;
    else service.record = record;
    service.vips = addressRecords(record?.VirtualIPs ?? []);
    for (const name of record?.Names ?? []) this.#byName.add(wireName(name), service);
    for (const { data } of service.vips) this.#byAddress.set(keyOf(data), service);
    this.#deleteIfEmpty(id, service);
  }

  /** Only tasks that accept connections are resolvable. */
  setTask(id: TaskId, record: TaskInNetwork | undefined): void {
    const before = this.#tasks.get(id);
    if (before !== undefined) {
      const { service, addresses } = before;
      this.#tasks.delete(id);
      service.tasks.delete(id);
      for (const { data } of addresses) this.#byAddress.delete(keyOf(data));
      this.#byContainer.delete(wireName(before.record.Container ?? ''));
      for (const name of before.record.Names ?? []) this.#byContainerName.delete(wireName(name), before);
      this.#deleteIfEmpty(before.record.ServiceID, service);
    }
    if (record === undefined || !record.IsServing) return;
    const service = this.#getOrCreateService(record.ServiceID);
    const task: ZoneTask = { record, service, addresses: addressRecords(record.Addresses) };
    this.#tasks.set(id, task);
    service.tasks.set(id, task);
    for (const { data } of task.addresses) this.#byAddress.set(keyOf(data), task);
    if (record.Container !== undefined) this.#byContainer.set(wireName(record.Container), task);
    for (const name of record.Names ?? []) this.#byContainerName.add(wireName(name), task);
  }

  /** Returns the address records for a name, or `undefined` if the name is not in this zone. */
  addresses(name: string): readonly ResourceRecord[] | undefined {
    const services = this.#byName.get(name);
    if (services.size > 0) {
      const lists = [...services].map((service) =>
        service.vips.length > 0 ? service.vips : taskAddressRecords(service),
      );
      return lists.length === 1 ? lists[0] : lists.flat();
    }
    const tasks = this.tasks(name);
    return tasks?.flatMap(({ addresses }) => addresses);
  }

  /** Returns the services that have this name or alias. */
  services(name: string): ReadonlySet<ZoneService> {
    return this.#byName.get(name);
  }

  /** Resolves `tasks.SERVICE`, a task name, a standalone container's name, or a container ID to tasks. */
  tasks(name: string): readonly ZoneTask[] | undefined {
    if (name.startsWith(TASKS_PREFIX)) {
      const services = this.#byName.get(name.slice(TASKS_PREFIX.length));
      if (services.size > 0) return [...services].flatMap(({ tasks }) => [...tasks.values()]);
    }
    const task = this.#tasks.get(name.slice(-TASK_ID_LENGTH));
    if (task !== undefined && wireName(taskDnsName(task) ?? '') === name) return [task];
    const named = this.#byContainerName.get(name);
    if (named.size > 0) return [...named];
    const found = this.#byContainer.get(name);
    return found === undefined ? undefined : [found];
  }

  /** Returns the name of the service or task that has this address. */
  nameOf(address: string): string | undefined {
    const owner = this.#byAddress.get(keyOf(addressData(address)));
    return owner !== undefined && 'service' in owner ? taskDnsName(owner) : owner?.record?.Names[0];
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

function taskAddressRecords({ tasks }: ZoneService): readonly ResourceRecord[] {
  return [...tasks.values()].flatMap(({ addresses }) => addresses);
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
