import type { EngineInfo } from '../../api/index.ts';
import { creationTime } from '../../model/index.ts';
import type { MemberReport, UsageReading } from '../../node/index.ts';
import type { Commit } from '../../store/index.ts';
import { Histogram, stopwatch } from './histogram.ts';
import { RestartCounts } from './service-metrics.ts';
import { SyncMonitor } from './sync-monitor.ts';
import type { Sample } from './text-format.ts';

/** Clients ping before every command. Pings are not measured, because they would hide the latency of other requests. */
const PING = '/_ping';

/** The daemon's own measurements. They are always recorded, because an observation takes under a microsecond. */
export class Metrics {
  readonly syncs = new SyncMonitor();
  readonly commits = new Histogram();
  readonly taskScheduling = new Histogram();
  readonly taskStartup = new Histogram();
  readonly restarts = new RestartCounts();
  readonly loopDelay = new Histogram();
  /** Request latencies, keyed by request class and status class. */
  readonly #requests = new Map<string, Histogram>();

  readonly timeCommit = stopwatch(this.commits);

  /** Starts timing an API request. Call the returned function with the response status. */
  readonly timeRequest = (method: string, path: string): ((status: number) => void) | undefined => {
    if (path === PING) return undefined;
    const startedAt = performance.now();
    return (status) => {
      const key = `${method === 'GET' || method === 'HEAD' ? 'read' : 'write'} ${Math.floor(status / 100)}xx`;
      const histogram = this.#requests.get(key) ?? new Histogram();
      this.#requests.set(key, histogram);
      histogram.observe((performance.now() - startedAt) / 1000);
    };
  };

  /** Records how long a commit's tasks took to be scheduled and to start, in store time. Only the leader calls it. */
  recordTaskLatencies({ changes, clockOffsetMs }: Commit): void {
    for (const change of changes) {
      if (change.table !== 'task' || change.after === undefined) continue;
      const { before, after } = change;
      if (after.Status.State === before?.Status.State) continue;
      const { AppliedAt: now } = after.Internal;
      if (after.Status.State === 'assigned')
        this.taskScheduling.observe((now - (before?.Internal.AppliedAt ?? now)) / 1000);
      if (after.Status.State === 'running') this.taskStartup.observe((now - creationTime(after, clockOffsetMs)) / 1000);
    }
  }

  requestSamples(): Sample[] {
    return [...this.#requests].flatMap(([key, histogram]) => {
      const [kind = '', code = ''] = key.split(' ');
      return histogram.samples({ class: kind, code });
    });
  }
}

/** The inputs for one scrape. */
export interface ScrapeInput {
  readonly version: string;
  readonly metrics: Metrics;
  readonly isReady: boolean;
  /** Set while the node is in a swarm. */
  readonly member: MemberReport | undefined;
  readonly usage: UsageReading | undefined;
  /** The container engine's info. It is missing while the daemon starts or if the engine does not respond. */
  readonly engine: EngineInfo | undefined;
}
