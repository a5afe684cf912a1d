import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import {
  cutPower,
  type Host,
  hostsOf,
  killHosts,
  type Lab,
  pathsOf,
  raiseLab,
  removeLab,
  restartHosts,
} from '../../src/lab/index.ts';
import { findByArgument } from '../../src/os/index.ts';
import { ensureImage } from '../lifecycle/busybox.ts';
import { Client } from '../lifecycle/client.ts';
import { serviceSpec } from '../lifecycle/workload.ts';

const MANAGERS = 3;
const WORKERS = 3;
const SERVICE = 'wanted';
/** One worker has none, and takes over. */
const REPLICAS = WORKERS - 1;

const LOOK_MS = 20;
const TIMEOUT_MS = 60_000;

const source = { program: [process.execPath, resolve('dist/ruche.mjs')], common: {} };

/** `killed`: all that ran there ends, and its kernel says so to those who are connected. `cut`: nobody hears from it any more. */
export type Loss = 'killed' | 'cut';

interface NodeView {
  readonly ID: string;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly State: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string };
}

interface TaskView {
  readonly NodeID: string;
  readonly Status: { readonly State: string };
}

/** A lab that loses hosts and has them back, with a service on its workers. */
export class FragileCluster {
  readonly #lab: Lab;
  readonly #signal: AbortSignal;
  readonly #clients: ReadonlyMap<string, Client>;
  #writes = 0;

  private constructor(lab: Lab, signal: AbortSignal) {
    this.#lab = lab;
    this.#signal = signal;
    this.#clients = new Map(lab.hosts.map((host) => [host.name, new Client(pathsOf(lab, host).socket)]));
  }

  static async begin(signal: AbortSignal, progress: (text: string) => void): Promise<FragileCluster> {
    const hosts = hostsOf(MANAGERS, WORKERS);
    const wish = { name: `failover-${process.pid}`, hosts, cpus: 0, memoryBytes: 0, isSwarm: true };
    const onProgress = (step: string, count: number, total: number) => progress(`${step} ${count}/${total}`);
    const cluster = new FragileCluster(await raiseLab(wish, { ...source, signal, onProgress }), signal);
    try {
      await cluster.#runService();
      return cluster;
    } catch (error) {
      await cluster.end();
      throw error;
    }
  }

  async end(): Promise<void> {
    for (const client of this.#clients.values()) client.close();
    await removeLab(this.#lab);
  }

  async leader(): Promise<Host> {
    const nodes = await this.#nodes();
    return this.#hostOf(nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader === true)?.ID, nodes);
  }

  /** A worker on which a task of the service runs. */
  async busyWorker(): Promise<Host> {
    const [task] = await this.#running(this.#managers[0]);
    return this.#hostOf(task?.NodeID, await this.#nodes());
  }

  async lose(host: Host, loss: Loss): Promise<void> {
    if (loss === 'cut') await killHosts(this.#lab, [host]);
    else await cutPower(this.#lab, [host]);
  }

  /** Keeps a host's daemon from running, with all its threads. */
  async stall(host: Host, forMs: number): Promise<void> {
    const daemons = await findByArgument(pathsOf(this.#lab, host).configuration);
    if (daemons.length === 0) throw new Error(`no daemon runs on ${host.name}`);
    for (const pid of daemons) process.kill(pid, 'SIGSTOP');
    await delay(forMs);
    for (const pid of daemons) process.kill(pid, 'SIGCONT');
  }

  /** How often so far a manager has taken the lead, or called a node lost. */
  async alarms(): Promise<number> {
    const logs = await Promise.all(this.#managers.map((host) => readFile(pathsOf(this.#lab, host).log, 'utf8')));
    return logs.join('').match(/"role":"leader".*"leadership changed"|"node lost"/g)?.length ?? 0;
  }

  /** Resolves when another manager than this one has acknowledged a write; as a client that asks again when it is refused. */
  async untilWritable(lost: Host, turn: number): Promise<void> {
    const others = this.#managers.filter((host) => host !== lost);
    const client = this.#clientOf(others[turn % others.length]);
    await this.#until('another manager takes writes', async () => {
      // One that was refused for want of an answer may have been done: another name each time.
      const spec = serviceSpec({ name: `write-${++this.#writes}`, replicas: 0 });
      const status = await client.status('POST', '/services/create', spec);
      if (status !== 201 && status !== 503) throw new Error(`a write was answered with ${status}`);
      return status === 201;
    });
  }

  /** Resolves when the service has all its tasks on other hosts than this one. */
  async untilElsewhere(lost: Host): Promise<void> {
    const nodes = await this.#nodes();
    const gone = nodes.find(({ Description }) => Description.Hostname === lost.name)?.ID;
    await this.#until(`tasks of ${lost.name} run elsewhere`, async () => {
      const running = await this.#running(this.#managers[0]);
      return running.length === REPLICAS && running.every(({ NodeID }) => NodeID !== gone);
    });
  }

  /** Starts what is down, and resolves when all nodes are ready, all managers reachable, and the service runs. */
  async mend(): Promise<void> {
    await restartHosts(this.#lab, this.#lab.hosts, source);
    for (const manager of this.#managers) await this.#until('the cluster is whole', () => this.#isWhole(manager));
  }

  /** Rests as long after each look: one that waited for a leader is no reason to rest longer. */
  async #until(what: string, probe: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!(await probe())) {
      this.#signal.throwIfAborted();
      if (performance.now() > deadline) throw new Error(`${what}: not within ${TIMEOUT_MS} ms`);
      await delay(LOOK_MS);
    }
  }

  async #isWhole(by: Host): Promise<boolean> {
    if ((await this.#clientOf(by).status('GET', '/nodes')) !== 200) return false;
    const nodes = await this.#nodes(by);
    return (
      nodes.every(({ Status }) => Status.State === 'ready') &&
      nodes.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable').length === MANAGERS &&
      (await this.#running(by)).length === REPLICAS
    );
  }

  async #runService(): Promise<void> {
    const [manager] = this.#managers;
    await ensureImage(this.#clientOf(manager));
    const spec = serviceSpec({ name: SERVICE, replicas: REPLICAS });
    const TaskTemplate = { ...(spec.TaskTemplate as object), Placement: { Constraints: ['node.role==worker'] } };
    await this.#clientOf(manager).call('POST', '/services/create', { ...spec, TaskTemplate });
    await this.mend();
  }

  #nodes(by = this.#managers[0]): Promise<readonly NodeView[]> {
    return this.#clientOf(by).call('GET', '/nodes');
  }

  async #running(by: Host | undefined): Promise<readonly TaskView[]> {
    const wanted = { service: { [SERVICE]: true }, 'desired-state': { running: true } };
    const filters = encodeURIComponent(JSON.stringify(wanted));
    const tasks = await this.#clientOf(by).call<readonly TaskView[]>('GET', `/tasks?filters=${filters}`);
    return tasks.filter(({ Status }) => Status.State === 'running');
  }

  get #managers(): readonly Host[] {
    return this.#lab.hosts.filter(({ role }) => role === 'manager');
  }

  #clientOf(host: Host | undefined): Client {
    const client = this.#clients.get(host?.name ?? '');
    if (client === undefined) throw new Error(`the lab has no host ${host?.name}`);
    return client;
  }

  #hostOf(nodeId: string | undefined, nodes: readonly NodeView[]): Host {
    const name = nodes.find(({ ID }) => ID === nodeId)?.Description.Hostname;
    const host = this.#lab.hosts.find((each) => each.name === name);
    if (host === undefined) throw new Error(`no host of the lab is node ${nodeId}`);
    return host;
  }
}
