import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import type { EngineInfo, SwarmMembership } from '../../api/index.ts';
import type { Cancel } from '../../base/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { MemberReport } from '../../node/index.ts';
import type { Commit } from '../../store/index.ts';
import type { Log } from '../log.ts';
import { clusterMetrics } from './cluster-metrics.ts';
import { dockerMetrics } from './docker-metrics.ts';
import type { Histogram } from './histogram.ts';
import { createWatchServer } from './http.ts';
import type { Measures } from './measures.ts';
import { nodeMetrics } from './node-metrics.ts';
import { healthProblem, type Problem, readinessProblem } from './readiness.ts';
import { formatMetrics } from './text-format.ts';

/** An engine that takes longer counts as down for this answer, ms: Prometheus gives up after 10 s unless it is told otherwise. */
const ENGINE_TIMEOUT_MS = 3_000;

/** The parts of a daemon that are looked at. */
export interface WatchedParts {
  readonly swarm: {
    membership(): SwarmMembership;
    report(): MemberReport | undefined;
    manager(): Manager | undefined;
    watchCommits(listener: (commit: Commit) => void): Cancel;
  };
  readonly engine: { info(signal: AbortSignal): Promise<EngineInfo> };
}

export interface WatchOptions {
  readonly host: string;
  readonly port: number;
  readonly version: string;
  readonly measures: Measures;
  readonly log: Log;
}

/**
 * The listener of those who watch over a daemon. It answers from the first moment on: a start that takes long, or hangs, shows as a node that
 * is not ready.
 */
export class DaemonWatch {
  readonly #options: WatchOptions;
  readonly #server = createWatchServer(
    { metrics: () => this.#metrics(), health: () => this.#health(), readiness: () => this.#readiness() },
    (error) => this.#options.log.error({ error }, 'metrics not told'),
  );
  #parts: WatchedParts | 'starting' | 'stopping' = 'starting';
  #stopLooking: Cancel = () => undefined;

  private constructor(options: WatchOptions) {
    this.#options = options;
  }

  /** Rejects when the port is taken. */
  static async start(options: WatchOptions): Promise<DaemonWatch> {
    const { host, port, measures, log } = options;
    const watch = new DaemonWatch(options);
    const server = watch.#server.listen({ host, port });
    await once(server, 'listening');
    // Without descriptors a connection can't be accepted, and others can later.
    server.on('error', (error) => log.warn({ error }, 'metrics not served'));
    watch.#stopLooking = watchLoopDelay(measures.loopDelay);
    log.info({ address: watch.address }, 'metrics served');
    return watch;
  }

  /** With the port that was chosen where 0 was asked for. */
  get address(): string {
    const { address, family, port } = this.#server.address() as AddressInfo; // a TCP listener's address is one
    return `http://${family === 'IPv6' ? `[${address}]` : address}:${port}`;
  }

  /** To be called once they have started; and what it returns before they are stopped. */
  look(parts: WatchedParts): () => Promise<void> {
    this.#parts = parts;
    const { swarm } = parts;
    const noteTasks = (commit: Commit): void => {
      if (swarm.manager()?.leadership().role === 'leader') this.#options.measures.noteTasks(commit);
    };
    const cancel = swarm.watchCommits(noteTasks);
    return async () => {
      cancel();
      this.#parts = 'stopping';
    };
  }

  async stop(): Promise<void> {
    this.#stopLooking();
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  #health(): Problem {
    return healthProblem(this.#options.measures.syncs.busyMs);
  }

  #readiness(): Problem {
    if (typeof this.#parts === 'string') return `the daemon is ${this.#parts}`;
    const { swarm } = this.#parts;
    return readinessProblem(swarm.membership(), swarm.report());
  }

  async #engineInfo(): Promise<EngineInfo | undefined> {
    if (typeof this.#parts === 'string') return undefined;
    try {
      return await this.#parts.engine.info(AbortSignal.timeout(ENGINE_TIMEOUT_MS));
    } catch (error) {
      // The others are wanted all the more then.
      this.#options.log.warn({ error }, 'metrics without those of the container engine');
      return undefined;
    }
  }

  async #metrics(): Promise<string> {
    const { version, measures } = this.#options;
    const engine = await this.#engineInfo();
    const member = typeof this.#parts === 'string' ? undefined : this.#parts.swarm.report();
    const facts = { version, measures, isReady: this.#readiness() === undefined, member, engine };
    return formatMetrics([...nodeMetrics(facts), ...clusterMetrics(facts), ...dockerMetrics(facts)]);
  }
}

/** Between two looks, ms: a stall of twice as long is seen for certain, and looking takes a thousandth of a processor. */
const LOOK_MS = 20;

/** Looks by how much the event loop is late, until cancelled. */
function watchLoopDelay(histogram: Histogram): Cancel {
  let timer: NodeJS.Timeout;
  const look = (): void => {
    const due = performance.now() + LOOK_MS;
    timer = setTimeout(() => {
      histogram.observe(Math.max(0, performance.now() - due) / 1000);
      look();
    }, LOOK_MS);
    timer.unref();
  };
  look();
  return () => clearTimeout(timer);
}
