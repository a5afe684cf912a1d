import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../src/base/index.ts';
import { launchManagers, type Managers } from '../managers/launch.ts';
import { kill, processorMs } from '../managers/processes.ts';
import type { CrowdStart, FromCrowd } from './fake-agents.ts';
import type { Order, Report } from './manager.ts';

/** Processes that play agents. */
const CROWDS = 2;

type Counts = Omit<Extract<FromCrowd, { kind: 'count' }>, 'kind'>;

/** How the leader did for some time. */
export interface Led extends Pick<Report, 'loopDelay'> {
  /** In a second, ms. */
  readonly processor: number;
}

/** Three managers and thousands of agents, in processes of their own. */
export class Swarm {
  readonly #directory: string;
  readonly #signal: AbortSignal;
  readonly #crowds: ChildProcess[] = [];
  readonly #counts = new Map<ChildProcess, Counts>();
  #managers: Managers | undefined;
  #onCount: () => void = () => undefined;

  private constructor(directory: string, signal: AbortSignal) {
    this.#directory = directory;
    this.#signal = signal;
  }

  /** Managers that know so many nodes, none of which is connected. Leaves nothing behind when it rejects. */
  static async begin(agents: number, signal: AbortSignal): Promise<Swarm> {
    const swarm = new Swarm(await mkdtemp(join(tmpdir(), 'ruche-bench-agents-')), signal);
    try {
      await swarm.#begin(agents);
      return swarm;
    } catch (error) {
      await swarm.close();
      throw error;
    }
  }

  async #begin(agents: number): Promise<void> {
    this.#managers = await launchManagers(this.#directory, join(import.meta.dirname, 'manager.ts'));
    const { cluster, addresses, processes } = this.#managers;
    await Promise.all(processes.map((manager) => once(manager, 'message', { signal: this.#signal })));
    const count = Math.ceil(agents / CROWDS);
    for (let first = 0; first < agents; first += count) {
      const crowd = fork(join(import.meta.dirname, 'fake-agents.ts'), { detached: true });
      this.#crowds.push(crowd);
      const size = Math.min(count, agents - first);
      crowd.send({ cluster, managers: addresses, count: size } satisfies CrowdStart);
    }
    for (const made of await Promise.all(this.#crowds.map((crowd) => this.#hear(crowd)))) {
      assert(made.kind === 'made', 'a crowd tells of its nodes first');
      await this.#order(processes[0], { kind: 'admit', nodes: made.nodes });
    }
  }

  /** Resolves when all agents have a session. */
  async connect(agents: number): Promise<void> {
    for (const crowd of this.#crowds) {
      crowd.on('message', (message: FromCrowd) => {
        if (message.kind === 'count') this.#counts.set(crowd, message);
        this.#onCount();
      });
      crowd.send('connect');
    }
    await this.#reached('sessions', agents);
  }

  /** Resolves when as many tasks of a new service have reached their agents. */
  async run(tasks: number): Promise<void> {
    const before = this.#total('tasks');
    await this.#order(this.#managers?.processes[0], { kind: 'run', tasks });
    await this.#reached('tasks', before + tasks);
  }

  /** How the leader does while `work` goes on. */
  async watch(work: () => Promise<void>): Promise<Led> {
    const leader = await this.#leader();
    const startedAt = performance.now();
    const before = processorMs(leader);
    await work();
    const processor = ((processorMs(leader) - before) / (performance.now() - startedAt)) * 1_000;
    const { isLeader, loopDelay } = await this.#order(leader, { kind: 'report' });
    if (!isLeader) throw new Error('another manager took the lead meanwhile');
    return { processor, loopDelay };
  }

  pause(ms: number): Promise<void> {
    return delay(ms, undefined, { signal: this.#signal });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#crowds, ...(this.#managers?.processes ?? [])].map(kill));
    await rm(this.#directory, { recursive: true });
  }

  async #leader(): Promise<ChildProcess> {
    for (;;) {
      for (const manager of this.#managers?.processes ?? [])
        if ((await this.#order(manager, { kind: 'report' })).isLeader) return manager;
      await this.pause(100);
    }
  }

  #reached(what: keyof Counts, count: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop = () => reject(this.#signal.reason);
      this.#signal.addEventListener('abort', stop, { once: true });
      this.#onCount = () => {
        if (this.#total(what) < count) return;
        this.#signal.removeEventListener('abort', stop);
        resolve();
      };
      this.#onCount();
    });
  }

  #total(what: keyof Counts): number {
    return [...this.#counts.values()].reduce((sum, counts) => sum + counts[what], 0);
  }

  async #order(manager: ChildProcess | undefined, order: Order): Promise<Report> {
    assert(manager, 'there are managers');
    manager.send(order);
    const [report] = await once(manager, 'message', { signal: this.#signal });
    return report;
  }

  async #hear(crowd: ChildProcess): Promise<FromCrowd> {
    const [message] = await once(crowd, 'message', { signal: this.#signal });
    return message;
  }
}
