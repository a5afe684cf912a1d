import type { Random } from '../../src/base/index.ts';
import type { EndpointRecord, NetworkId, NodeId, ServiceId, TaskId } from '../../src/model/index.ts';

interface Network {
  readonly id: NetworkId;
  readonly number: number;
  readonly isIngress: boolean;
  readonly isInternal: boolean;
}

interface Service {
  readonly id: ServiceId;
  readonly networks: readonly Network[];
  readonly port?: number;
}

export interface RandomTask {
  readonly id: TaskId;
  readonly host: number;
  readonly service: Service;
  /** The last byte of the task's addresses. */
  readonly lastByte: number;
  readonly isServing: boolean;
}

const MAX_TASKS = 12;
const MAX_NETWORKS = 4;

export const nodeIdOf = (host: number) => `node${host}` as NodeId;

/**
 * A model of a cluster whose nodes, networks, services and tasks change randomly. It produces the endpoint records that
 * managers would send to each node.
 */
export class RandomNetworks {
  readonly #random: Random;
  readonly #allHosts: readonly number[];
  /** The hosts that are currently cluster members. */
  #hosts: readonly number[];
  #count = 0;
  readonly #ingress: Network = { id: 'ingress' as NetworkId, number: 0, isIngress: true, isInternal: false };
  #networks: readonly Network[] = [];
  #services: readonly Service[] = [];
  #tasks: readonly RandomTask[] = [];

  constructor(random: Random, hosts: readonly number[]) {
    this.#random = random;
    this.#allHosts = hosts;
    this.#hosts = hosts;
  }

  get tasks(): readonly RandomTask[] {
    return this.#tasks;
  }

  /** Makes one random change and returns its description. */
  change(): string {
    const mutations: ReadonlyArray<() => string | undefined> = [
      () => this.#addTask(),
      () => this.#addTask(),
      () => this.#addTask(),
      () => this.#toggleServing(),
      () => this.#removeTasks('task', this.#pick(this.#tasks)?.id),
      () => this.#removeTasks('task', this.#pick(this.#tasks)?.id),
      () => this.#addService(),
      () => this.#removeService(),
      () => this.#addNetwork(),
      () => this.#removeNetwork(),
      () => (this.#random.below(4) === 0 ? this.#removeTasks('host', this.#pick(this.#hosts)) : undefined),
      () => (this.#random.below(4) === 0 ? this.#removeNode() : undefined),
      () => this.#addNode(),
    ];
    // Retry until a change is possible in the current state.
    for (;;) {
      const description = this.#pick(mutations)?.();
      if (description !== undefined) return description;
    }
  }

  clear(): void {
    this.#tasks = [];
    this.#services = [];
  }

  /**
   * Returns the records that a node receives: those of its tasks' networks, and those of the ingress network while any
   * port is published.
   */
  recordsFor(host: number): readonly EndpointRecord[] {
    if (!this.#hosts.includes(host)) return [];
    const hasPorts = this.#services.some(({ port }) => port !== undefined);
    const isAttached = (member: number, network: Network) =>
      network.isIngress
        ? hasPorts
        : this.#tasks.some((task) => task.host === member && task.service.networks.includes(network));
    return [this.#ingress, ...this.#networks]
      .filter((network) => isAttached(host, network))
      .flatMap((network) => this.#networkRecords(network, (member) => isAttached(member, network)));
  }

  #networkRecords(network: Network, isMember: (host: number) => boolean): readonly EndpointRecord[] {
    const { id: Network, number, isIngress: Ingress, isInternal: Internal } = network;
    const addresses = (lastByte: number) => [
      `10.88.${number}.${lastByte}/24`,
      ...(Ingress ? [] : [`fd88:${number}::${lastByte}/64`]),
    ];
    return [
      {
        Kind: 'network',
        Name: 'random',
        Network,
        VxlanID: 5000 + number,
        DataPathPort: 4789,
        Subnets: [`10.88.${number}.0/24`, ...(Ingress ? [] : [`fd88:${number}::/64`])],
        Internal,
        Ingress,
      },
      ...this.#hosts.filter(isMember).map((host): EndpointRecord => {
        return {
          Kind: 'node',
          Network,
          ID: nodeIdOf(host),
          Addresses: addresses(host),
          DataPathAddr: `192.0.2.${host}`,
        };
      }),
      ...this.#tasks.flatMap(({ id: ID, host, service, lastByte, isServing: IsServing }): readonly EndpointRecord[] => {
        const Interface = service.networks.indexOf(network);
        if (Interface < 0) return [];
        const NodeID = nodeIdOf(host);
        return [
          {
            Kind: 'task',
            Network,
            ID,
            NodeID,
            ServiceID: service.id,
            Addresses: addresses(lastByte),
            Interface,
            Slot: 1,
            IsServing,
          },
        ];
      }),
      ...this.#services
        .filter(({ networks }) => networks.includes(network))
        .map(({ id: ID, port }, index): EndpointRecord => {
          const Ports =
            Ingress && port !== undefined
              ? [{ Protocol: 'tcp' as const, PublishedPort: port, TargetPort: 80, Mode: 'keep' as const }]
              : [];
          return {
            Kind: 'service',
            Network,
            ID,
            Names: [ID],
            VirtualIPs: addresses(200 + index),
            Balance: 'round-robin',
            Ports,
          };
        }),
    ];
  }

  #addNode(): string | undefined {
    const host = this.#pick(this.#allHosts.filter((item) => !this.#hosts.includes(item)));
    if (host === undefined) return undefined;
    this.#hosts = [...this.#hosts, host];
    return `host ${host} joins`;
  }

  #removeNode(): string | undefined {
    const host = this.#pick(this.#hosts);
    if (host === undefined) return undefined;
    this.#removeTasks('host', host);
    this.#hosts = this.#hosts.filter((item) => item !== host);
    return `host ${host} leaves`;
  }

  #addNetwork(): string | undefined {
    if (this.#networks.length >= MAX_NETWORKS) return undefined;
    const number = ++this.#count % 250;
    const isInternal = this.#random.below(4) === 0;
    const network = { id: `${number}network` as NetworkId, number, isIngress: false, isInternal };
    this.#networks = [...this.#networks, network];
    return `create network ${network.id}`;
  }

  #removeNetwork(): string | undefined {
    const network = this.#pick(
      this.#networks.filter((item) => !this.#services.some(({ networks }) => networks.includes(item))),
    );
    this.#networks = this.#networks.filter((item) => item !== network);
    return network && `remove network ${network.id}`;
  }

  #addService(): string | undefined {
    if (this.#services.length >= MAX_NETWORKS) return undefined;
    const isPublished = this.#random.below(3) === 0;
    const networks = [
      ...(isPublished ? [this.#ingress] : []),
      ...this.#networks.filter(() => this.#random.below(2) === 0),
    ];
    const id = `service${++this.#count}` as ServiceId;
    this.#services = [...this.#services, { id, networks, ...(isPublished && { port: 8000 + this.#count }) }];
    return `create service ${id} in networks ${networks.map((item) => item.id).join(' ')}`;
  }

  #removeService(): string | undefined {
    const service = this.#pick(this.#services);
    if (service === undefined) return undefined;
    this.#services = this.#services.filter((item) => item !== service);
    this.#tasks = this.#tasks.filter((task) => task.service !== service);
    return `remove service ${service.id}`;
  }

  #addTask(): string | undefined {
    const [service, host] = [this.#pick(this.#services), this.#pick(this.#hosts)];
    if (service === undefined || host === undefined || this.#tasks.length >= MAX_TASKS) return undefined;
    const number = ++this.#count;
    const task = { id: `${number}task` as TaskId, host, service, lastByte: 10 + (number % 180), isServing: false };
    this.#tasks = [...this.#tasks, task];
    return `start task ${task.id} of ${service.id} on host ${host}`;
  }

  #toggleServing(): string | undefined {
    const task = this.#pick(this.#tasks);
    this.#tasks = this.#tasks.map((item) => (item === task ? { ...item, isServing: !item.isServing } : item));
    return task && `task ${task.id} ${task.isServing ? 'drains' : 'serves'}`;
  }

  #removeTasks(by: 'task' | 'host', id: string | number | undefined): string | undefined {
    const remaining = this.#tasks.filter((task) => (by === 'task' ? task.id : task.host) !== id);
    if (remaining.length === this.#tasks.length) return undefined;
    this.#tasks = remaining;
    return `stop the tasks matching ${by} ${id}`;
  }

  #pick<T>(all: readonly T[]): T | undefined {
    return all[this.#random.below(Math.max(1, all.length))];
  }
}
