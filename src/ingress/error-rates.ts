import {
  exceedsErrorShare,
  FAILING_ROUTE_SHARE,
  isClientFault,
  isPassthrough,
  MAX_FAILING,
  MIN_ERRORS,
  type ProxyReport,
  type RequestCounts,
  type TaskId,
} from '../model/index.ts';
import type { LoggedRequest } from './access-log.ts';
import type { Backend } from './plan.ts';

export const SAMPLE_INTERVAL_MS = 5_000;
/** Each sample reduces the weight of a route's earlier requests by this factor, which halves it in about 30 seconds. */
const ROUTE_DECAY = 0.9;
/** A task is evaluated over about this many requests, however old they are. A quiet night must not clear a bad canary. */
const TASK_WINDOW = 200;
/** A failing task has at least twice the share of errors of the other tasks, plus this share. */
const TASK_MARGIN = 0.05;
/** What is failing stays so until it is below this fraction of the thresholds, because each change is a Raft write. */
const HYSTERESIS = 0.5;

const NONE: RequestCounts = { successes: 0, errors: 0 };

/** The requests of a task, weighted for the evaluation of the task and for that of its route. */
interface RecentCounts {
  readonly counts: RequestCounts;
  readonly forRoute: RequestCounts;
}

type Failures = Pick<ProxyReport, 'FailingRoutes' | 'FailingTasks'>;

/** Finds the routes and tasks whose requests fail, from HAProxy's counters. An error is a status of 5xx, or no response. */
export class ErrorRates {
  #workerPid: string | undefined;
  /** The keys of these five are `BACKEND` for a route and `BACKEND/SERVER` for a task. */
  #totals = new Map<string, RequestCounts>();
  #recent = new Map<string, RecentCounts>();
  readonly #clientFaults = new Map<string, number>();
  readonly #repeats = new Map<string, RequestCounts>();
  #failing = new Set<string>();
  #report: Failures = {};

  get report(): Failures {
    return this.#report;
  }

  /** Call this for each line of the access log, because the counters distinguish neither the statuses of 5xx nor repeated requests. */
  noteRequest(request: Pick<LoggedRequest, 'backend' | 'server' | 'status'> & { readonly isRepeated?: boolean }): void {
    const { backend, server, status, isRepeated } = request;
    if (!isRepeated && !isClientFault(status)) return;
    const key = `${backend}/${server}`;
    if (isRepeated) {
      const outcome = status >= 500 ? { successes: 0, errors: 1 } : { successes: 1, errors: 0 };
      this.#repeats.set(key, sum([this.#repeats.get(key) ?? NONE, outcome]));
    } else this.#clientFaults.set(key, (this.#clientFaults.get(key) ?? 0) + 1);
  }

  /**
   * Call this every `SAMPLE_INTERVAL_MS`. The first call only sets the baseline, because a worker can be older than the daemon.
   *
   * @param response The response to `show stat -1 4 -1`, which lists the servers.
   */
  record(workerPid: string, response: string, backends: readonly Backend[]): void {
    const servers = Map.groupBy(this.#newRequests(workerPid, response), ({ backend }) => backend);
    this.#clientFaults.clear();
    this.#repeats.clear();
    const recent = new Map<string, RecentCounts>();
    const failing = new Set<string>();
    const failingTasks = new Set<TaskId>();
    // The proxy sees no response of a passthrough route.
    for (const { name } of backends.filter(({ route }) => !isPassthrough(route))) {
      const tasks = (servers.get(name) ?? []).map((task) => ({
        ...task,
        counts: withinWindow(sum([this.#recent.get(task.key)?.counts ?? NONE, task.added])),
        forRoute: sum([scale(this.#recent.get(task.key)?.forRoute ?? NONE, ROUTE_DECAY), task.added]),
      }));
      if (tasks.length === 0) continue;
      // Only the current tasks count, so a rollback ends the outage at once.
      const ofRoute = sum(tasks.map(({ forRoute }) => forRoute));
      if (this.#exceeds(name, ofRoute, FAILING_ROUTE_SHARE)) failing.add(name);
      const limit = 2 * lowestShare(tasks.map(({ counts }) => counts)) + TASK_MARGIN;
      for (const { key, server, counts, forRoute } of tasks) {
        recent.set(key, { counts, forRoute });
        if (!this.#exceeds(key, counts, limit)) continue;
        failing.add(key);
        failingTasks.add(server as TaskId);
      }
    }
    this.#recent = recent;
    this.#failing = failing;
    const routes = backends
      .filter(({ name }) => failing.has(name))
      .map(({ serviceId, route }) => ({ ServiceID: serviceId, Name: route.Name }));
    this.#report = {
      ...(routes.length > 0 && { FailingRoutes: routes.slice(0, MAX_FAILING) }),
      ...(failingTasks.size > 0 && { FailingTasks: [...failingTasks].sort().slice(0, MAX_FAILING) }),
    };
  }

  #exceeds(key: string, counts: RequestCounts, share: number): boolean {
    return exceedsErrorShare(counts, share, this.#failing.has(key) ? HYSTERESIS : 1);
  }

  /** Returns the requests of each server since the last sample. */
  #newRequests(workerPid: string, response: string) {
    const isFirst = this.#workerPid === undefined;
    const earlier = workerPid === this.#workerPid ? this.#totals : undefined;
    this.#workerPid = workerPid;
    this.#totals = new Map();
    return parseServerStats(response).map(({ backend, server, total }) => {
      const key = `${backend}/${server}`;
      const last = isFirst ? total : earlier?.get(key);
      // A server that was deleted and added again starts at zero.
      const before = last === undefined || total.successes < last.successes ? NONE : last;
      const errors = Math.max(total.errors, before.errors);
      this.#totals.set(key, { ...total, errors });
      const repeats = this.#repeats.get(key) ?? NONE;
      const newSuccesses = Math.max(0, total.successes - before.successes - repeats.successes);
      const newErrors = Math.max(0, errors - before.errors - repeats.errors);
      const clientFaults = Math.min(newErrors, this.#clientFaults.get(key) ?? 0);
      return {
        backend,
        server,
        key,
        added: { successes: newSuccesses + clientFaults, errors: newErrors - clientFaults },
      };
    });
  }
}

const requestsOf = ({ successes, errors }: RequestCounts) => successes + errors;
const errorShare = (counts: RequestCounts) => counts.errors / requestsOf(counts);

function sum(all: readonly RequestCounts[]): RequestCounts {
  return all.reduce((a, b) => ({ successes: a.successes + b.successes, errors: a.errors + b.errors }), NONE);
}

function scale({ successes, errors }: RequestCounts, factor: number): RequestCounts {
  return { successes: successes * factor, errors: errors * factor };
}

function withinWindow(counts: RequestCounts): RequestCounts {
  return scale(counts, Math.min(1, TASK_WINDOW / requestsOf(counts)));
}

/** Returns the share of errors in the best quarter of a route's tasks. A canary can be the majority, so the mean would hide it. */
function lowestShare(tasks: readonly RequestCounts[]): number {
  const ranked = tasks
    .filter((counts) => requestsOf(counts) >= MIN_ERRORS)
    .sort((a, b) => errorShare(a) - errorShare(b));
  return ranked.length === 0 ? 1 : errorShare(sum(ranked.slice(0, Math.ceil(ranked.length / 4))));
}

/** Parses the CSV format of section 9.1 of HAProxy's management guide. Its first line names the columns. */
function parseServerStats(response: string): Array<{ backend: string; server: string; total: RequestCounts }> {
  const [header = [], ...rows] = response.split('\n').map((line) => line.split(','));
  return rows.map((row) => {
    const [backend = '', server = ''] = row;
    const value = (column: string) => Number(row[header.indexOf(column)]) || 0;
    const successes = value('hrsp_1xx') + value('hrsp_2xx') + value('hrsp_3xx') + value('hrsp_4xx');
    // No counter has the requests that got no response. This is a lower bound, because one request can be in several terms.
    const unsuccessful = value('stot') - value('scur') - value('cli_abrt') - successes;
    return { backend, server, total: { successes, errors: Math.max(value('hrsp_5xx'), unsuccessful) } };
  });
}
