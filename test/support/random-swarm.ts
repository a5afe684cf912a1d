import type { Random } from '../../src/base/index.ts';
import { apiCall, apiCallOk } from './api-call.ts';
import { until } from './command.ts';
import type { LabSwarm } from './lab-swarm.ts';

/** What the hosts have to call busybox: for this name they ask no registry outside. */
export const IMAGE = 'localhost/busybox';

const MOST_NETWORKS = 4;
const MOST_SERVICES = 6;
const MOST_REPLICAS = 4;
/** A daemon that is killed misses fewer changes than this. */
const MOST_MISSED = 8;
const WAIT_MS = 60_000;

const NETWORK_KINDS = {
  plain: {},
  encrypted: { Options: { encrypted: '' } },
  internal: { Internal: true },
  'dual stack': { EnableIPv6: true },
} as const;

/** What a service is asked to be. */
interface Wish {
  readonly name: string;
  /** Absent: one task on each node. */
  readonly replicas: number | undefined;
  readonly networks: readonly string[];
  readonly reach: 'vip' | 'dnsrr' | 'tcp' | 'udp' | 'host';
  readonly renewals: number;
}

interface Versioned {
  readonly Version: { readonly Index: number };
  readonly Spec: object;
}

/**
 * Changes the swarm of a lab through its API, and waits for none to take effect. The same seed gives the same changes: none depends on what the
 * swarm has made of those before.
 */
export class RandomSwarm {
  readonly #swarm: LabSwarm;
  readonly #random: Random;
  readonly #services = new Map<string, Wish>();
  /** Each with whether it is internal. */
  readonly #networks = new Map<string, boolean>();
  /** Networks that go as soon as their tasks have. */
  readonly #doomed = new Set<string>();
  readonly #drained = new Set<string>();
  readonly #outside = new Set<string>();
  /** The daemon that was killed last, until it is known to be back: it is asked nothing. */
  #dead: { readonly host: string; changesLeft: number; back?: Promise<void> } | undefined;
  #names = 0;
  readonly #onLeft: (host: string) => Promise<void>;

  /** `onLeft` is awaited for each host that has left the swarm. */
  constructor(swarm: LabSwarm, random: Random, onLeft: (host: string) => Promise<void>) {
    this.#swarm = swarm;
    this.#random = random;
    this.#onLeft = onLeft;
  }

  /** The hosts that are in the swarm. */
  get members(): readonly string[] {
    return this.#swarm.hosts.filter((host) => !this.#outside.has(host));
  }

  /** Makes one; says which. */
  async change(): Promise<string> {
    // `revive` hears of it when that fails.
    if (this.#dead !== undefined && this.#dead.changesLeft-- === 0) this.#startDead().catch(() => undefined);
    await this.#removeDoomed();
    const changes: ReadonlyArray<readonly [share: number, () => Promise<string | undefined>]> = [
      [3, () => this.#addNetwork()],
      [1, () => this.#removeNetwork()],
      [5, () => this.#addService()],
      [2, () => this.#removeService()],
      [4, () => this.#changeService((wish) => ({ replicas: wish.replicas === undefined ? undefined : this.#count() }))],
      [3, () => this.#changeService(() => this.#connections())],
      [1, () => this.#changeService(({ renewals }) => ({ renewals: renewals + 1 }))],
      [2, () => this.#killTask()],
      [1, () => this.#drainOrActivate()],
      [1, () => this.#leaveOrJoin()],
    ];
    const lots = changes.flatMap(([share, change]) => Array.from({ length: share }, () => change));
    for (;;) {
      const made = await this.#pick(lots)?.();
      if (made !== undefined) return made;
    }
  }

  /** Kills a daemon, which is started again a few changes later; says which. */
  async kill(): Promise<string> {
    await this.revive();
    const host = this.#pick(this.members) ?? '';
    this.#dead = { host, changesLeft: this.#random.below(MOST_MISSED) };
    await this.#swarm.kill(host);
    return `the daemon of ${host} is killed`;
  }

  /** Resolves when all daemons run, and are back in the swarm. */
  async revive(): Promise<void> {
    await this.#startDead();
    this.#dead = undefined;
  }

  async #startDead(): Promise<void> {
    const dead = this.#dead;
    if (dead === undefined) return;
    dead.back ??= this.#swarm.start(dead.host).then(() => this.#swarm.untilBack(dead.host));
    await dead.back;
  }

  async #addNetwork(): Promise<string | undefined> {
    if (this.#networks.size >= MOST_NETWORKS) return undefined;
    const [kind, more] = this.#pick(Object.entries(NETWORK_KINDS)) ?? [];
    const Name = `n${++this.#names}`;
    await apiCallOk(this.#socket, 'POST', '/networks/create', { Name, Driver: 'overlay', ...more });
    this.#networks.set(Name, kind === 'internal');
    return `network ${Name} comes, ${kind}`;
  }

  async #removeNetwork(): Promise<string | undefined> {
    const name = this.#pick([...this.#networks.keys()]);
    if (name === undefined) return undefined;
    for (const wish of [...this.#services.values()].filter(({ networks }) => networks.includes(name)))
      await this.#update({ ...wish, networks: wish.networks.filter((other) => other !== name) });
    this.#networks.delete(name);
    this.#doomed.add(name);
    return `network ${name} goes`;
  }

  async #removeDoomed(): Promise<void> {
    for (const name of this.#doomed)
      if (await this.#isTaken(/is in use by/, 'DELETE', `/networks/${name}`)) this.#doomed.delete(name);
  }

  async #addService(): Promise<string | undefined> {
    if (this.#services.size >= MOST_SERVICES) return undefined;
    const replicas = this.#random.below(8) === 0 ? undefined : this.#count();
    const wish = { name: `s${++this.#names}`, replicas, renewals: 0, ...this.#connections() };
    await apiCallOk(this.#socket, 'POST', '/services/create', specOf(wish));
    this.#services.set(wish.name, wish);
    return `service comes: ${JSON.stringify(wish)}`;
  }

  async #removeService(): Promise<string | undefined> {
    const name = this.#pick([...this.#services.keys()]);
    if (name === undefined) return undefined;
    await apiCallOk(this.#socket, 'DELETE', `/services/${name}`);
    this.#services.delete(name);
    return `service ${name} goes`;
  }

  async #changeService(change: (wish: Wish) => Partial<Wish>): Promise<string | undefined> {
    const before = this.#pick([...this.#services.values()]);
    if (before === undefined) return undefined;
    const wish = { ...before, ...change(before) };
    if (JSON.stringify(wish) === JSON.stringify(before)) return undefined;
    await this.#update(wish);
    return `service changes: ${JSON.stringify(wish)}`;
  }

  async #update(wish: Wish): Promise<void> {
    await this.#write(`/services/${wish.name}`, () => specOf(wish));
    this.#services.set(wish.name, wish);
  }

  #count(): number {
    return this.#random.below(MOST_REPLICAS + 1);
  }

  #connections(): Pick<Wish, 'networks' | 'reach'> {
    const reach = this.#pick(['vip', 'vip', 'dnsrr', 'tcp', 'udp', 'host'] as const) ?? 'vip';
    // A port of a node leads into no internal network.
    const usable = [...this.#networks].filter(([, isInternal]) => !isInternal || reach !== 'host');
    return { reach, networks: usable.filter(() => this.#random.below(2) === 0).map(([name]) => name) };
  }

  async #killTask(): Promise<string> {
    const host = this.#pick(this.members.filter((one) => one !== this.#dead?.host)) ?? '';
    const socket = this.#swarm.socketOf(host);
    const [container] = (await apiCallOk(socket, 'GET', '/containers/json')) as ReadonlyArray<{ Id: string }>;
    if (container !== undefined)
      await this.#isTaken(/is not running|No such container/, 'POST', `/containers/${container.Id}/kill`, { socket });
    return `the newest task of ${host} dies, if it has any`;
  }

  /** The first host takes tasks at all times. */
  async #drainOrActivate(): Promise<string> {
    const host = this.#pick(this.members.slice(1)) ?? '';
    const Availability = this.#drained.delete(host) ? 'active' : 'drain';
    if (Availability === 'drain') this.#drained.add(host);
    await this.#write(`/nodes/${host}`, (spec) => ({ ...spec, Availability }));
    return `${host}: ${Availability}`;
  }

  async #leaveOrJoin(): Promise<string> {
    const host = this.#pick(this.#swarm.workers) ?? '';
    // A node joins by the first manager.
    if (this.#dead?.host === host || this.#dead?.host === 'node1') await this.revive();
    if (this.#outside.delete(host)) {
      await this.#swarm.join(host);
      return `${host} joins`;
    }
    await this.#swarm.leave(host);
    await this.#onLeft(host);
    await apiCallOk(this.#socket, 'DELETE', `/nodes/${host}?force=true`);
    this.#outside.add(host);
    this.#drained.delete(host);
    return `${host} leaves`;
  }

  /** The swarm writes to its objects as well: who comes second reads again. */
  async #write(path: string, change: (spec: object) => object): Promise<void> {
    await until(
      `${path} is written`,
      async () => {
        const { Version, Spec } = (await apiCallOk(this.#socket, 'GET', path)) as Versioned;
        const update = `${path}/update?version=${Version.Index}`;
        return this.#isTaken(/out of sequence/, 'POST', update, { body: change(Spec) });
      },
      WAIT_MS,
    );
  }

  /** False where it is refused in these words; throws any other refusal. */
  async #isTaken(
    refusal: RegExp,
    method: string,
    path: string,
    { socket = this.#socket, body }: { readonly socket?: string; readonly body?: object } = {},
  ): Promise<boolean> {
    const answer = await apiCall(socket, method, path, body);
    const said = JSON.stringify(answer.body);
    if (answer.status >= 300 && !refusal.test(said)) throw new Error(`${method} ${path}: ${answer.status} ${said}`);
    return answer.status < 300;
  }

  get #socket(): string {
    return this.#swarm.socketOf(this.#swarm.managers.find((host) => host !== this.#dead?.host) ?? '');
  }

  #pick<T>(among: readonly T[]): T | undefined {
    return among[this.#random.below(among.length)];
  }
}

function specOf({ name, replicas, networks, reach, renewals }: Wish): object {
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
      ForceUpdate: renewals,
    },
    UpdateConfig: { Parallelism: 0, FailureAction: 'continue', Monitor: 100_000_000 },
    EndpointSpec: { Mode: reach === 'dnsrr' ? 'dnsrr' : 'vip', Ports: ports[reach] },
  };
}
