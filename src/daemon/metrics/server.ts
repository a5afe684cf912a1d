import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type { EngineInfo, SwarmMembership, VolumesPort } from '../../api/index.ts';
import type { Cancel } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { MemberReport, NodeEngine } from '../../node/index.ts';
import type { Commit } from '../../store/index.ts';
import type { Log } from '../log.ts';
import { clusterMetrics } from './cluster-metrics.ts';
import { dockerMetrics } from './docker-metrics.ts';
import type { Histogram } from './histogram.ts';
import { createMonitoringServer } from './http.ts';
import { trafficMetrics } from './ingress-metrics.ts';
import { logMetrics, retainedLogMetrics } from './log-metrics.ts';
import type { Metrics } from './metrics.ts';
import { nodeMetrics } from './node-metrics.ts';
import { healthProblem, type Problem, readinessProblem } from './readiness.ts';
import { standbyMetrics } from './standby-metrics.ts';
import { formatMetrics } from './text-format.ts';
import { usageMetrics } from './usage-metrics.ts';

/** A scrape omits the engine metrics after this long. The default scrape timeout of Prometheus is 10 s. */
const ENGINE_TIMEOUT_MS = 3_000;

/** The daemon components that the metrics server reads from. */
export interface MonitoredComponents {
  readonly swarm: {
    membership(): SwarmMembership;
    report(): MemberReport | undefined;
    manager(): Manager | undefined;
    watchCommits(listener: (commit: Commit) => void): Cancel;
  };
  readonly engine: { info(signal: AbortSignal): Promise<EngineInfo> };
  readonly volumes?: Pick<VolumesPort, 'readStandbys'>;
  readonly logCounters?: NodeEngine['logCounters'];
  readonly taskLogs?: NodeEngine['taskLogs'];
}

export interface MetricsServerOptions {
  readonly host: string;
  readonly port: number;
  readonly version: string;
  readonly metrics: Metrics;
  readonly log: Log;
}

/**
 * Serves `/metrics`, `/health` and `/ready`. It starts before the other components, so a slow or hung startup shows up
 * as a node that is not ready.
 */
export class MetricsServer {
  readonly #options: MetricsServerOptions;
  readonly #server = createMonitoringServer(
    { metrics: () => this.#scrape(), health: () => this.#health(), readiness: () => this.#readiness() },
    (error) => this.#options.log.error({ error }, 'failed to collect metrics'),
  );
  #components: MonitoredComponents | 'starting' | 'stopping' = 'starting';
  #stopSampling: Cancel = () => undefined;

  private constructor(options: MetricsServerOptions) {
    this.#options = options;
  }

  /** Starts listening. Rejects if the address is in use. */
  static async start(options: MetricsServerOptions): Promise<MetricsServer> {
    const { host, port, metrics, log } = options;
    const metricsServer = new MetricsServer(options);
    const server = metricsServer.#server.listen({ host, port });
    await once(server, 'listening');
    // Accept errors, such as running out of file descriptors, are temporary.
    server.on('error', (error) => log.warn({ error }, 'metrics server failed to accept a connection'));
    metricsServer.#stopSampling = sampleLoopDelay(metrics.loopDelay);
    log.info({ address: metricsServer.address }, 'metrics server listening');
    return metricsServer;
  }

  /** The server's URL. It contains the actual port if port 0 was requested. */
  get address(): string {
    const { address, family, port } = this.#server.address() as AddressInfo; // A TCP server always returns an AddressInfo.
    return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
  }

  /** Attaches the components after they have started. Call the returned function before stopping them. */
  attach(components: MonitoredComponents): () => Promise<void> {
    this.#components = components;
    const { swarm } = components;
    const onCommit = (commit: Commit): void => {
      const isLeader = swarm.manager()?.leadership().role === 'leader';
      this.#options.metrics.restarts.record(commit, isLeader);
      if (isLeader) this.#options.metrics.recordTaskLatencies(commit);
    };
    const cancel = swarm.watchCommits(onCommit);
    return async () => {
      cancel();
      this.#components = 'stopping';
    };
  }

  async stop(): Promise<void> {
    this.#stopSampling();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  #health(): Problem {
    return healthProblem(this.#options.metrics.syncs.busyMs);
  }

  #readiness(): Problem {
    if (typeof this.#components === 'string') return `the daemon is ${this.#components}`;
    const { swarm } = this.#components;
    return readinessProblem(swarm.membership(), swarm.report());
  }

  async #engineInfo(): Promise<EngineInfo | undefined> {
    if (typeof this.#components === 'string') return undefined;
    try {
      return await this.#components.engine.info(AbortSignal.timeout(ENGINE_TIMEOUT_MS));
    } catch (error) {
      // Serve the other metrics anyway, because they matter most when the engine is down.
      this.#options.log.warn({ error }, 'failed to collect container engine metrics');
      return undefined;
    }
  }

  async #scrape(): Promise<string> {
    const { version, metrics } = this.#options;
    const engine = await this.#engineInfo();
    const components = typeof this.#components === 'string' ? undefined : this.#components;
    const usage = await components?.swarm
      .report()
      ?.readUsage?.()
      .catch((error: unknown) => {
        this.#options.log.warn({ error }, 'failed to collect resource usage metrics');
        return undefined;
      });
    const traffic = await components?.swarm
      .report()
      ?.readTraffic?.()
      .catch((error: unknown) => {
        this.#options.log.warn({ error }, 'failed to collect the metrics of the HTTP proxy');
        return undefined;
      });
    const responses = await components?.volumes?.readStandbys();
    const member = components?.swarm.report();
    const manager = member?.manager;
    const input = { version, metrics, isReady: this.#readiness() === undefined, member, engine, usage };
    return formatMetrics([
      ...nodeMetrics(input),
      ...clusterMetrics(input),
      ...(manager && responses ? standbyMetrics({ view: manager.view(), now: manager.storeNow(), responses }) : []),
      ...dockerMetrics(input),
      ...usageMetrics(input),
      ...trafficMetrics(traffic ?? []),
      ...logMetrics(components?.logCounters),
      ...retainedLogMetrics(components?.taskLogs),
    ]);
  }
}

/** The event loop's sampling interval. It detects any stall twice this long and uses about 0.1% of a CPU. */
const SAMPLE_INTERVAL_MS = 20;

/** Samples the event loop delay until canceled. */
function sampleLoopDelay(histogram: Histogram): Cancel {
  let timer: NodeJS.Timeout;
  const sample = (): void => {
    const due = performance.now() + SAMPLE_INTERVAL_MS;
    timer = setTimeout(() => {
      histogram.observe(Math.max(0, performance.now() - due) / 1000);
      sample();
    }, SAMPLE_INTERVAL_MS);
    timer.unref();
  };
  sample();
  return () => clearTimeout(timer);
}
