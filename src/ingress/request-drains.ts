import type { Clock, Instant } from '../base/index.ts';
import { MAX_BUSY_TASKS, type TaskId } from '../model/index.ts';
import type { Haproxy } from './haproxy.ts';
import { parseBusyServers, parseRequests } from './runtime-api.ts';
import type { WorkerServers } from './servers.ts';

/**
 * How long requests in progress delay the node's acknowledgment, in milliseconds. An acknowledgment can wait for two such
 * periods in a row, and managers wait 10 seconds for it.
 */
const ACK_DELAY_MS = 4_000;

/**
 * A task that is still busy after this many milliseconds is reported to the managers, which take over the wait. The report
 * is a Raft write, and it has the rest of `ACK_DELAY_MS` to commit.
 */
const REPORT_AFTER_MS = 1_000;

/** The list of all streams can be long. The pause after reading it is this many times as long as the reading took. */
const LISTING_PAUSE_FACTOR = 10;

interface Drain {
  readonly backend: string;
  readonly server: string;
  readonly startedAt: Instant;
  /** The server stays in service, but its new requests wait for a dependency that the earlier ones may still call. */
  readonly isHeld: boolean;
  /** Whether the last listing showed only responses that may never end. */
  hasOnlyStreams?: boolean;
  /** Set while the drain delays the acknowledgment. */
  delay: PromiseWithResolvers<void> | undefined;
}

/** Follows the requests that disabled or held servers are still working on, in the current worker and in the old ones. */
export class RequestDrains {
  readonly #haproxy: Haproxy;
  readonly #clock: Clock;
  readonly #drains = new Set<Drain>();
  #nextListingAt: Instant = Number.NEGATIVE_INFINITY;

  constructor(haproxy: Haproxy, clock: Clock) {
    this.#haproxy = haproxy;
    this.#clock = clock;
  }

  get delaysAcknowledgment(): boolean {
    return [...this.#drains].some(({ delay }) => delay !== undefined);
  }

  /** See `ProxyReport.BusyTasks`. */
  get busyTasks(): readonly TaskId[] {
    const now = this.#clock.now();
    const long = [...this.#drains].filter(({ startedAt, isHeld }) => !isHeld && now >= startedAt + REPORT_AFTER_MS);
    // The name of a server is the ID of its task.
    return [...new Set(long.map(({ server }) => server as TaskId))].slice(0, MAX_BUSY_TASKS);
  }

  /** See `ProxyReport.StreamingTasks`. */
  get streamingTasks(): readonly TaskId[] {
    const withRequests = new Set(
      [...this.#drains].filter((drain) => !drain.hasOnlyStreams).map(({ server }) => server),
    );
    return this.busyTasks.filter((id) => !withRequests.has(id));
  }

  add(backend: string, server: string, { isHeld = false } = {}): void {
    this.#drains.add({ backend, server, isHeld, startedAt: this.#clock.now(), delay: Promise.withResolvers() });
  }

  /** Resolves when the drains that have started so far allow an acknowledgment. Only `check` and `clear` cause that. */
  async acknowledgeable(): Promise<void> {
    await Promise.all([...this.#drains].map(({ delay }) => delay?.promise));
  }

  /** Ends the drains of the servers that have no request in progress, or that are in service again. */
  async check(servers: WorkerServers): Promise<void> {
    for (const drain of this.#drains) {
      const isLate = this.#clock.now() >= drain.startedAt + ACK_DELAY_MS;
      if (drain.isHeld ? isLate || drain.hasOnlyStreams : servers.isEnabled(drain.backend, drain.server))
        this.#end(drain);
      else if (isLate) this.#endDelay(drain);
    }
    if (this.#drains.size === 0) return;
    const { oldWorkers } = await this.#haproxy.processes();
    for (const [backend, drains] of Map.groupBy(this.#drains, (drain) => drain.backend)) {
      // The numbers select all servers of the backend.
      const responses = await this.#askWorkers(oldWorkers, `show stat ${backend} 4 -1`);
      if (responses === undefined) return;
      const busy = new Set(responses.flatMap(parseBusyServers));
      for (const drain of drains) if (!busy.has(drain.server)) this.#end(drain);
    }
    if (this.#drains.size > 0 && this.#clock.now() >= this.#nextListingAt) await this.#disregardTunnels(oldWorkers);
  }

  clear(): void {
    for (const drain of this.#drains) this.#end(drain);
  }

  /** The counters of a server include its WebSockets, which would never end on their own. */
  async #disregardTunnels(oldWorkers: readonly number[]): Promise<void> {
    const startedAt = this.#clock.now();
    const responses = await this.#askWorkers(oldWorkers, 'show sess all');
    const busy = responses && Map.groupBy(responses.flatMap(parseRequests), ({ server }) => server);
    const now = this.#clock.now();
    this.#nextListingAt = now + LISTING_PAUSE_FACTOR * (now - startedAt);
    if (busy === undefined) return;
    for (const drain of this.#drains) {
      const requests = busy.get(`${drain.backend}/${drain.server}`);
      if (requests === undefined) this.#end(drain);
      else drain.hasOnlyStreams = requests.every(({ isStream }) => isStream);
    }
  }

  /**
   * Returns `undefined` unless all workers respond. An old one can exit at any time, and the next check no longer lists
   * it. A failure of the current one also fails the next pass of the proxy, which reports it.
   */
  async #askWorkers(oldWorkers: readonly number[], command: string): Promise<string[] | undefined> {
    try {
      const responses = [await this.#haproxy.command(command)];
      for (const pid of oldWorkers) responses.push(await this.#haproxy.commandOldWorker(pid, command));
      return responses;
    } catch {
      return undefined;
    }
  }

  #endDelay(drain: Drain): void {
    drain.delay?.resolve();
    drain.delay = undefined;
  }

  #end(drain: Drain): void {
    this.#drains.delete(drain);
    this.#endDelay(drain);
  }
}
