import { setTimeout as delay } from 'node:timers/promises';
import { SIMULATED_LABEL } from '../../src/lab/index.ts';
import type { Service, Task } from '../../src/model/index.ts';
import { timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';
import type { LargeCluster, ProcessUsage } from './large-cluster.ts';
import type { Size } from './size.ts';
import { ROLLED_ENV, type Workload } from './workloads.ts';
import { WriteProbe } from './write-probe.ts';

const IDLE_MS = 5_000;
const LIST_SAMPLES = 5;
const DRAINED_FRACTION = 0.1;
/** `docker node update` takes one node, so several commands run at the same time. */
const DRAIN_CONCURRENCY = 4;
/** The phases that start every task once. They also report their costs per task. */
const PHASES_OF_ALL_TASKS = ['create', 'roll and failover'];
/** What a manager logs when it stops waiting for its own nodes, and when it gives up a whole drain. */
const DRAIN_TIMEOUT_MESSAGES = [
  'timed out waiting for nodes to acknowledge a network change',
  'endpoint drain timed out; stopping tasks before all nodes have acknowledged',
];
const LIST_WORKERS = `node ls --filter label=${SIMULATED_LABEL} --format`;

/** Runs the phases of the benchmark and yields their results. Throws if a check fails. */
export function runScenario(cluster: LargeCluster, workload: Workload, size: Size): AsyncGenerator<Result> {
  return new Scenario(cluster, workload, size).run();
}

class Scenario {
  readonly #cluster: LargeCluster;
  readonly #workload: Workload;
  readonly #size: Size;

  constructor(cluster: LargeCluster, workload: Workload, size: Size) {
    this.#cluster = cluster;
    this.#workload = workload;
    this.#size = size;
  }

  async *run(): AsyncGenerator<Result> {
    const cluster = this.#cluster;
    await cluster.docker(`swarm update --dispatcher-heartbeat ${this.#size.heartbeat}s`);
    await this.#workload.prepare(cluster);
    yield* this.#phase('join', async () => {
      await cluster.addWorkers(this.#size.nodes);
      await this.#waitForReadyWorkers();
    });
    yield* this.#phase('create', () => this.#create());
    const latencies: number[] = [];
    while (latencies.length < LIST_SAMPLES) latencies.push(await timed(() => cluster.docker('service ls')));
    yield this.#result('docker service ls', 'ms', latencies);
    yield* this.#phase('idle', () => delay(IDLE_MS, undefined, { signal: cluster.signal }));
    if (this.#size['manager-cpus'] > 0) await cluster.limitManagers(this.#size['manager-cpus']);
    const probe = new WriteProbe(cluster);
    try {
      yield* this.#phase('roll and failover', () => this.#roll());
      cluster.log(`false node failures so far: ${await this.#countFalseFailures(await this.#liveNodes())}`);
      yield* this.#phase('drain', () => this.#drain());
    } finally {
      await probe.stop();
    }
    yield this.#result('time between writes', 'ms', probe.gapsMs);
    yield this.#result('repeated commands', 'requests', [cluster.retries]);
    yield* this.#totals();
    yield this.#result('writes verified', 'requests', [await probe.verify()]);
    await this.#verifyEndpoints();
    yield* this.#verifyNoFailure();
    for (const line of await cluster.warningSummary()) cluster.log(line);
    cluster.log('verified: no drain timeout, no false node failure, no lost write, and no endpoints of other networks');
  }

  /** Measures one phase. The CPU time and the peak memory of the managers have one sample for each manager. */
  async *#phase(name: string, work: () => Promise<void>): AsyncGenerator<Result> {
    const cluster = this.#cluster;
    const { nodes, replicas } = this.#size;
    const measure = async () => ({
      managers: await cluster.managerUsage(),
      workersCpuMs: sum(await cluster.poolUsage(), 'cpuMs'),
      bytes: await cluster.total('receivedBytes'),
      logBytes: await cluster.logBytes(),
    });
    cluster.log(name);
    const before = await measure();
    const elapsedMs = await timed(work);
    const after = await measure();
    const managersCpuMs = after.managers.map(({ cpuMs }, index) => cpuMs - (before.managers[index]?.cpuMs ?? 0));
    const sentBytes = after.bytes - before.bytes;
    const logBytes = after.logBytes - before.logBytes;
    const peakBytes = after.managers.map(({ peakMemoryBytes }) => peakMemoryBytes);
    yield this.#result(name, 'ms', [elapsedMs]);
    yield this.#result(`${name}, manager CPU`, 'ms', managersCpuMs);
    yield this.#result(`${name}, worker CPU`, 'ms', [(after.workersCpuMs - before.workersCpuMs) / nodes]);
    yield this.#result(`${name}, per node`, 'B', [sentBytes / nodes]);
    yield this.#result(`${name}, log`, 'MB', [logBytes / 1e6]);
    yield this.#result(
      `${name}, peak memory`,
      'MB',
      peakBytes.map((bytes) => bytes / 1e6),
    );
    if (!PHASES_OF_ALL_TASKS.includes(name)) return;
    const totalCpuMs = managersCpuMs.reduce((total, ms) => total + ms, 0);
    yield this.#result(`${name}, CPU per task`, 'ms', [totalCpuMs / replicas]);
    yield this.#result(`${name}, sent per task`, 'B', [sentBytes / replicas]);
    yield this.#result(`${name}, log per task`, 'B', [logBytes / replicas]);
    yield this.#result(`${name}, memory per task`, 'B', [Math.max(...peakBytes) / replicas]);
  }

  async #create(): Promise<void> {
    const cluster = this.#cluster;
    await Promise.all([
      this.#workload.create(cluster),
      cluster.waitFor('tasks started', this.#size.replicas, () => cluster.total('startedTasks')),
    ]);
    await this.#waitForRunningTasks();
  }

  async #roll(): Promise<void> {
    const cluster = this.#cluster;
    const { replicas } = this.#size;
    const before = await cluster.total('startedTasks');
    const updated = async () => (await cluster.total('startedTasks')) - before;
    await Promise.all([
      cluster.retry(() => this.#workload.update(cluster)),
      cluster.waitFor('tasks updated', replicas / 2, updated),
    ]);
    const leader = await cluster.retry(() => cluster.leader());
    await cluster.kill(leader);
    cluster.log(`killed the leader ${leader.name} with ${await updated()} of ${replicas} tasks updated`);
    await cluster.waitFor('tasks updated', replicas, updated);
    const { length: services } = await cluster.retry(() => cluster.get<Service[]>('/services'));
    const isUpdated = ({ Spec, UpdateStatus }: Service) =>
      UpdateStatus?.State === 'completed' && Spec.TaskTemplate?.ContainerSpec?.Env?.includes(ROLLED_ENV);
    await cluster.waitFor('updates completed', services, async () => {
      return (await cluster.get<Service[]>('/services')).filter(isUpdated).length;
    });
    await this.#waitForRunningTasks();
    await this.#waitForReadyWorkers();
  }

  async #drain(): Promise<void> {
    const cluster = this.#cluster;
    const all = await cluster.docker(`${LIST_WORKERS} {{.ID}}`);
    const drained = all.filter((_, index) => index % Math.round(1 / DRAINED_FRACTION) === 0);
    const remaining = drained.values();
    const drainNodes = async () => {
      for (const id of remaining) await cluster.retry(() => cluster.docker(`node update --availability drain ${id}`));
    };
    await Promise.all(Array.from({ length: DRAIN_CONCURRENCY }, drainNodes));
    // The filter for all nodes would exceed the size limit of a request's headers.
    let emptied = 0;
    await cluster.waitFor('nodes drained', drained.length, async () => {
      while (emptied < drained.length) {
        const node = drained.slice(emptied, emptied + 50);
        const tasks = await cluster.get<Task[]>(`/tasks?filters=${encodeURIComponent(JSON.stringify({ node }))}`);
        if (tasks.some(({ Status }) => Status.State === 'running')) break;
        emptied += node.length;
      }
      return emptied;
    });
    await this.#waitForRunningTasks();
    const states = await cluster.docker(`${LIST_WORKERS} {{.Availability}}`);
    if (states.filter((state) => state === 'Drain').length !== drained.length)
      throw new Error('a node update was lost');
  }

  /** Waits until `docker service ls` and the workers agree that exactly the requested tasks are running. */
  async #waitForRunningTasks(): Promise<void> {
    const cluster = this.#cluster;
    const { replicas } = this.#size;
    const matching = (count: number) => replicas - Math.abs(replicas - count);
    await cluster.waitFor('tasks running', replicas, async () => {
      const lines = await cluster.docker('service ls --format {{.Replicas}}');
      return matching(lines.reduce((total, line) => total + Number.parseInt(line, 10), 0));
    });
    await cluster.waitFor('tasks on workers', replicas, async () => matching(await cluster.total('runningTasks')));
  }

  #waitForReadyWorkers(): Promise<void> {
    return this.#cluster.waitFor('nodes ready', this.#size.nodes, async () => {
      return (await this.#cluster.docker(`${LIST_WORKERS} {{.Status}}`)).filter((state) => state === 'Ready').length;
    });
  }

  async *#totals(): AsyncGenerator<Result> {
    const cluster = this.#cluster;
    const { nodes } = this.#size;
    const managersBytes = (await cluster.managerUsage()).map(({ peakMemoryBytes }) => peakMemoryBytes);
    const mostBytes = Math.max(...(await cluster.pools()).map(({ maxReceivedBytes }) => maxReceivedBytes));
    yield this.#result(
      'peak memory, manager',
      'MB',
      managersBytes.map((bytes) => bytes / 1e6),
    );
    yield this.#result('peak memory, worker', 'B', [sum(await cluster.poolUsage(), 'peakMemoryBytes') / nodes]);
    yield this.#result('received, average node', 'MB', [(await cluster.total('receivedBytes')) / nodes / 1e6]);
    yield this.#result('received, busiest node', 'MB', [mostBytes / 1e6]);
    yield this.#result('records per node', 'objects', [(await cluster.total('receivedRecords')) / nodes]);
    yield this.#result('ingress records per node', 'objects', [
      (await cluster.total('receivedIngressRecords')) / nodes,
    ]);
    yield this.#result('sessions per node', 'events', [(await cluster.total('sessionsOpened')) / nodes]);
  }

  /** Checks that the nodes received only the endpoints of their own networks and of the published services. */
  async #verifyEndpoints(): Promise<void> {
    const cluster = this.#cluster;
    const foreign = await cluster.total('foreignNetworks');
    if (foreign > 0)
      throw new Error(`in ${foreign} cases, a node received the endpoints of a network that it never used`);
    const names = new Map((await cluster.get<Service[]>('/services')).map(({ ID, Spec }) => [ID, Spec.Name]));
    for (const { ingressServices } of await cluster.pools()) {
      const received = ingressServices.map((id) => names.get(id)).sort();
      if (received.join() !== this.#workload.published.toSorted().join())
        throw new Error(`the ingress network did not carry exactly the published services: ${received.join(', ')}`);
    }
  }

  /**
   * Reports drain timeouts, lost sessions and false node failures. The killed leader and its sessions are expected to be
   * lost. Throws if anything else has happened.
   */
  async *#verifyNoFailure(): AsyncGenerator<Result> {
    const cluster = this.#cluster;
    const alive = await this.#liveNodes();
    const warnings = await cluster.managerWarnings();
    const falseFailures = await this.#countFalseFailures(alive);
    const managerTimeouts = warnings.filter(({ msg }) => DRAIN_TIMEOUT_MESSAGES.includes(msg)).length;
    const workerTimeouts = await cluster.total('undrainedTasks');
    const lostSessions = (await cluster.workerWarnings()).filter(({ msg }) => msg === 'session lost');
    const withLiveManager = lostSessions.filter(({ manager }) => alive.has(manager)).length;
    const longestDrainMs = Math.max(...(await cluster.pools()).map((pool) => pool.longestDrainMs));
    yield this.#result('longest endpoint drain', 'ms', [longestDrainMs]);
    yield this.#result('drain timeouts, managers', 'events', [managerTimeouts]);
    yield this.#result('drain timeouts, workers', 'events', [workerTimeouts]);
    yield this.#result('lost sessions, killed leader', 'events', [lostSessions.length - withLiveManager]);
    yield this.#result('lost sessions, other managers', 'events', [withLiveManager]);
    yield this.#result('false node failures', 'events', [falseFailures]);
    if (falseFailures > 0) throw new Error(`live nodes were marked as down ${falseFailures} times`);
    if (withLiveManager > 0) throw new Error(`workers lost ${withLiveManager} sessions with live managers`);
    if (managerTimeouts + workerTimeouts > 0)
      throw new Error(
        `drains timed out ${managerTimeouts} times on managers and for ${workerTimeouts} tasks on workers`,
      );
  }

  /** Returns the IDs of all nodes but the killed leader. */
  async #liveNodes(): Promise<ReadonlySet<string | undefined>> {
    const cluster = this.#cluster;
    const lines = await cluster.retry(() => cluster.docker('node ls --format {{.ID}}={{.Hostname}}'));
    const nodes = lines.map((line) => line.split('='));
    const isAlive = (name = '') => name.startsWith('sim') || cluster.managers.some((host) => host.name === name);
    return new Set(nodes.filter(([, name]) => isAlive(name)).map(([id]) => id));
  }

  async #countFalseFailures(alive: ReadonlySet<string | undefined>): Promise<number> {
    const warnings = await this.#cluster.managerWarnings();
    return warnings.filter(({ msg, nodeId }) => msg === 'node lost' && alive.has(nodeId)).length;
  }

  #result(name: string, unit: Result['unit'], samples: readonly number[]): Result {
    return summarize({ bench: 'cluster', case: `${this.#workload.name}: ${name}`, unit }, samples);
  }
}

function sum(usages: readonly ProcessUsage[], field: keyof ProcessUsage): number {
  return usages.reduce((total, usage) => total + usage[field], 0);
}
