import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Agent } from '../../agent/index.ts';
import { type Clock, type Instant, type Log, messageOf, sleep, wallTime, withTimeout } from '../../base/index.ts';
import {
  NODE_SERIES,
  type TaskIdentity,
  TrafficRates,
  type TrafficReading,
  type UsageArchive,
  UsageHistory,
} from '../../history/index.ts';
import { addUsage, USAGE_INTERVAL_MS } from '../../model/index.ts';
import type { DiskUsage } from '../../os/index.ts';
import {
  type CgroupMount,
  type ContainerCgroups,
  type ContainerCounters,
  findCgroups,
  type HostCounters,
  type ReadFile,
  readCgroupMounts,
  readContainer,
  readHost,
  readKernelFile,
} from './counters.ts';

/** The number of containers that are read in one event loop turn. */
const SLICE_CONTAINERS = 16;
const TRAFFIC_TIMEOUT_MS = 5_000;

export type TaskContainer = ReturnType<Agent['runningContainers']>[number];

export interface UsageSamplerOptions {
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  readonly containers: () => readonly TaskContainer[];
  readonly disks: () => Iterable<DiskUsage>;
  readonly archive: Pick<UsageArchive, 'add'>;
  /** Reads the counters of the node's HTTP proxy. */
  readonly readTraffic?: () => Promise<readonly TrafficReading[]>;
  readonly read?: ReadFile;
}

export interface TaskReading {
  readonly at: Instant;
  readonly container: TaskContainer;
  /** The same object in every reading of a container, so that the history stores it once. */
  readonly identity: TaskIdentity;
  readonly cgroups: ContainerCgroups;
  readonly counters: ContainerCounters;
}

/** The raw counters of a node and of its running tasks, by task ID. */
export interface UsageReading {
  readonly at: Instant;
  readonly host: HostCounters;
  readonly tasks: ReadonlyMap<string, TaskReading>;
}

/** The only place where a node measures resource usage. It keeps the latest counters and an hour of rates, and feeds the archive. */
export class UsageSampler {
  readonly history = new UsageHistory();
  /** It has each `trafficSeries` in the place of a service with one task. */
  readonly traffic = new UsageHistory();
  readonly #trafficRates = new TrafficRates();
  #trafficIdentities = new Map<string, TaskIdentity>();
  readonly #options: UsageSamplerOptions;
  readonly #read: ReadFile;
  readonly #stopping = new AbortController();
  #mounts: readonly CgroupMount[] | undefined;
  #latest: UsageReading | undefined;
  #reading: Promise<UsageReading> | undefined;
  #lastError: string | undefined;

  constructor(options: UsageSamplerOptions) {
    this.#options = options;
    this.#read = options.read ?? readKernelFile;
  }

  /** Reads the current counters. Concurrent calls share one reading. */
  read(): Promise<UsageReading> {
    this.#reading ??= this.#readAll().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  /** Takes a sample at every multiple of the interval, until `stop` is called. Never rejects. */
  async run(): Promise<void> {
    const { clock, log } = this.#options;
    const { signal } = this.#stopping;
    for (let due = 0; ;) {
      due = (Math.floor(Math.max(due, clock.now()) / USAGE_INTERVAL_MS) + 1) * USAGE_INTERVAL_MS;
      await sleep(clock, due - clock.now(), signal);
      if (signal.aborted) return;
      const error = await this.sample(due).then(() => undefined, messageOf);
      if (error !== undefined && error !== this.#lastError) log.warn({ error }, 'failed to sample resource usage');
      this.#lastError = error;
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Reads all counters, and records their rates for the time `due`. A rate needs two readings. */
  async sample(due: Instant): Promise<void> {
    const { disks, archive, clock } = this.#options;
    const before = this.#latest;
    this.#latest = await this.read();
    if (before === undefined) return;
    const { at, host, tasks } = this.#latest;
    const rates = new Map<TaskIdentity, readonly number[]>();
    for (const [taskId, reading] of tasks) {
      const previous = before.tasks.get(taskId);
      if (previous?.container.pid === reading.container.pid) rates.set(reading.identity, taskValues(previous, reading));
    }
    const freeShare = (disk: DiskUsage) => disk.freeBytes / disk.totalBytes;
    const { totalBytes = 0, freeBytes = 0 } = [...disks()].sort((a, b) => freeShare(a) - freeShare(b))[0] ?? {};
    const cpu = perSecond(host.cpuNanos - before.host.cpuNanos, at - before.at);
    const node = [cpu, host.cpus * 1e9, host.memoryBytes, host.totalMemoryBytes, totalBytes - freeBytes, totalBytes];
    this.history.add(due, node, rates);
    const series = await this.#sampleTraffic(due);
    series.set(NODE_SERIES, node);
    for (const [{ serviceId }, values] of rates) series.set(serviceId, addUsage(series.get(serviceId), values));
    // The monotonic clock does not continue across restarts, so the archive uses the time of day.
    archive.add(due + wallTime(clock) - clock.now(), series);
  }

  async #sampleTraffic(due: Instant): Promise<Map<string, readonly number[]>> {
    const { clock, readTraffic } = this.#options;
    if (readTraffic === undefined) return new Map();
    const timeout = { what: 'reading the counters of the proxy', timeoutMs: TRAFFIC_TIMEOUT_MS };
    // The proxy reports its own failures. The charts get a gap, and the next sample covers it.
    const readings = await withTimeout(clock, timeout, readTraffic).catch(() => undefined);
    if (readings === undefined) return new Map();
    const series = this.#trafficRates.sample(clock.now(), readings);
    const identityOf = (name: string) => this.#trafficIdentities.get(name) ?? { taskId: name, serviceId: name };
    this.#trafficIdentities = new Map(Array.from(series.keys(), (name) => [name, identityOf(name)]));
    this.traffic.add(due, [], new Map(Array.from(series, ([name, values]) => [identityOf(name), values])));
    return series;
  }

  async #readAll(): Promise<UsageReading> {
    const { clock, containers } = this.#options;
    const at = clock.now();
    const host = readHost(this.#read);
    const tasks = new Map<string, TaskReading>();
    for (const [index, container] of containers().entries()) {
      if (index % SLICE_CONTAINERS === SLICE_CONTAINERS - 1) await nextTurn();
      const known = this.#latest?.tasks.get(container.taskId);
      const reading = this.#readTask(container, known?.container.pid === container.pid ? known : undefined);
      if (reading !== undefined) tasks.set(container.taskId, reading);
    }
    return { at, host, tasks };
  }

  #readTask(container: TaskContainer, previous: TaskReading | undefined): TaskReading | undefined {
    const { taskId, serviceId, containerId, pid } = container;
    this.#mounts ??= readCgroupMounts(this.#read);
    const cgroups = previous?.cgroups ?? findCgroups(this.#read, this.#mounts, containerId, pid);
    const counters = cgroups && readContainer(this.#read, cgroups, pid);
    if (cgroups === undefined || counters === undefined) return undefined;
    const identity = previous?.identity ?? { taskId, serviceId };
    return { at: this.#options.clock.now(), container, identity, cgroups, counters };
  }
}

function taskValues(before: TaskReading, after: TaskReading): readonly number[] {
  const rate = (total: (counters: ContainerCounters) => number) =>
    perSecond(total(after.counters) - total(before.counters), after.at - before.at);
  return [
    rate(({ cpuNanos }) => cpuNanos),
    after.counters.workingSetBytes,
    rate(({ interfaces }) => interfaces.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0)),
    rate(({ interfaces }) => interfaces.reduce((sum, { transmittedBytes }) => sum + transmittedBytes, 0)),
    rate(({ diskReadBytes }) => diskReadBytes),
    rate(({ diskWriteBytes }) => diskWriteBytes),
  ];
}

/** A total can decrease, for example when an interface is removed. The rate is then 0. */
function perSecond(increase: number, elapsedMs: number): number {
  return Math.round((Math.max(0, increase) * 1_000) / Math.max(1, elapsedMs));
}
