import { setTimeout as delay } from 'node:timers/promises';
import { assert, messageOf } from '../../src/base/index.ts';
import { poll } from '../lifecycle/client.ts';
import { timed } from '../runner/bench.ts';
import { median } from '../runner/statistics.ts';
import { importLargeImage } from './daemons.ts';
import { startDialer } from './dialer.ts';
import type { Host, HostProcess, Testbed } from './hosts.ts';
import { timeUntilRequestsSucceed } from './requests.ts';
import type { MetricId, Sizes, WorkloadId } from './rows.ts';
import type { Cluster, Service, Stack, System } from './system.ts';

/** A workload fails if its tasks are not running after this time plus the allowance for each replica. */
const CONVERGENCE_TIMEOUT_MS = 60_000;
const TIMEOUT_PER_REPLICA_MS = 2_000;
/** A pause before a measurement, so that background work from the previous step can finish. */
const SETTLE_MS = 1_000;
/** Memory is sampled after this pause. The benchmark does not force a garbage collection. */
const MEMORY_SETTLE_MS = 20_000;
/** The time that a system has to return the memory that a deployment needed. */
const DEPLOYMENT_SETTLE_MS = 45_000;
/** A host fails at a random time within this period, so that the failure is not aligned with its heartbeats. */
const FAILURE_JITTER_MS = 5_000;
const FAILOVER_TIMEOUT_MS = 90_000;
const WRITE_INTERVAL_MS = 50;
const WRITE_TIMEOUT_MS = 2_000;
const LOG_READS = 3;
/** At one check a second, this many tasks do not saturate a CPU. */
const CHECKED_REPLICAS = 10;
const CHECKING_MS = 8_000;
/** Each health check appends one byte to this file in its container. */
const CHECKS_FILE = '/checks';

const HTTPD = ['httpd', '-f'];

export interface WorkloadContext {
  readonly system: System;
  readonly testbed: Testbed;
  readonly sizes: Sizes;
  readonly signal: AbortSignal;
}

/** Times are in milliseconds, and memory is in bytes. */
export type Measurements = Partial<Record<MetricId, number>>;

/** Each workload starts a new cluster on an empty testbed. The caller removes the testbed. */
export const workloads: Readonly<Record<WorkloadId, (context: WorkloadContext) => Promise<Measurements>>> = {
  async start(context) {
    const node = await startSingleNode(context);
    await node.warmUp();
    const one = await node.create(service({ name: 'one', replicas: 1 }));
    return { 'start-one': one, 'start-many': await node.create(service({ replicas: context.sizes.replicas })) };
  },

  async scale(context) {
    const node = await startSingleNode(context);
    await node.create(service({ replicas: 1 }));
    return { scale: await node.update(service({ replicas: context.sizes.scaledReplicas })) };
  },

  async update(context) {
    const node = await startSingleNode(context);
    const web = service({ replicas: context.sizes.replicas, parallelism: context.sizes.parallelism });
    await node.create(web);
    return { update: await node.update({ ...web, revision: 2 }) };
  },

  async 'busy-update'(context) {
    const { busyReplicas, busyParallelism } = context.sizes;
    const node = await startSingleNode(context);
    await node.cluster.createNetwork();
    const web = service({ replicas: busyReplicas, parallelism: busyParallelism, isPublished: true });
    const start = await node.create(web);
    return { 'busy-start': start, 'busy-update': await node.update({ ...web, revision: 2 }) };
  },

  async stack(context) {
    const { stackServices, stackReplicas } = context.sizes;
    const node = await startSingleNode(context);
    await node.warmUp();
    const services = Array.from({ length: stackServices }, (_, index) =>
      service({ name: `part-${index + 1}`, replicas: stackReplicas }),
    );
    return { stack: await node.deploy({ name: 'shop', services }) };
  },

  async 'health-checks'(context) {
    const node = await startSingleNode(context);
    const web = service({ replicas: CHECKED_REPLICAS, healthCheck: ['sh', '-c', `echo >> ${CHECKS_FILE}`] });
    await node.create(web);
    return { 'health-check': await node.measureCpuPerCheck(web) };
  },

  async 'leader-failover'({ system, testbed, signal }) {
    const managers = await testbed.createHosts(3);
    const cluster = await system.start({ testbed, managers, runsTasksOnManagers: false, signal });
    for (const host of managers) await cluster.create(service({ name: host.name, replicas: 0 }), host);
    await delay(SETTLE_MS + Math.random() * FAILURE_JITTER_MS, undefined, { signal });
    const leader = await cluster.leader();
    const survivors = managers.filter((host) => host !== leader);
    await leader.fail();
    return { 'leader-failover': await timed(() => waitForWrite(cluster, survivors, signal)) };
  },

  async 'node-failure'({ system, testbed, sizes, signal }) {
    const hosts = await testbed.createHosts(3);
    const [manager, failing, spare] = hosts;
    assert(manager !== undefined && failing !== undefined && spare !== undefined, 'the testbed has three hosts');
    const cluster = await system.start({ testbed, managers: [manager], runsTasksOnManagers: false, signal });
    const web = service({ replicas: sizes.failedReplicas });
    // The second worker joins later, so that every scheduler places all tasks on the first one.
    await cluster.addWorker(failing);
    await new TaskHost(cluster, failing, signal).create(web);
    await cluster.addWorker(spare);
    await delay(SETTLE_MS + Math.random() * FAILURE_JITTER_MS, undefined, { signal });
    const target = new TaskHost(cluster, spare, signal);
    if (target.countProcesses(web) > 0) throw new Error('tasks moved to the second worker before the failure');
    await failing.fail();
    return { 'node-failure': await target.timeUntilRunning(web, async () => undefined) };
  },

  async 'failed-requests'({ system, testbed, signal }) {
    const [manager, failing, healthy] = await testbed.createHosts(3);
    assert(manager !== undefined && failing !== undefined && healthy !== undefined, 'the testbed has three hosts');
    const cluster = await system.start({ testbed, managers: [manager], runsTasksOnManagers: false, signal });
    await cluster.addWorker(failing);
    await cluster.addWorker(healthy);
    await cluster.createNetwork();
    const web = service({ replicas: 2, isPublished: true });
    await cluster.create(web);
    await poll('each worker runs a task', async () => new Set(await cluster.runningTasks(web)).size === 2, { signal });
    const dial = startDialer(testbed);
    await timeUntilRequestsSucceed(dial, manager.address, signal);
    await delay(Math.random() * FAILURE_JITTER_MS, undefined, { signal });
    await failing.fail();
    const elapsedMs = await timeUntilRequestsSucceed(dial, manager.address, signal);
    if (elapsedMs === 0) throw new Error('no request was sent to the failed worker');
    return { 'failed-requests': elapsedMs };
  },

  async api(context) {
    const { cluster } = await startSingleNode(context);
    const { listedServices, requests } = context.sizes;
    let created = 0;
    const create = () => cluster.create(service({ name: `empty-${++created}`, replicas: 0 }));
    while (created < listedServices) await create();
    await delay(SETTLE_MS, undefined, { signal: context.signal });
    const list = await medianLatency(() => cluster.list(), requests, context.signal);
    return { 'api-list': list, 'api-create': await medianLatency(create, requests, context.signal) };
  },

  async logs(context) {
    const { sizes, signal } = context;
    const node = await startSingleNode(context);
    const logger = service({ replicas: 1, command: ['sh', '-c', `seq ${sizes.logLines}; exec ${HTTPD.join(' ')}`] });
    const expected = Array.from({ length: sizes.logLines }, (_, index) => `${index + 1}\n`).join('');
    await node.create(logger);
    const isComplete = async () => (await node.cluster.readLogs(logger))() === expected;
    await poll('the log contains all lines', isComplete, { signal });
    const samples: number[] = [];
    while (samples.length < LOG_READS) {
      const startedAt = performance.now();
      const decode = await node.cluster.readLogs(logger);
      samples.push(performance.now() - startedAt);
      if (decode() !== expected) throw new Error('the log does not match the output of the task');
    }
    return { logs: median(samples) };
  },

  async memory(context) {
    const node = await startSingleNode(context);
    const idle = await node.measureMemory();
    await node.create(service({ replicas: context.sizes.replicas }));
    return { 'memory-idle': idle, 'memory-loaded': await node.measureMemory() };
  },

  async 'memory-deployed'(context) {
    const node = await startSingleNode(context);
    await node.importLargeImage();
    await node.deploy({
      name: 'shop',
      services: ['db', 'cache', 'worker'].map((name) => service({ name, replicas: 1 })),
    });
    await node.cluster.createNetwork();
    const web = service({ replicas: 2, isPublished: true });
    await node.create(web);
    await node.update({ ...web, revision: 2 });
    return { 'memory-deployed': await node.measureMemory(DEPLOYMENT_SETTLE_MS) };
  },
};

function service(overrides: Partial<Service> & Pick<Service, 'replicas'>): Service {
  return { name: 'web', command: HTTPD, revision: 1, parallelism: 1, isPublished: false, ...overrides };
}

async function startSingleNode({ system, testbed, signal }: WorkloadContext): Promise<TaskHost> {
  const managers = await testbed.createHosts(1);
  const [host] = managers;
  assert(host !== undefined, 'the testbed has one host');
  return new TaskHost(await system.start({ testbed, managers, runsTasksOnManagers: true, signal }), host, signal);
}

/** The host of a cluster on which all tasks of a workload are expected to run. */
class TaskHost {
  readonly cluster: Cluster;
  readonly #host: Host;
  readonly #signal: AbortSignal;

  constructor(cluster: Cluster, host: Host, signal: AbortSignal) {
    this.cluster = cluster;
    this.#host = host;
    this.#signal = signal;
  }

  /** Starts one task, so that the next measurement does not include work that a system does only once. */
  async warmUp(): Promise<void> {
    await this.create(service({ name: 'warm-up', replicas: 1 }));
  }

  importLargeImage(): Promise<void> {
    return importLargeImage(this.#host);
  }

  /** Creates a service. Returns the time until its tasks were running, but resolves only when it has settled. */
  async create(spec: Service): Promise<number> {
    const elapsedMs = await this.timeUntilRunning(spec, () => this.cluster.create(spec));
    await poll(`${spec.name} has settled`, () => this.cluster.isSettled(spec), { signal: this.#signal });
    await delay(SETTLE_MS, undefined, { signal: this.#signal });
    return elapsedMs;
  }

  update(spec: Service): Promise<number> {
    return this.timeUntilRunning(spec, () => this.cluster.update(spec));
  }

  /**
   * Returns the time from the start of `action` until the API reports all replicas as running on this host. It then
   * checks the report against the host's processes.
   */
  async timeUntilRunning(spec: Service, action: () => Promise<void>): Promise<number> {
    const { name, replicas, revision } = spec;
    const signal = this.#signal;
    const timeoutMs = CONVERGENCE_TIMEOUT_MS + replicas * TIMEOUT_PER_REPLICA_MS;
    const isRunning = async () =>
      (await this.cluster.runningTasks(spec)).filter((host) => host === this.#host.name).length === replicas;
    const elapsedMs = await timed(async () => {
      await action();
      const description = `${replicas} tasks of ${name} run revision ${revision}`;
      await poll(description, isRunning, { signal, timeoutMs });
    });
    this.#requireProcesses(spec);
    return elapsedMs;
  }

  /** Returns the time from the first request until the API reports the tasks of all services as running. */
  async deploy(stack: Stack): Promise<number> {
    const tasks = stack.services.reduce((sum, { replicas }) => sum + replicas, 0);
    const timeoutMs = CONVERGENCE_TIMEOUT_MS + tasks * TIMEOUT_PER_REPLICA_MS;
    const isRunning = async () => (await this.cluster.countRunningTasks(stack)) === tasks;
    const elapsedMs = await timed(async () => {
      await this.cluster.deployStack(stack);
      await poll(`${tasks} tasks of ${stack.name} run`, isRunning, { signal: this.#signal, timeoutMs });
    });
    for (const spec of stack.services) this.#requireProcesses(spec);
    return elapsedMs;
  }

  #requireProcesses(spec: Service): void {
    const processes = this.countProcesses(spec);
    if (processes < spec.replicas)
      throw new Error(`the API reports ${spec.replicas} running tasks of ${spec.name}, but only ${processes} exist`);
  }

  /** Counts the main processes of the containers that run a service's revision. */
  countProcesses(spec: Service): number {
    return this.#processesOf(spec).length;
  }

  #processesOf({ name, revision }: Service): HostProcess[] {
    return this.#host.processes().filter(({ read }) => {
      const environment = read('environ').split('\0');
      return environment.includes(`SERVICE=${name}`) && environment.includes(`REVISION=${revision}`);
    });
  }

  /** Returns the CPU time of the whole host while health checks run, divided by their number. */
  async measureCpuPerCheck(spec: Service): Promise<number> {
    const tasks = this.#processesOf(spec).filter(({ commandLine }) => commandLine[0] === HTTPD[0]);
    const countChecks = () => tasks.reduce((sum, { read }) => sum + read(`root${CHECKS_FILE}`).length, 0);
    const before = { checks: countChecks(), cpuMs: this.#host.cpuMs() };
    await delay(CHECKING_MS, undefined, { signal: this.#signal });
    const checks = countChecks() - before.checks;
    if (checks < spec.replicas) throw new Error(`only ${checks} health checks have run`);
    return (this.#host.cpuMs() - before.cpuMs) / checks;
  }

  /** Returns the proportional set size (PSS) of all processes on the host except the tasks, in bytes. */
  async measureMemory(pauseMs = MEMORY_SETTLE_MS): Promise<number> {
    await delay(pauseMs, undefined, { signal: this.#signal });
    this.#host.assertRunning();
    return this.#host
      .processes()
      .filter(({ commandLine }) => commandLine[0] !== HTTPD[0])
      .reduce((sum, { read }) => sum + 1024 * Number(/^Pss: +(\d+) kB/m.exec(read('smaps_rollup'))?.[1] ?? 0), 0);
  }
}

/**
 * Resolves when one of the managers acknowledges a write. Attempts overlap, so that the result does not depend on how
 * long a system holds a request that it forwarded to the failed leader.
 */
async function waitForWrite(cluster: Cluster, managers: readonly Host[], signal: AbortSignal): Promise<void> {
  const deadline = performance.now() + FAILOVER_TIMEOUT_MS;
  const acknowledged = Promise.withResolvers<true>();
  let lastError: unknown;
  for (let attempt = 0; performance.now() < deadline; attempt++) {
    // A write that timed out may still have been applied, so each attempt uses a new name.
    const spec = service({ name: `write-${attempt}`, replicas: 0 });
    cluster.create(spec, managers[attempt % managers.length], AbortSignal.timeout(WRITE_TIMEOUT_MS)).then(
      () => acknowledged.resolve(true),
      (error) => {
        lastError = error;
      },
    );
    if (await Promise.race([acknowledged.promise, delay(WRITE_INTERVAL_MS, false, { signal })])) return;
  }
  throw new Error(`no write succeeded within ${FAILOVER_TIMEOUT_MS} ms: ${messageOf(lastError)}`);
}

/** Sends `count` requests in sequence as a warm-up, and returns the median latency of the next `count` requests. */
async function medianLatency(request: () => Promise<void>, count: number, signal: AbortSignal): Promise<number> {
  const samples: number[] = [];
  while (samples.length < 2 * count) {
    signal.throwIfAborted();
    samples.push(await timed(request));
  }
  return median(samples.slice(count));
}
