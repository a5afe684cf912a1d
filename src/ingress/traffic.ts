import { RESPONSE_TIME_BUCKETS, responseTimeBucket } from '../model/index.ts';
import type { ProxyPlan } from './plan.ts';

const STATUS_CLASSES = ['1xx', '2xx', '3xx', '4xx', '5xx', 'other'] as const;

/** The requests that one node has proxied to one service since its daemon started. */
export interface ServiceTraffic {
  readonly serviceId: string;
  readonly service: string;
  readonly stack: string;
  /** The number of finished requests by status class, such as `5xx`. It includes the proxy's own responses. */
  readonly requests: ReadonlyMap<string, number>;
  /** The mean time until a task sends its response headers, over roughly the last 1,024 requests of each route. */
  readonly meanResponseMs: number | undefined;
  /** The number of responses in each `responseTimeBucket`. It is empty before the first one. */
  readonly responseTimes: readonly number[];
}

type Counts = Map<string, number>;

/** What the current worker reports about one backend. */
interface BackendStats {
  readonly requests: Counts;
  readonly meanResponseMs: number;
}

/**
 * Adds up HAProxy's counters by service. A new worker starts at zero, so the last reading of its predecessor is carried
 * over. The requests that an old worker finishes after a reload are not counted.
 */
export class TrafficCounters {
  #workerPid: string | undefined;
  #current: ReadonlyMap<string, BackendStats> = new Map();
  /** The requests of earlier workers, by backend. */
  readonly #carried = new Map<string, Counts>();
  /** By service ID. */
  readonly #responseTimes = new Map<string, number[]>();

  recordResponseTime(serviceId: string, ms: number): void {
    const counts = this.#responseTimes.get(serviceId) ?? Array<number>(RESPONSE_TIME_BUCKETS).fill(0);
    const bucket = responseTimeBucket(ms);
    counts[bucket] = (counts[bucket] ?? 0) + 1;
    this.#responseTimes.set(serviceId, counts);
  }

  /** @param response The response to `show stat -1 2 -1`, which lists the backends. */
  record(workerPid: string, response: string): void {
    if (workerPid !== this.#workerPid)
      for (const [backend, { requests }] of this.#current)
        this.#carried.set(backend, sumCounts([requests, this.#carried.get(backend)]));
    this.#workerPid = workerPid;
    this.#current = parseBackendStats(response);
  }

  /** Returns the traffic of the plan's services, and forgets that of all others. */
  report({ sources }: Pick<ProxyPlan, 'sources'>): readonly ServiceTraffic[] {
    // The name of a backend starts with the ID of its service.
    const backends = Map.groupBy(
      new Set([...this.#carried.keys(), ...this.#current.keys()]),
      (name) => name.split('.')[0],
    );
    const routed = new Set<string | undefined>(sources.services.map(({ ID }) => ID));
    for (const [id, names] of backends) if (!routed.has(id)) for (const name of names) this.#carried.delete(name);
    for (const id of this.#responseTimes.keys()) if (!routed.has(id)) this.#responseTimes.delete(id);
    return sources.services.map(({ ID, Names: [service = ID], Stack: stack = '' }) => {
      const names = backends.get(ID) ?? [];
      const current = names.flatMap((name) => this.#current.get(name) ?? []);
      const counts = [...current.map(({ requests }) => requests), ...names.map((name) => this.#carried.get(name))];
      return {
        serviceId: ID,
        service,
        stack,
        requests: sumCounts(counts),
        meanResponseMs: weightedMean(current),
        responseTimes: [...(this.#responseTimes.get(ID) ?? [])],
      };
    });
  }
}

function sumCounts(all: ReadonlyArray<Counts | undefined>): Counts {
  const totalOf = (status: string) => all.reduce((total, counts) => total + (counts?.get(status) ?? 0), 0);
  return new Map(STATUS_CLASSES.map((status) => [status, totalOf(status)]));
}

function weightedMean(backends: readonly BackendStats[]): number | undefined {
  let totalRequests = 0;
  let totalMs = 0;
  for (const { requests, meanResponseMs } of backends)
    for (const count of requests.values()) {
      totalRequests += count;
      totalMs += count * meanResponseMs;
    }
  return totalRequests === 0 ? undefined : totalMs / totalRequests;
}

/** Parses the CSV format of section 9.1 of HAProxy's management guide. Its first line names the columns. */
function parseBackendStats(response: string): ReadonlyMap<string, BackendStats> {
  const [header = [], ...rows] = response.split('\n').map((line) => line.split(','));
  const statusColumns = STATUS_CLASSES.map((status) => [status, header.indexOf(`hrsp_${status}`)] as const);
  const timeColumn = header.indexOf('rtime');
  return new Map(
    rows.map((row) => {
      const requests = new Map(statusColumns.map(([status, column]) => [status, Number(row[column]) || 0]));
      return [row[0] ?? '', { requests, meanResponseMs: Number(row[timeColumn]) || 0 }];
    }),
  );
}
