import type { Floor } from './api-cases.ts';
import { Client, type Json } from './client.ts';
import { inParallel } from './pool.ts';
import { command, image, stopSignal } from './workload.ts';

/** What the engine does best at once: creating and starting, and stopping and deleting. See docs/benchmarks.md. */
const BEST_CREATES = 4;
const BEST_REMOVALS = 8;
/** As the tasks' grace period. */
const GRACE_S = 10;

const LABEL = 'ruche.bench.floor';

interface Parallelism {
  readonly creates: number;
  readonly removals: number;
}

/** The workload's containers, made directly through the Engine API, without anything that decides, watches or remembers. */
export class DockerFloor implements Floor {
  readonly #client: Client;
  readonly #parallelism: Parallelism;
  #ids: readonly string[] = [];
  /** Stopped by a roll, and to be removed with the others. */
  #stopped: string[] = [];

  constructor(socket: string, parallelism: Parallelism = { creates: BEST_CREATES, removals: BEST_REMOVALS }) {
    this.#client = new Client(socket);
    this.#parallelism = parallelism;
  }

  async create(count: number): Promise<void> {
    this.#ids = await inParallel(Array.from({ length: count }), this.#parallelism.creates, async () =>
      this.#start(await this.#make()),
    );
  }

  async roll(parallelism: number): Promise<void> {
    const old = this.#ids;
    this.#ids = await inParallel(old, parallelism, async (id) => {
      const [made] = await Promise.all([this.#make(), this.#stop(id)]);
      return this.#start(made);
    });
    this.#stopped.push(...old);
  }

  async remove(): Promise<void> {
    const ids = [...this.#ids, ...this.#stopped];
    this.#ids = [];
    this.#stopped = [];
    const filters = encodeURIComponent(JSON.stringify({ label: [LABEL] }));
    const removed = inParallel(ids, this.#parallelism.removals, async (id) => {
      await this.#stop(id);
      await this.#client.call('DELETE', `/containers/${id}?force=1&v=1`);
    });
    // Watched all the while and over when a look shows none, as the case is: listing containers costs the engine something too.
    const gone = this.#client.until('the containers of the floor are gone', async () => {
      const left = await this.#client.call<readonly Json[]>('GET', `/containers/json?all=1&filters=${filters}`);
      return left.length === 0;
    });
    await Promise.all([removed, gone]);
  }

  close(): void {
    this.#client.close();
  }

  async #make(): Promise<string> {
    const body = { Image: image, Entrypoint: command, StopSignal: stopSignal, Labels: { [LABEL]: '' }, HostConfig: {} };
    return (await this.#client.call<{ readonly Id: string }>('POST', '/containers/create', body)).Id;
  }

  async #start(id: string): Promise<string> {
    await this.#client.call('POST', `/containers/${id}/start`);
    return id;
  }

  async #stop(id: string): Promise<void> {
    await this.#client.call('POST', `/containers/${id}/stop?t=${GRACE_S}`);
  }
}
