import { type Clock, type Log, messageOf, sleep } from '../../base/index.ts';
import { type DiskPressure, type DiskUser, equalCanonical } from '../../model/index.ts';
import { type DiskThresholds, type DiskUsage, findShortage, measureDisk } from '../../os/index.ts';

export const CHECK_INTERVAL_MS = 2_000;

/** While the pressure lasts, space is reclaimed this often, because tasks stop and images become unused over time. */
const RECLAIM_INTERVAL_MS = 10_000;

/** A measurement of the services visits all their files, and a new result is a Raft write. */
const FIND_USERS_INTERVAL_MS = 60_000;

export interface DiskMonitorOptions {
  /** The directories whose file systems are checked. */
  readonly paths: readonly string[];
  readonly thresholds: DiskThresholds;
  readonly clock: Clock;
  readonly log: Pick<Log, 'info' | 'warn'>;
  readonly onChange: () => void;
  /** Frees space for as long as `isNeeded` resolves to true. */
  readonly reclaim: (isNeeded: () => Promise<boolean>, signal: AbortSignal) => Promise<void>;
  readonly findUsers: (pressure: DiskPressure, usage: DiskUsage, signal: AbortSignal) => Promise<readonly DiskUser[]>;
  readonly measure?: (path: string) => Promise<DiskUsage>;
}

export interface DiskReport {
  readonly pressure: DiskPressure | undefined;
  /** The latest measurement of each directory. */
  readonly usage: ReadonlyMap<string, DiskUsage>;
}

/** Detects that the node is low on disk space or inodes, and reclaims space while it is. */
export class DiskMonitor {
  readonly #options: DiskMonitorOptions;
  readonly #usage = new Map<string, DiskUsage>();
  /** Directories whose last measurement failed. Each failure is logged once. */
  readonly #unreadable = new Set<string>();
  readonly #stopping = new AbortController();
  #pressure: DiskPressure | undefined;
  #polling: Promise<void> | undefined;
  #reclaiming: Promise<void> | undefined;
  #nextReclaimAt = 0;
  #findingUsers: Promise<void> | undefined;
  #nextUsersAt = 0;

  constructor(options: DiskMonitorOptions) {
    this.#options = options;
  }

  get report(): DiskReport {
    return { pressure: this.#pressure, usage: this.#usage };
  }

  /** Resolves after the first check, so that the node's first description is accurate. */
  async start(): Promise<void> {
    await this.#check();
    this.#polling = this.#poll();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#polling;
    await this.#reclaiming;
    await this.#findingUsers;
  }

  async #poll(): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    for (;;) {
      await sleep(clock, CHECK_INTERVAL_MS, signal);
      if (signal.aborted) return;
      if (!(await this.#check())) this.#nextReclaimAt = 0;
      else if (clock.now() >= this.#nextReclaimAt) this.#reclaiming ??= this.#reclaim(signal);
      const pressure = this.#pressure;
      const usage = pressure && this.#usage.get(pressure.Path);
      if (pressure && usage && clock.now() >= this.#nextUsersAt)
        this.#findingUsers ??= this.#findUsers(pressure, usage, signal);
    }
  }

  async #findUsers(pressure: DiskPressure, usage: DiskUsage, signal: AbortSignal): Promise<void> {
    const { clock, log, findUsers, onChange } = this.#options;
    this.#nextUsersAt = clock.now() + FIND_USERS_INTERVAL_MS;
    const Users = await findUsers(pressure, usage, signal).catch((error: unknown) => {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'failed to measure the disk space of the services');
    });
    this.#findingUsers = undefined;
    if (Users === undefined || this.#pressure !== pressure || equalCanonical(Users, pressure.Users ?? [])) return;
    this.#pressure = { ...pressure, Users };
    onChange();
  }

  async #reclaim(signal: AbortSignal): Promise<void> {
    const { clock, log, reclaim } = this.#options;
    this.#nextReclaimAt = clock.now() + RECLAIM_INTERVAL_MS;
    await reclaim(() => this.#check(), signal).catch((error: unknown) => {
      if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'failed to free disk space');
    });
    this.#reclaiming = undefined;
  }

  /** Measures all directories, and returns whether the node is under disk pressure. */
  async #check(): Promise<boolean> {
    const { paths, thresholds, log, onChange } = this.#options;
    await Promise.all(paths.map((path) => this.#measure(path)));
    const before = this.#pressure;
    const [pressure] = paths.flatMap((Path): DiskPressure[] => {
      const usage = this.#usage.get(Path);
      const Resource = usage && findShortage(usage, thresholds, before?.Path === Path);
      return Resource === undefined ? [] : [{ Path, Resource }];
    });
    if (pressure?.Path !== before?.Path || pressure?.Resource !== before?.Resource) {
      this.#pressure = pressure;
      this.#nextUsersAt = 0;
      if (pressure === undefined) log.info({ path: before?.Path }, 'disk pressure has ended');
      else {
        const fields = { path: pressure.Path, resource: pressure.Resource, ...this.#usage.get(pressure.Path) };
        log.warn(fields, 'the node is under disk pressure, so new tasks go to other nodes');
      }
      onChange();
    }
    return pressure !== undefined;
  }

  async #measure(path: string): Promise<void> {
    const { log, measure = measureDisk } = this.#options;
    try {
      this.#usage.set(path, await measure(path));
      this.#unreadable.delete(path);
    } catch (error) {
      if (!this.#unreadable.has(path))
        log.warn({ path, reason: messageOf(error) }, 'failed to measure free disk space');
      this.#unreadable.add(path);
      this.#usage.delete(path);
    }
  }
}
