import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '../lifecycle/client.ts';
import type { Bench } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';
import { UNENCRYPTED } from '../unencrypted.ts';

const REPLICAS = 10_000;
const QUICK_REPLICAS = 2_000;

/** Interval between API requests while the service scales, in milliseconds. */
const PROBE_MS = 20;

/**
 * Measures scaling a service on one node from zero to thousands of replicas and back. The simulated containers take
 * almost no time.
 */
export const bench: Bench = {
  name: 'scale',
  description: `scale a service on one simulated node from 0 to ${REPLICAS} replicas (${QUICK_REPLICAS} with --quick) and back, in ms`,
  async *run({ quick, progress, signal }) {
    const replicas = quick ? QUICK_REPLICAS : REPLICAS;
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-scale-'));
    const socket = join(directory, 'api.sock');
    const node = fork(join(import.meta.dirname, '../scale/node.ts'), [directory, socket], { stdio: 'inherit' });
    try {
      await once(node, 'message');
      const target = new ScaleTarget(socket, node);
      await target.start();
      progress('up');
      yield* target.scale(replicas, `up to ${replicas}`, signal);
      progress('down');
      yield* target.scale(0, `down from ${replicas}`, signal);
      await target.close();
    } finally {
      node.kill('SIGKILL');
      await rm(directory, { recursive: true, force: true });
    }
  },
};

interface Service {
  readonly ServiceStatus: { readonly RunningTasks: number };
}

interface LoopReport {
  readonly p99: number;
  readonly max: number;
}

class ScaleTarget {
  readonly #client: Client;
  readonly #node: ChildProcess;
  #id = '';

  constructor(socket: string, node: ChildProcess) {
    this.#client = new Client(socket);
    this.#node = node;
  }

  async start(): Promise<void> {
    await this.#client.call('POST', '/swarm/init', {
      ListenAddr: '127.0.0.1:2377',
      AdvertiseAddr: '127.0.0.1',
      Spec: UNENCRYPTED,
    });
    const { ID } = await this.#client.call<{ readonly ID: string }>('POST', '/services/create', spec(0));
    this.#id = ID;
  }

  /**
   * Scales the service and waits until all tasks are running or removed. Polls the API in the meantime, as users do.
   */
  async *scale(replicas: number, name: string, signal: AbortSignal): AsyncGenerator<Result> {
    await this.#readLoopDelay();
    const path = `/services/${this.#id}`;
    const { Version } = await this.#client.call<{ readonly Version: { readonly Index: number } }>('GET', path);
    const startedAt = performance.now();
    await this.#client.call('POST', `${path}/update?version=${Version.Index}`, spec(replicas));
    const latencies: number[] = [];
    const timedGet = async <T>(url: string): Promise<T> => {
      const sentAt = performance.now();
      const response = await this.#client.call<T>('GET', url);
      latencies.push(performance.now() - sentAt);
      return response;
    };
    while (!signal.aborted) {
      for (const other of [path, '/nodes', '/info']) {
        await timedGet(other);
        await pause();
      }
      if (await this.#hasConverged(await timedGet<readonly Service[]>('/services?status=true'), replicas)) break;
      await pause();
    }
    const elapsedMs = performance.now() - startedAt;
    const loop = await this.#readLoopDelay();
    const result = (suffix: string, unit: Result['unit'], samples: readonly number[]) =>
      summarize({ bench: 'scale', case: `${name}${suffix}`, unit }, samples);
    yield result('', 'ms', [elapsedMs]);
    yield result(': API latency', 'ms', latencies);
    yield result(': event loop delay', 'ms', [loop.p99, loop.max]);
  }

  async close(): Promise<void> {
    this.#client.close();
    this.#node.send('stop');
    await once(this.#node, 'exit');
  }

  async #hasConverged(services: readonly Service[], replicas: number): Promise<boolean> {
    if (services[0]?.ServiceStatus.RunningTasks !== replicas) return false;
    if (replicas > 0) return true;
    return (await this.#client.call<readonly unknown[]>('GET', '/tasks')).length === 0;
  }

  async #readLoopDelay(): Promise<LoopReport> {
    this.#node.send('report');
    const [report] = await once(this.#node, 'message');
    return report;
  }
}

const pause = () => new Promise((resolve) => setTimeout(resolve, PROBE_MS));

const spec = (replicas: number) => ({
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
  Mode: { Replicated: { Replicas: replicas } },
});
