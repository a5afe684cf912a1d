import { setTimeout as delay } from 'node:timers/promises';
import type { LargeCluster } from './large-cluster.ts';

const WRITE_INTERVAL_MS = 500;

/** Creates configs through each manager in turn, and later checks that every acknowledged one exists. */
export class WriteProbe {
  /** The time between consecutive acknowledged writes, in milliseconds. */
  readonly gapsMs: number[] = [];
  readonly #cluster: LargeCluster;
  readonly #acknowledged: string[] = [];
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(cluster: LargeCluster) {
    this.#cluster = cluster;
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Returns the number of acknowledged writes. Throws if a running manager is missing one of them. */
  async verify(): Promise<number> {
    if (this.#acknowledged.length === 0) throw new Error('no write was acknowledged');
    for (const host of this.#cluster.managers) {
      const stored = new Set(await this.#cluster.docker('config ls --format {{.Name}}', { host }));
      const lost = this.#acknowledged.filter((name) => !stored.has(name));
      if (lost.length > 0) throw new Error(`${host.name} is missing acknowledged writes: ${lost.join(', ')}`);
    }
    return this.#acknowledged.length;
  }

  async #run(): Promise<void> {
    let acknowledgedAt = performance.now();
    for (let number = 0; !this.#isStopped; number++) {
      const { managers } = this.#cluster;
      const name = `probe${number}`;
      const host = managers[number % managers.length];
      // A write may fail while there is no leader. Its outcome is then unknown, so it is not checked.
      const [result] = await Promise.allSettled([
        this.#cluster.docker(`config create ${name} -`, { host, input: name }),
      ]);
      if (result.status === 'fulfilled') {
        this.#acknowledged.push(name);
        this.gapsMs.push(performance.now() - acknowledgedAt);
        acknowledgedAt = performance.now();
      }
      await delay(WRITE_INTERVAL_MS);
    }
  }
}
