import type { Random } from '../../src/base/index.ts';
import type { NetworkFact, NetworkId, NodeId, ServiceId, TaskId } from '../../src/model/index.ts';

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
  /** Of its addresses, the last byte. */
  readonly last: number;
  readonly isServing: boolean;
}

const MOST_TASKS = 12;
const MOST_NETWORKS = 4;

export const nodeIdOf = (host: number) => `node${host}` as NodeId;

/** A cluster's nodes, networks, services and tasks as they come and go, and what its managers tell each node of them. */
export class RandomNetworks {
  readonly #random: Random;
  readonly #machines: readonly number[];
  /** Those that are nodes now. */
  #hosts: readonly number[];
  #count = 0;
  readonly #ingress: Network = { id: 'ingress' as NetworkId, number: 0, isIngress: true, isInternal: false };
  #networks: readonly Network[] = [];
  #services: readonly Service[] = [];
  #tasks: readonly RandomTask[] = [];

  constructor(random: Random, hosts: readonly number[]) {
    this.#random = random;
    this.#machines = hosts;
    this.#hosts = hosts;
  }

  get tasks(): readonly RandomTask[] {
    return this.#tasks;
  }

  /** One thing changes; says what. */
  change(): string {
    const ways: ReadonlyArray<() => string | undefined> = [
      () => this.#addTask(),
      () => this.#addTask(),
      () => this.#addTask(),
      () => this.#turnTask(),
      () => this.#endTasks('task', this.#pick(this.#tasks)?.id),
      () => this.#endTasks('task', this.#pick(this.#tasks)?.id),
      () => this.#addService(),
      () => this.#removeService(),
      () => this.#addNetwork(),
      () => this.#removeNetwork(),
      () => (this.#random.below(4) === 0 ? this.#endTasks('host', this.#pick(this.#hosts)) : undefined),
      () => (this.#random.below(4) === 0 ? this.#removeNode() : undefined),
      () => this.#addNode(),
    ];
    // What is not possible now, is none.
    for (;;) {
      const done = this.#pick(ways)?.();
      if (done !== undefined) return done;
    }
  }

  clear(): void {
    this.#tasks = [];
    this.#services = [];
  }

  /** All that a node is told: of the networks of its tasks, and of that of published ports while there are some. */
  factsFor(host: number): readonly NetworkFact[] {
    if (!this.#hosts.includes(host)) return [];
    const hasPorts = this.#services.some(({ port }) => port !== undefined);
    const isIn = (at: number, network: Network) =>
      network.isIngress
        ? hasPorts
        : this.#tasks.some((task) => task.host === at && task.service.networks.includes(network));
    return [this.#ingress, ...this.#networks]
      .filter((network) => isIn(host, network))
      .flatMap((network) => this.#factsOf(network, (at) => isIn(at, network)));
  }

  #factsOf(network: Network, isMember: (host: number) => boolean): readonly NetworkFact[] {
    const { id: Network, number, isIngress: Ingress, isInternal: Internal } = network;
    const at = (last: number) => [`10.88.${number}.${last}/24`, ...(Ingress ? [] : [`fd88:${number}::${last}/64`])];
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
      ...this.#hosts.filter(isMember).map((host): NetworkFact => {
        return { Kind: 'node', Network, ID: nodeIdOf(host), Addresses: at(host), DataPathAddr: `192.0.2.${host}` };
      }),
      ...this.#tasks.flatMap(({ id: ID, host, service, last, isServing: IsServing }): readonly NetworkFact[] => {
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
            Addresses: at(last),
            Interface,
            Slot: 1,
            IsServing,
          },
        ];
      }),
      ...this.#services
        .filter(({ networks }) => networks.includes(network))
        .map(({ id: ID, port }, index): NetworkFact => {
          const Ports =
            Ingress && port !== undefined
              ? [{ Protocol: 'tcp' as const, PublishedPort: port, TargetPort: 80, Mode: 'keep' as const }]
              : [];
          return {
            Kind: 'service',
            Network,
            ID,
            Names: [ID],
            VirtualIPs: at(200 + index),
            Balance: 'round-robin',
            Ports,
          };
        }),
    ];
  }

  #addNode(): string | undefined {
    const host = this.#pick(this.#machines.filter((one) => !this.#hosts.includes(one)));
    if (host === undefined) return undefined;
    this.#hosts = [...this.#hosts, host];
    return `host ${host} joins`;
  }

  #removeNode(): string | undefined {
    const host = this.#pick(this.#hosts);
    if (host === undefined) return undefined;
    this.#endTasks('host', host);
    this.#hosts = this.#hosts.filter((one) => one !== host);
    return `host ${host} leaves`;
  }

  #addNetwork(): string | undefined {
    if (this.#networks.length >= MOST_NETWORKS) return undefined;
    const number = ++this.#count % 250;
    const isInternal = this.#random.below(4) === 0;
    const network = { id: `${number}network` as NetworkId, number, isIngress: false, isInternal };
    this.#networks = [...this.#networks, network];
    return `network ${network.id} comes`;
  }

  #removeNetwork(): string | undefined {
    const network = this.#pick(
      this.#networks.filter((one) => !this.#services.some(({ networks }) => networks.includes(one))),
    );
    this.#networks = this.#networks.filter((one) => one !== network);
    return network && `network ${network.id} goes`;
  }

  #addService(): string | undefined {
    if (this.#services.length >= MOST_NETWORKS) return undefined;
    const isPublished = this.#random.below(3) === 0;
    const networks = [
      ...(isPublished ? [this.#ingress] : []),
      ...this.#networks.filter(() => this.#random.below(2) === 0),
    ];
    const id = `service${++this.#count}` as ServiceId;
    this.#services = [...this.#services, { id, networks, ...(isPublished && { port: 8000 + this.#count }) }];
    return `service ${id} comes into ${networks.map((one) => one.id).join(' ')}`;
  }

  #removeService(): string | undefined {
    const service = this.#pick(this.#services);
    if (service === undefined) return undefined;
    this.#services = this.#services.filter((one) => one !== service);
    this.#tasks = this.#tasks.filter((task) => task.service !== service);
    return `service ${service.id} goes`;
  }

  #addTask(): string | undefined {
    const [service, host] = [this.#pick(this.#services), this.#pick(this.#hosts)];
    if (service === undefined || host === undefined || this.#tasks.length >= MOST_TASKS) return undefined;
    const number = ++this.#count;
    const task = { id: `${number}task` as TaskId, host, service, last: 10 + (number % 180), isServing: false };
    this.#tasks = [...this.#tasks, task];
    return `task ${task.id} of ${service.id} comes to host ${host}`;
  }

  #turnTask(): string | undefined {
    const task = this.#pick(this.#tasks);
    this.#tasks = this.#tasks.map((one) => (one === task ? { ...one, isServing: !one.isServing } : one));
    return task && `task ${task.id} ${task.isServing ? 'drains' : 'serves'}`;
  }

  #endTasks(by: 'task' | 'host', which: string | number | undefined): string | undefined {
    const left = this.#tasks.filter((task) => (by === 'task' ? task.id : task.host) !== which);
    if (left.length === this.#tasks.length) return undefined;
    this.#tasks = left;
    return `${by} ${which} goes`;
  }

  #pick<T>(all: readonly T[]): T | undefined {
    return all[this.#random.below(Math.max(1, all.length))];
  }
}
