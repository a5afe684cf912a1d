import type { Random } from '../../src/base/index.ts';
import { apiCall, apiCallOk } from './api-call.ts';
import { waitFor } from './command.ts';
import type { LabSwarm } from './lab-swarm.ts';

/** The name under which hosts must have busybox. It prevents requests to an external registry. */
export const IMAGE = 'localhost/busybox';

const MAX_NETWORKS = 4;
const MAX_SERVICES = 6;
const MAX_REPLICAS = 4;
/** Exclusive upper bound on the number of changes that a killed daemon misses. */
const MAX_MISSED_CHANGES = 8;
const UPDATE_TIMEOUT_MS = 60_000;

const NETWORK_KINDS = {
  plain: {},
  encrypted: { Options: { encrypted: '' } },
  internal: { Internal: true },
  'dual stack': { EnableIPv6: true },
} as const;

/** The parameters of a generated service. */
interface ServiceParams {
  readonly name: string;
  /** `undefined` means a global service. */
  readonly replicas: number | undefined;
  readonly networks: readonly string[];
  readonly exposure: 'vip' | 'dnsrr' | 'tcp' | 'udp' | 'host';
  readonly forceUpdates: number;
}

interface Versioned {
  readonly Version: { readonly Index: number };
  readonly Spec: object;
}

/**
 * Makes random changes to a lab swarm through its API, without waiting for them to take effect. No change depends on
 * the outcome of earlier ones, so the same seed produces the same changes.
 */
export class RandomSwarm {
  readonly #swarm: LabSwarm;
  readonly #random: Random;
  readonly #services = new Map<string, ServiceParams>();
  /** Maps each network name to whether the network is internal. */
  readonly #networks = new Map<string, boolean>();
  /** Networks to remove as soon as their tasks have stopped. */
  readonly #pendingRemoval = new Set<string>();
  readonly #drained = new Set<string>();
  readonly #nonMembers = new Set<string>();
  /** The most recently killed daemon, until it has rejoined. No requests are sent to it. */
  #dead: { readonly host: string; changesLeft: number; rejoined?: Promise<void> } | undefined;
  #nameCount = 0;
  readonly #onLeft: (host: string) => Promise<void>;

  /** @param onLeft Awaited whenever a host has left the swarm. */
  constructor(swarm: LabSwarm, random: Random, onLeft: (host: string) => Promise<void>) {
    this.#swarm = swarm;
    this.#random = random;
    this.#onLeft = onLeft;
  }

  /** The hosts that are in the swarm. */
  get members(): readonly string[] {
    return this.#swarm.hosts.filter((host) => !this.#nonMembers.has(host));
  }

  /** Makes one random change and returns its description. */
  async change(): Promise<string> {
    // `revive` reports the error if the restart fails.
    if (this.#dead !== undefined && this.#dead.changesLeft-- === 0) this.#startDead().catch(() => undefined);
    await this.#removePendingNetworks();
    const changes: ReadonlyArray<readonly [weight: number, () => Promise<string | undefined>]> = [
      [3, () => this.#addNetwork()],
      [1, () => this.#removeNetwork()],
      [5, () => this.#addService()],
      [2, () => this.#removeService()],
      [
        4,
        () =>
          this.#changeService((params) => ({
            replicas: params.replicas === undefined ? undefined : this.#randomReplicas(),
          })),
      ],
      [3, () => this.#changeService(() => this.#randomNetworking())],
      [1, () => this.#changeService(({ forceUpdates }) => ({ forceUpdates: forceUpdates + 1 }))],
      [2, () => this.#killTask()],
      [1, () => this.#drainOrActivate()],
      [1, () => this.#leaveOrJoin()],
    ];
    const weighted = changes.flatMap(([weight, change]) => Array.from({ length: weight }, () => change));
    for (;;) {
      const description = await this.#pick(weighted)?.();
      if (description !== undefined) return description;
    }
  }

  /** Kills a random daemon, which is restarted a few changes later. Returns a description. */
  async kill(): Promise<string> {
    await this.revive();
    const host = this.#pick(this.members) ?? '';
    this.#dead = { host, changesLeft: this.#random.below(MAX_MISSED_CHANGES) };
    await this.#swarm.kill(host);
    return `kill the daemon on ${host}`;
  }

  /** Resolves when all daemons are running and have rejoined the swarm. */
  async revive(): Promise<void> {
    await this.#startDead();
    this.#dead = undefined;
  }

  async #startDead(): Promise<void> {
    const dead = this.#dead;
    if (dead === undefined) return;
    dead.rejoined ??= this.#swarm.start(dead.host).then(() => this.#swarm.waitUntilRejoined(dead.host));
    await dead.rejoined;
  }

  async #addNetwork(): Promise<string | undefined> {
    if (this.#networks.size >= MAX_NETWORKS) return undefined;
    const [kind, options] = this.#pick(Object.entries(NETWORK_KINDS)) ?? [];
    const Name = `n${++this.#nameCount}`;
    await apiCallOk(this.#socket, 'POST', '/networks/create', { Name, Driver: 'overlay', ...options });
    this.#networks.set(Name, kind === 'internal');
    return `create network ${Name} (${kind})`;
  }

  async #removeNetwork(): Promise<string | undefined> {
    const name = this.#pick([...this.#networks.keys()]);
    if (name === undefined) return undefined;
    for (const params of [...this.#services.values()].filter(({ networks }) => networks.includes(name)))
      await this.#update({ ...params, networks: params.networks.filter((other) => other !== name) });
    this.#networks.delete(name);
    this.#pendingRemoval.add(name);
    return `remove network ${name}`;
  }

  async #removePendingNetworks(): Promise<void> {
    for (const name of this.#pendingRemoval)
      if (await this.#tryRequest(/is in use by/, 'DELETE', `/networks/${name}`)) this.#pendingRemoval.delete(name);
  }

  async #addService(): Promise<string | undefined> {
    if (this.#services.size >= MAX_SERVICES) return undefined;
    const replicas = this.#random.below(8) === 0 ? undefined : this.#randomReplicas();
    const params = { name: `s${++this.#nameCount}`, replicas, forceUpdates: 0, ...this.#randomNetworking() };
    await apiCallOk(this.#socket, 'POST', '/services/create', buildSpec(params));
    this.#services.set(params.name, params);
    return `create service ${JSON.stringify(params)}`;
  }

  async #removeService(): Promise<string | undefined> {
    const name = this.#pick([...this.#services.keys()]);
    if (name === undefined) return undefined;
    await apiCallOk(this.#socket, 'DELETE', `/services/${name}`);
    this.#services.delete(name);
    return `remove service ${name}`;
  }

  async #changeService(change: (params: ServiceParams) => Partial<ServiceParams>): Promise<string | undefined> {
    const before = this.#pick([...this.#services.values()]);
    if (before === undefined) return undefined;
    const params = { ...before, ...change(before) };
    if (JSON.stringify(params) === JSON.stringify(before)) return undefined;
    await this.#update(params);
    return `update service ${JSON.stringify(params)}`;
  }

  async #update(params: ServiceParams): Promise<void> {
    await this.#write(`/services/${params.name}`, () => buildSpec(params));
    this.#services.set(params.name, params);
  }

  #randomReplicas(): number {
    return this.#random.below(MAX_REPLICAS + 1);
  }

  #randomNetworking(): Pick<ServiceParams, 'networks' | 'exposure'> {
    const exposure = this.#pick(['vip', 'vip', 'dnsrr', 'tcp', 'udp', 'host'] as const) ?? 'vip';
    // Host-mode ports cannot be combined with an internal network.
    const usable = [...this.#networks].filter(([, isInternal]) => !isInternal || exposure !== 'host');
    return { exposure, networks: usable.filter(() => this.#random.below(2) === 0).map(([name]) => name) };
  }

  async #killTask(): Promise<string> {
    const host = this.#pick(this.members.filter((member) => member !== this.#dead?.host)) ?? '';
    const socket = this.#swarm.socketOf(host);
    const [container] = (await apiCallOk(socket, 'GET', '/containers/json')) as ReadonlyArray<{ Id: string }>;
    if (container !== undefined)
      await this.#tryRequest(/is not running|No such container/, 'POST', `/containers/${container.Id}/kill`, {
        socket,
      });
    return `kill the newest task on ${host}, if any`;
  }

  /** The first host is never drained, so that tasks can always be scheduled. */
  async #drainOrActivate(): Promise<string> {
    const host = this.#pick(this.members.slice(1)) ?? '';
    const Availability = this.#drained.delete(host) ? 'active' : 'drain';
    if (Availability === 'drain') this.#drained.add(host);
    await this.#write(`/nodes/${host}`, (spec) => ({ ...spec, Availability }));
    return `${host}: ${Availability}`;
  }

  async #leaveOrJoin(): Promise<string> {
    const host = this.#pick(this.#swarm.workers) ?? '';
    // Joins go through the first manager.
    if (this.#dead?.host === host || this.#dead?.host === 'node1') await this.revive();
    if (this.#nonMembers.delete(host)) {
      await this.#swarm.join(host);
      return `${host} joins`;
    }
    await this.#swarm.leave(host);
    await this.#onLeft(host);
    await apiCallOk(this.#socket, 'DELETE', `/nodes/${host}?force=true`);
    this.#nonMembers.add(host);
    this.#drained.delete(host);
    return `${host} leaves`;
  }

  /** Updates an object and retries on version conflicts, because the swarm also writes to it. */
  async #write(path: string, change: (spec: object) => object): Promise<void> {
    await waitFor(
      `${path} is updated`,
      async () => {
        const { Version, Spec } = (await apiCallOk(this.#socket, 'GET', path)) as Versioned;
        const update = `${path}/update?version=${Version.Index}`;
        return this.#tryRequest(/out of sequence/, 'POST', update, { body: change(Spec) });
      },
      UPDATE_TIMEOUT_MS,
    );
  }

  /**
   * Sends a request and returns whether it succeeded. Returns false for an error that matches `expectedError`, and
   * throws for any other.
   */
  async #tryRequest(
    expectedError: RegExp,
    method: string,
    path: string,
    { socket = this.#socket, body }: { readonly socket?: string; readonly body?: object } = {},
  ): Promise<boolean> {
    const response = await apiCall(socket, method, path, body);
    const responseText = JSON.stringify(response.body);
    if (response.status >= 300 && !expectedError.test(responseText))
      throw new Error(`${method} ${path}: ${response.status} ${responseText}`);
    return response.status < 300;
  }

  get #socket(): string {
    return this.#swarm.socketOf(this.#swarm.managers.find((host) => host !== this.#dead?.host) ?? '');
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(items.length)];
  }
}

function buildSpec({ name, replicas, networks, exposure, forceUpdates }: ServiceParams): object {
  const ports = {
    vip: [],
    dnsrr: [],
    tcp: [{ Protocol: 'tcp', TargetPort: 80 }],
    udp: [{ Protocol: 'udp', TargetPort: 53 }],
    host: [{ Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' }],
  };
  return {
    Name: name,
    Mode: replicas === undefined ? { Global: {} } : { Replicated: { Replicas: replicas } },
    TaskTemplate: {
      ContainerSpec: { Image: IMAGE, Command: ['sleep', '9999'], StopSignal: 'KILL' },
      Networks: networks.map((Target) => ({ Target })),
      RestartPolicy: { Delay: 100_000_000 },
      ForceUpdate: forceUpdates,
    },
    UpdateConfig: { Parallelism: 0, FailureAction: 'continue', Monitor: 100_000_000 },
    EndpointSpec: { Mode: exposure === 'dnsrr' ? 'dnsrr' : 'vip', Ports: ports[exposure] },
  };
}
