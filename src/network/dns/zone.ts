import {
  type NetworkFacts,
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
import { bare } from '../plan/names.ts';
import { type Resource, types, wireName } from './message.ts';

const none: ReadonlySet<never> = new Set();

/** Several values under a key. Keys without any are forgotten. */
class Buckets<V> {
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

/** A service, or what is known of it as yet: its tasks may come first. */
export interface NamedService {
  fact?: ServiceInNetwork;
  /** Its own addresses; none where its name leads to its tasks. */
  own: readonly Resource[];
  /** Those that take connections. */
  readonly tasks: Map<TaskId, NamedTask>;
}

export interface NamedTask {
  readonly fact: TaskInNetwork;
  readonly service: NamedService;
  readonly addresses: readonly Resource[];
}

/** The names of one network, kept fact by fact: a change costs what it is itself, however many others there are. */
export class NetworkNames {
  readonly #services = new Map<ServiceId, NamedService>();
  readonly #tasks = new Map<string, NamedTask>();
  readonly #byName = new Buckets<NamedService>();
  /** By the ids that containers have in their hostnames. */
  readonly #byContainer = new Map<string, NamedTask>();
  /** Containers that were started by hand, by what people call them. */
  readonly #byOwnName = new Buckets<NamedTask>();
  readonly #byAddress = new Map<string, NamedService | NamedTask>();
  #fact: NetworkFacts | undefined;
  #subnets: readonly Prefix[] = [];

  get isEmpty(): boolean {
    return this.#fact === undefined && this.#services.size === 0;
  }

  /** Whether it has names at all: every published service is in the network of published ports, and none has one there. */
  get hasNames(): boolean {
    return this.#fact?.Ingress === false;
  }

  /** Whether the machine's own name servers may hear what its tasks ask for. */
  get isOpen(): boolean {
    return this.#fact?.Internal === false;
  }

  /** Whether its addresses are of this one, so that nobody else knows their names. */
  owns(address: Prefix): boolean {
    return this.#subnets.some((subnet) => overlaps(subnet, address));
  }

  setNetwork(fact: NetworkFacts | undefined): void {
    this.#fact = fact;
    this.#subnets = fact?.Subnets.flatMap((subnet) => parsePrefix(subnet) ?? []) ?? [];
  }

  setService(id: ServiceId, fact: ServiceInNetwork | undefined): void {
    const service = this.#service(id);
    for (const name of service.fact?.Names ?? []) this.#byName.delete(wireName(name), service);
    for (const { data } of service.own) this.#byAddress.delete(keyOf(data));
    if (fact === undefined) delete service.fact;
    else service.fact = fact;
    service.own = addressesOf(fact?.VirtualIPs ?? []);
    for (const name of fact?.Names ?? []) this.#byName.add(wireName(name), service);
    for (const { data } of service.own) this.#byAddress.set(keyOf(data), service);
    this.#forgetEmpty(id, service);
  }

  /** Nobody finds a task that takes no connections. */
  setTask(id: TaskId, fact: TaskInNetwork | undefined): void {
    const before = this.#tasks.get(id);
    if (before !== undefined) {
      const { service, addresses } = before;
      this.#tasks.delete(id);
      service.tasks.delete(id);
      for (const { data } of addresses) this.#byAddress.delete(keyOf(data));
      this.#byContainer.delete(wireName(before.fact.Container ?? ''));
      for (const name of before.fact.Names ?? []) this.#byOwnName.delete(wireName(name), before);
      this.#forgetEmpty(before.fact.ServiceID, service);
    }
    if (fact === undefined || !fact.IsServing) return;
    const service = this.#service(fact.ServiceID);
    const task: NamedTask = { fact, service, addresses: addressesOf(fact.Addresses) };
    this.#tasks.set(id, task);
    service.tasks.set(id, task);
    for (const { data } of task.addresses) this.#byAddress.set(keyOf(data), task);
    if (fact.Container !== undefined) this.#byContainer.set(wireName(fact.Container), task);
    for (const name of fact.Names ?? []) this.#byOwnName.add(wireName(name), task);
  }

  /** What a name leads to; `undefined` when it is none of this network. */
  addresses(name: string): readonly Resource[] | undefined {
    const services = this.#byName.get(name);
    if (services.size > 0) {
      const lists = [...services].map((service) => (service.own.length > 0 ? service.own : addressesOfAll(service)));
      return lists.length === 1 ? lists[0] : lists.flat();
    }
    const tasks = this.tasks(name);
    return tasks?.flatMap(({ addresses }) => addresses);
  }

  /** The services that have a name, as their own or another. */
  services(name: string): ReadonlySet<NamedService> {
    return this.#byName.get(name);
  }

  /** The tasks that a name stands for: `tasks.SERVICE`, a task's own, that of a container that was started by hand, or the id of one. */
  tasks(name: string): readonly NamedTask[] | undefined {
    if (name.startsWith(TASKS_PREFIX)) {
      const services = this.#byName.get(name.slice(TASKS_PREFIX.length));
      if (services.size > 0) return [...services].flatMap(({ tasks }) => [...tasks.values()]);
    }
    const task = this.#tasks.get(name.slice(-TASK_ID_LENGTH));
    if (task !== undefined && wireName(nameOfTask(task) ?? '') === name) return [task];
    const named = this.#byOwnName.get(name);
    if (named.size > 0) return [...named];
    const found = this.#byContainer.get(name);
    return found === undefined ? undefined : [found];
  }

  /** The name of whoever has an address. */
  nameOf(address: string): string | undefined {
    const owner = this.#byAddress.get(keyOf(addressData(address)));
    return owner !== undefined && 'service' in owner ? nameOfTask(owner) : owner?.fact?.Names[0];
  }

  #service(id: ServiceId): NamedService {
    const known = this.#services.get(id);
    if (known !== undefined) return known;
    const service: NamedService = { own: [], tasks: new Map() };
    this.#services.set(id, service);
    return service;
  }

  #forgetEmpty(id: ServiceId, { fact, tasks }: NamedService): void {
    if (fact === undefined && tasks.size === 0) this.#services.delete(id);
  }
}

/** None while the service is not known, or the container that was started by hand not described. */
export function nameOfTask({ fact: { ID, Slot, NodeID, Names }, service }: NamedTask): string | undefined {
  const [ServiceName] = service.fact?.Names ?? [];
  return ServiceName === undefined ? Names?.[0] : taskDisplayName({ ID, Slot, NodeID, ServiceName });
}

function addressesOfAll({ tasks }: NamedService): readonly Resource[] {
  return [...tasks.values()].flatMap(({ addresses }) => addresses);
}

function addressesOf(texts: readonly string[]): readonly Resource[] {
  return texts.map(addressData).map((data) => ({ type: data.length === 4 ? types.A : types.AAAA, data }));
}

/** The bytes of an address, which may have the length of its subnet behind it; none of what is no address. */
function addressData(text: string): Uint8Array {
  const address = parseAddress(bare(text));
  if (address === undefined) return new Uint8Array();
  const digits = address.value.toString(16).padStart(address.family === 4 ? 8 : 32, '0');
  return Uint8Array.from(digits.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16));
}

function keyOf(address: Uint8Array): string {
  return String.fromCharCode(...address);
}
