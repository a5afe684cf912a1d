import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../src/base/index.ts';
import {
  ensureLab,
  type Host,
  hostPaths,
  killHosts,
  type Lab,
  labHostAddress,
  planHosts,
  powerOff,
  removeLab,
  restartHosts,
} from '../../src/lab/index.ts';
import { findByArgument } from '../../src/os/index.ts';
import { ensureImage } from '../lifecycle/busybox.ts';
import { Client } from '../lifecycle/client.ts';
import { serviceSpec } from '../lifecycle/workload.ts';
import { connectToSilentServer, silentServerSpec } from './connection.ts';

const MANAGERS = 3;
const WORKERS = 3;
const SERVICE = 'web';
/** One worker has no task, so that it can take over from a failed worker. */
const REPLICAS = WORKERS - 1;

const POLL_MS = 20;
const TIMEOUT_MS = 60_000;

const source = { program: [process.execPath, resolve('dist/ruche.mjs')], common: {} };

/**
 * How a host fails. `killed`: its processes die and its kernel closes their connections. `partitioned`: it stops
 * responding without closing connections.
 */
export type FailureMode = 'killed' | 'partitioned';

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

/** A lab cluster whose hosts can be failed and recovered. One service runs on its workers. */
export class FailoverCluster {
  readonly #lab: Lab;
  readonly #signal: AbortSignal;
  readonly #clients: ReadonlyMap<string, Client>;
  #writes = 0;

  private constructor(lab: Lab, signal: AbortSignal) {
    this.#lab = lab;
    this.#signal = signal;
    this.#clients = new Map(lab.hosts.map((host) => [host.name, new Client(hostPaths(lab, host).socket)]));
  }

  static async start(signal: AbortSignal, progress: (text: string) => void): Promise<FailoverCluster> {
    const hosts = planHosts(MANAGERS, WORKERS);
    const labSpec = { name: `failover-${process.pid}`, hosts, cpus: 0, memoryBytes: 0, isSwarm: true };
    const onProgress = (step: string, count: number, total: number) => progress(`${step} ${count}/${total}`);
    const cluster = new FailoverCluster(await ensureLab(labSpec, { ...source, signal, onProgress }), signal);
    try {
      await cluster.#runService();
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  async stop(): Promise<void> {
    for (const client of this.#clients.values()) client.close();
    await removeLab(this.#lab);
  }

  async leader(): Promise<Host> {
    const nodes = await this.#nodes();
    return this.#findHost(nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader === true)?.ID, nodes);
  }

  /** Returns a worker that runs a task of the service. */
  async busyWorker(): Promise<Host> {
    const [task] = await this.#runningTasks(this.#managers[0]);
    return this.#findHost(task?.NodeID, await this.#nodes());
  }

  async failHost(host: Host, failure: FailureMode): Promise<void> {
    if (failure === 'partitioned') await killHosts(this.#lab, [host]);
    else await powerOff(this.#lab, [host]);
  }

  /** Calls `use` while an outside client has an idle connection to a task on `host`, through another node. */
  async withConnectionTo<T>(host: Host, use: (reset: Promise<unknown>) => Promise<T>): Promise<T> {
    const entrance = await this.leader();
    const client = this.#clientFor(entrance);
    await client.call('POST', '/services/create', silentServerSpec('silent', host.name));
    let socket: Socket | undefined;
    await this.#waitFor('the server accepts a connection', async () => {
      socket = await connectToSilentServer(labHostAddress(this.#lab, entrance));
      return socket !== undefined;
    });
    assert(socket !== undefined, 'the client is connected');
    try {
      return await use(once(socket, 'error', { signal: AbortSignal.timeout(TIMEOUT_MS) }));
    } finally {
      socket.destroy();
      await client.call('DELETE', '/services/silent');
    }
  }

  /** Suspends all threads of a host's daemon for `forMs` milliseconds. */
  async stall(host: Host, forMs: number): Promise<void> {
    const daemons = await findByArgument(hostPaths(this.#lab, host).configuration);
    if (daemons.length === 0) throw new Error(`no daemon is running on ${host.name}`);
    for (const pid of daemons) process.kill(pid, 'SIGSTOP');
    await delay(forMs);
    for (const pid of daemons) process.kill(pid, 'SIGCONT');
  }

  /** Counts the leader elections and lost nodes in the managers' logs so far. */
  async countFailovers(): Promise<number> {
    const logs = await Promise.all(this.#managers.map((host) => readFile(hostPaths(this.#lab, host).log, 'utf8')));
    return logs.join('').match(/"role":"leader".*"leadership changed"|"node lost"/g)?.length ?? 0;
  }

  /** Resolves when a manager other than `failedHost` has acknowledged a write. Retries on errors, as a client would. */
  async waitForWritable(failedHost: Host, round: number): Promise<void> {
    const others = this.#managers.filter((host) => host !== failedHost);
    const client = this.#clientFor(others[round % others.length]);
    await this.#waitFor('another manager accepts writes', async () => {
      // A write that timed out may still have been applied, so each attempt uses a new name.
      const spec = serviceSpec({ name: `write-${++this.#writes}`, replicas: 0 });
      const status = await client.status('POST', '/services/create', spec);
      if (status !== 201 && status !== 503) throw new Error(`service create returned unexpected status ${status}`);
      return status === 201;
    });
  }

  /** Resolves when all tasks of the service run on hosts other than `failedHost`. */
  async waitForReschedule(failedHost: Host): Promise<void> {
    const nodes = await this.#nodes();
    const failedNodeId = nodes.find(({ Description }) => Description.Hostname === failedHost.name)?.ID;
    await this.#waitFor(`the tasks of ${failedHost.name} run on other hosts`, async () => {
      const running = await this.#runningTasks(this.#managers[0]);
      return running.length === REPLICAS && running.every(({ NodeID }) => NodeID !== failedNodeId);
    });
  }

  /**
   * Restarts failed hosts. Resolves when all nodes are ready, all managers are reachable, and the service is running.
   */
  async recover(): Promise<void> {
    await restartHosts(this.#lab, this.#lab.hosts, source);
    for (const manager of this.#managers) await this.#waitFor('the cluster is healthy', () => this.#isHealthy(manager));
  }

  /** Polls at a fixed interval. A probe that was slow because it waited for a leader must not delay the next one. */
  async #waitFor(description: string, probe: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!(await probe())) {
      this.#signal.throwIfAborted();
      if (performance.now() > deadline)
        throw new Error(`timed out after ${TIMEOUT_MS} ms waiting until ${description}`);
      await delay(POLL_MS);
    }
  }

  async #isHealthy(manager: Host): Promise<boolean> {
    if ((await this.#clientFor(manager).status('GET', '/nodes')) !== 200) return false;
    const nodes = await this.#nodes(manager);
    return (
      nodes.every(({ Status }) => Status.State === 'ready') &&
      nodes.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable').length === MANAGERS &&
      (await this.#runningTasks(manager)).length === REPLICAS
    );
  }

  async #runService(): Promise<void> {
    const [manager] = this.#managers;
    await ensureImage(this.#clientFor(manager));
    const spec = serviceSpec({ name: SERVICE, replicas: REPLICAS });
    const TaskTemplate = { ...(spec.TaskTemplate as object), Placement: { Constraints: ['node.role==worker'] } };
    await this.#clientFor(manager).call('POST', '/services/create', { ...spec, TaskTemplate });
    await this.recover();
  }

  #nodes(manager = this.#managers[0]): Promise<readonly NodeView[]> {
    return this.#clientFor(manager).call('GET', '/nodes');
  }

  async #runningTasks(manager: Host | undefined): Promise<readonly TaskView[]> {
    const filter = { service: { [SERVICE]: true }, 'desired-state': { running: true } };
    const filters = encodeURIComponent(JSON.stringify(filter));
    const tasks = await this.#clientFor(manager).call<readonly TaskView[]>('GET', `/tasks?filters=${filters}`);
    return tasks.filter(({ Status }) => Status.State === 'running');
  }

  get #managers(): readonly Host[] {
    return this.#lab.hosts.filter(({ role }) => role === 'manager');
  }

  #clientFor(host: Host | undefined): Client {
    const client = this.#clients.get(host?.name ?? '');
    if (client === undefined) throw new Error(`the lab has no host ${host?.name}`);
    return client;
  }

  #findHost(nodeId: string | undefined, nodes: readonly NodeView[]): Host {
    const name = nodes.find(({ ID }) => ID === nodeId)?.Description.Hostname;
    const host = this.#lab.hosts.find((each) => each.name === name);
    if (host === undefined) throw new Error(`no lab host matches node ${nodeId}`);
    return host;
  }
}
