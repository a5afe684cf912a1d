import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../src/base/index.ts';
import { launchManagers, type Managers } from '../managers/launch.ts';
import { cpuMs, kill } from '../managers/processes.ts';
import type { AgentPoolMessage, AgentPoolOptions } from './fake-agents.ts';
import type { Command, Report } from './manager.ts';

/** The number of processes that simulate agents. */
const AGENT_POOLS = 2;

type Counts = Omit<Extract<AgentPoolMessage, { kind: 'count' }>, 'kind'>;

/** The leader's load during a measurement. */
export interface LeaderLoad extends Pick<Report, 'loopDelay'> {
  /** CPU time in milliseconds per second. */
  readonly cpuMs: number;
}

/** Three managers and thousands of fake agents, running in child processes. */
export class Swarm {
  readonly #directory: string;
  readonly #signal: AbortSignal;
  readonly #pools: ChildProcess[] = [];
  readonly #counts = new Map<ChildProcess, Counts>();
  #managers: Managers | undefined;
  #onCount: () => void = () => undefined;

  private constructor(directory: string, signal: AbortSignal) {
    this.#directory = directory;
    this.#signal = signal;
  }

  /** Starts the managers and registers `agents` nodes without connecting them. Cleans up on failure. */
  static async start(agents: number, signal: AbortSignal): Promise<Swarm> {
    const swarm = new Swarm(await mkdtemp(join(tmpdir(), 'ruche-bench-agents-')), signal);
    try {
      await swarm.#start(agents);
      return swarm;
    } catch (error) {
      await swarm.close();
      throw error;
    }
  }

  async #start(agents: number): Promise<void> {
    this.#managers = await launchManagers(this.#directory, join(import.meta.dirname, 'manager.ts'));
    const { cluster, addresses, processes } = this.#managers;
    await Promise.all(processes.map((manager) => once(manager, 'message', { signal: this.#signal })));
    const count = Math.ceil(agents / AGENT_POOLS);
    for (let first = 0; first < agents; first += count) {
      const pool = fork(join(import.meta.dirname, 'fake-agents.ts'), { detached: true });
      this.#pools.push(pool);
      const size = Math.min(count, agents - first);
      pool.send({ cluster, managers: addresses, count: size } satisfies AgentPoolOptions);
    }
    for (const created of await Promise.all(this.#pools.map((pool) => this.#receive(pool)))) {
      assert(created.kind === 'created', 'the first message from an agent pool lists its nodes');
      await this.#sendCommand(processes[0], { kind: 'admit', nodes: created.nodes });
    }
  }

  /** Connects the agents and resolves when all of them have a session. */
  async connect(agents: number): Promise<void> {
    for (const pool of this.#pools) {
      pool.on('message', (message: AgentPoolMessage) => {
        if (message.kind === 'count') this.#counts.set(pool, message);
        this.#onCount();
      });
      pool.send('connect');
    }
    await this.#waitForCount('sessions', agents);
  }

  /** Creates a service with `tasks` replicas and resolves when the agents have received all of them. */
  async run(tasks: number): Promise<void> {
    const before = this.#total('tasks');
    await this.#sendCommand(this.#managers?.processes[0], { kind: 'run', tasks });
    await this.#waitForCount('tasks', before + tasks);
  }

  /** Measures the leader's load while `work` runs. */
  async measureLeader(work: () => Promise<void>): Promise<LeaderLoad> {
    const leader = await this.#leader();
    const startedAt = performance.now();
    const before = cpuMs(leader);
    await work();
    const cpuMsPerSecond = ((cpuMs(leader) - before) / (performance.now() - startedAt)) * 1_000;
    const { isLeader, loopDelay } = await this.#sendCommand(leader, { kind: 'report' });
    if (!isLeader) throw new Error('the leader changed during the measurement');
    return { cpuMs: cpuMsPerSecond, loopDelay };
  }

  pause(ms: number): Promise<void> {
    return delay(ms, undefined, { signal: this.#signal });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#pools, ...(this.#managers?.processes ?? [])].map(kill));
    await rm(this.#directory, { recursive: true });
  }

  async #leader(): Promise<ChildProcess> {
    for (;;) {
      for (const manager of this.#managers?.processes ?? [])
        if ((await this.#sendCommand(manager, { kind: 'report' })).isLeader) return manager;
      await this.pause(100);
    }
  }

  #waitForCount(counter: keyof Counts, count: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop = () => reject(this.#signal.reason);
      this.#signal.addEventListener('abort', stop, { once: true });
      this.#onCount = () => {
        if (this.#total(counter) < count) return;
        this.#signal.removeEventListener('abort', stop);
        resolve();
      };
      this.#onCount();
    });
  }

  #total(counter: keyof Counts): number {
    return [...this.#counts.values()].reduce((sum, counts) => sum + counts[counter], 0);
  }

  async #sendCommand(manager: ChildProcess | undefined, command: Command): Promise<Report> {
    assert(manager, 'the managers have been launched');
    manager.send(command);
    const [report] = await once(manager, 'message', { signal: this.#signal });
    return report;
  }

  async #receive(pool: ChildProcess): Promise<AgentPoolMessage> {
    const [message] = await once(pool, 'message', { signal: this.#signal });
    return message;
  }
}
