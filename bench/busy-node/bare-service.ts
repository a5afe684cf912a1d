import { succeed } from '../../test/support/command.ts';
import type { NetworkNamespace } from '../../test/support/network-namespace.ts';
import type { BaselineContainer, EmbeddedBaseline } from '../lifecycle/embedded-baseline.ts';
import { inParallel } from '../lifecycle/pool.ts';
import { range } from '../sweep/services.ts';
import { BareNetworks, PUBLISHED_PORT } from './bare-networks.ts';

/** The concurrency that gives the highest container throughput on two CPUs. */
const CONCURRENCY = 4;

/** A service with an overlay network and a published port, run with runc and without an orchestrator. */
export class BareService {
  readonly #runc: EmbeddedBaseline;
  readonly #host: NetworkNamespace;
  readonly #networks: BareNetworks;
  /** The running containers by task number, oldest first. */
  readonly #containers = new Map<number, BaselineContainer>();
  #nextTask = 0;

  /** @param host The namespace in which the port is published. */
  constructor(runc: EmbeddedBaseline, host: NetworkNamespace) {
    this.#runc = runc;
    this.#host = host;
    this.#networks = new BareNetworks(host, runc.launcher);
  }

  /** Links all tasks in one change, starts them, and adds them to the load balancers in a second change. */
  async start(replicas: number): Promise<void> {
    await this.#startTasks(await this.#linkTasks(replicas));
    await this.#networks.apply();
  }

  /**
   * Replaces all tasks in groups. One change per group links its new tasks, takes its old ones out of the load balancers
   * and adds the previous group's to them. The old containers then stop before the new ones start.
   */
  async update(parallelism: number): Promise<void> {
    const remaining = [...this.#containers.keys()];
    while (remaining.length > 0) {
      const old = remaining.splice(0, parallelism);
      for (const task of old) this.#networks.serving.delete(task);
      const replacements = await this.#linkTasks(old.length);
      await this.#stopTasks(old);
      await this.#startTasks(replacements);
    }
    await this.#networks.apply();
  }

  /** Throws unless a container accepts a connection to the published port. */
  async assertServing(): Promise<void> {
    const [program = '', ...prefix] = this.#host.nsenterPrefix;
    const connect = ['busybox', 'nc', '-w', '10', this.#host.host ?? '', String(PUBLISHED_PORT)];
    await succeed(program, [...prefix, ...connect], { input: '' });
  }

  async remove(): Promise<void> {
    await this.#stopTasks([...this.#containers.keys()]);
    await this.#networks.clear();
    this.#nextTask = 0;
  }

  async #linkTasks(count: number): Promise<readonly number[]> {
    const tasks = range(this.#nextTask, this.#nextTask + count);
    this.#nextTask += count;
    await this.#networks.add(tasks);
    await this.#networks.apply();
    return tasks;
  }

  async #startTasks(tasks: readonly number[]): Promise<void> {
    await inParallel(tasks, CONCURRENCY, async (task) => {
      this.#containers.set(task, await this.#runc.startIn(this.#networks.namespacePath(task)));
      this.#networks.serving.add(task);
    });
  }

  async #stopTasks(tasks: readonly number[]): Promise<void> {
    await inParallel(tasks, CONCURRENCY, async (task) => {
      const container = this.#containers.get(task);
      this.#containers.delete(task);
      if (container !== undefined) await this.#runc.removeContainer(container);
    });
    await this.#networks.remove(tasks);
  }
}
