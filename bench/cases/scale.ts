import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '../lifecycle/client.ts';
import type { Bench } from '../runner/bench.ts';
import { type Result, summarise } from '../runner/statistics.ts';

const REPLICAS = 10_000;
const QUICK_REPLICAS = 2_000;

/** Between two questions to the API while the service changes, ms. */
const PROBE_MS = 20;

/** What one node does when a service grows from nothing to thousands of replicas and back; containers cost nothing here. */
export const bench: Bench = {
  name: 'scale',
  about: `a service of one simulated node from 0 to ${REPLICAS} replicas (${QUICK_REPLICAS} with --quick) and back, ms`,
  async *run({ quick, host, progress, signal }) {
    if (host !== undefined) return;
    const replicas = quick ? QUICK_REPLICAS : REPLICAS;
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-scale-'));
    const socket = join(directory, 'api.sock');
    const node = fork(join(import.meta.dirname, '../scale/node.ts'), [directory, socket], { stdio: 'inherit' });
    try {
      await once(node, 'message');
      const world = new World(socket, node);
      await world.begin();
      progress('up');
      yield* world.scale(replicas, `up to ${replicas}`, signal);
      progress('down');
      yield* world.scale(0, `down from ${replicas}`, signal);
      await world.close();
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

class World {
  readonly #client: Client;
  readonly #node: ChildProcess;
  #id = '';

  constructor(socket: string, node: ChildProcess) {
    this.#client = new Client(socket);
    this.#node = node;
  }

  async begin(): Promise<void> {
    await this.#client.call('POST', '/swarm/init', { ListenAddr: '127.0.0.1:2377', AdvertiseAddr: '127.0.0.1' });
    const { ID } = await this.#client.call<{ readonly ID: string }>('POST', '/services/create', spec(0));
    this.#id = ID;
  }

  /** Changes the number and waits until all tasks run, or are gone; asks the API meanwhile, as people do. */
  async *scale(replicas: number, name: string, signal: AbortSignal): AsyncGenerator<Result> {
    await this.#loop();
    const path = `/services/${this.#id}`;
    const { Version } = await this.#client.call<{ readonly Version: { readonly Index: number } }>('GET', path);
    const startedAt = performance.now();
    await this.#client.call('POST', `${path}/update?version=${Version.Index}`, spec(replicas));
    const answers: number[] = [];
    const ask = async <T>(asked: string): Promise<T> => {
      const askedAt = performance.now();
      const answer = await this.#client.call<T>('GET', asked);
      answers.push(performance.now() - askedAt);
      return answer;
    };
    while (!signal.aborted) {
      for (const other of [path, '/nodes', '/info']) {
        await ask(other);
        await pause();
      }
      if (await this.#isThere(await ask<readonly Service[]>('/services?status=true'), replicas)) break;
      await pause();
    }
    const took = performance.now() - startedAt;
    const loop = await this.#loop();
    const result = (what: string, unit: Result['unit'], samples: readonly number[]) =>
      summarise({ bench: 'scale', case: `${name}${what}`, unit }, samples);
    yield result('', 'ms', [took]);
    yield result(': API answers', 'ms', answers);
    yield result(': event loop held', 'ms', [loop.p99, loop.max]);
  }

  async close(): Promise<void> {
    this.#client.close();
    this.#node.send('stop');
    await once(this.#node, 'exit');
  }

  async #isThere(services: readonly Service[], replicas: number): Promise<boolean> {
    if (services[0]?.ServiceStatus.RunningTasks !== replicas) return false;
    if (replicas > 0) return true;
    return (await this.#client.call<readonly unknown[]>('GET', '/tasks')).length === 0;
  }

  async #loop(): Promise<LoopReport> {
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
