import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { type Agent, createAgent, fileStateStorage } from '../../src/agent/index.ts';
import type { Clock } from '../../src/base/index.ts';
import type { DesiredState, NodeId, ServiceId, TaskId, TaskState, TaskTemplate } from '../../src/model/index.ts';
import { type AssignedTask, type Assignments, type ManagerConnection, memoryTransport } from '../../src/rpc/index.ts';
import { MemoryTaskFiles } from '../../test/support/agent/memory-task-files.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { SimulatedEngine } from '../../test/support/engine/simulated/index.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const TASKS = 10_000;
const QUICK_TASKS = 2_000;
/** Tasks per assignment message, the same as managers send. */
const TASKS_PER_MESSAGE = 500;
/** Start parallelism, high enough that the engine does not limit the agent under test. */
const START_PARALLELISM = 64;
const IMAGE = 'busybox:latest';
const NODE = 'node1' as NodeId;
const SERVICE = 'service1' as ServiceId;

/**
 * Measures the agent's CPU cost on a node with many tasks, excluding the engine and the network. The state file is on
 * the local disk.
 */
export const bench: Bench = {
  name: 'agent',
  description: `one node with ${TASKS} tasks on the simulated engine; thread CPU time in ms`,
  async *run({ quick, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-agent-'));
    const node = new BusyNode(directory, signal);
    const count = quick ? QUICK_TASKS : TASKS;
    const isSelected = (name: string) => only === undefined || name.includes(only);
    const result = (name: string, samples: readonly number[]) =>
      summarize({ bench: 'agent', case: name, unit: 'ms' }, samples);
    try {
      await node.start();
      for (const [name, measure] of cases(node, count, quick ? 20 : 100)) {
        if (signal.aborted) return;
        progress(name);
        const { cpuTimes, maxLoopDelay } = await measure();
        if (signal.aborted) return;
        if (isSelected(name)) yield result(name, cpuTimes);
        if (maxLoopDelay !== undefined && isSelected(`${name}, max loop delay`))
          yield result(`${name}, max loop delay`, [maxLoopDelay]);
      }
    } finally {
      await node.stop();
      await rm(directory, { recursive: true, force: true });
    }
  },
};

interface Measurement {
  readonly cpuTimes: readonly number[];
  readonly maxLoopDelay?: number;
}

/** Returns the cases in order. Each case starts from the state that the previous one left. */
function cases(
  node: BusyNode,
  count: number,
  rounds: number,
): ReadonlyArray<readonly [string, () => Promise<Measurement>]> {
  const ids = Array.from({ length: count }, (_, at) => `task${String(at).padStart(21, '0')}` as TaskId);
  return [
    [`scale to ${count}`, () => node.measureOnce(() => node.assign(ids, 'running'))],
    [
      `add 1 task at ${count}`,
      () => node.measureRounds(rounds, (at) => node.assign([`more${at}` as TaskId], 'running')),
    ],
    [`1 task exits at ${count}`, () => node.measureRounds(rounds, (at) => node.exit(ids[at * 7] ?? ids[0]))],
    [`remove 1 task at ${count}`, () => node.measureRounds(rounds, (at) => node.remove([`more${at}` as TaskId]))],
    [`new session at ${count}`, () => node.measureOnce(() => node.newSession())],
    ['scale to 0', () => node.measureOnce(() => node.remove(ids))],
  ];
}

/** A clock that uses the system time and real timers. */
const clock: Clock = {
  now: () => Date.now(),
  after: (delayMs, wake) => {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

/** An agent on the simulated engine, plus a fake manager that sends assignments and waits for their results. */
class BusyNode {
  readonly #engine = new SimulatedEngine({
    clock,
    startParallelism: START_PARALLELISM,
    times: { describe: 0, find: 0, pull: 0, create: 0, start: 0, stop: 0, remove: 0, inspect: 0, list: 0 },
    behaviorFor: () => ({ stopMs: 1 }),
  });
  readonly #agent: Agent;
  readonly #signal: AbortSignal;
  readonly #tasks = new Map<TaskId, AssignedTask>();
  readonly #states = new Map<TaskId, TaskState>();
  #connection: ManagerConnection | undefined;
  #sessions = 0;
  #index = 1;
  #applied = 0;
  #onAgentMessage: () => void = () => undefined;

  /** Aborting `signal` ends all waits. */
  constructor(directory: string, signal: AbortSignal) {
    this.#signal = signal;
    this.#engine.addImage(IMAGE);
    const silent = () => undefined;
    this.#agent = createAgent({
      files: new MemoryTaskFiles(),
      nodeId: NODE,
      bootId: 'boot',
      clock,
      random: new SeededRandom(1),
      log: { debug: silent, info: silent, warn: silent, error: silent },
      engine: this.#engine,
      transport: memoryTransport((connection) => this.#accept(connection)),
      state: fileStateStorage(join(directory, 'agent')),
      prefersLocalImages: true,
    });
  }

  start(): Promise<void> {
    return this.#agent.start();
  }

  stop(): Promise<void> {
    return this.#agent.stop();
  }

  async assign(ids: readonly TaskId[], desired: DesiredState): Promise<void> {
    const tasks = ids.map((id) => buildTask(id, desired));
    for (const task of tasks) this.#tasks.set(task.ID, task);
    await this.#sendIncremental(tasks, []);
    await this.#waitForStates(ids, (state) => state === 'running');
  }

  /**
   * Removes tasks as a manager does: sets the desired state to `remove`, then unassigns the tasks once they have
   * stopped.
   */
  async remove(ids: readonly TaskId[]): Promise<void> {
    await this.#sendIncremental(
      ids.map((id) => buildTask(id, 'remove')),
      [],
    );
    await this.#waitForStates(ids, isTerminal);
    for (const id of ids) this.#tasks.delete(id);
    await this.#sendIncremental([], ids);
    await this.#waitFor(() => this.#applied === this.#index && this.#engine.containers().length === this.#tasks.size);
  }

  async exit(id: TaskId | undefined): Promise<void> {
    if (id === undefined) return;
    this.#engine.container(`web.1.${id}`)?.exit(3);
    await this.#waitForStates([id], isTerminal);
  }

  async newSession(): Promise<void> {
    const before = this.#sessions;
    this.#applied = 0;
    this.#connection?.close('the manager closed the connection');
    await this.#waitFor(() => this.#sessions > before && this.#applied === this.#index);
  }

  /** Runs `action` `count` times and returns the thread CPU time of each run. */
  async measureRounds(count: number, action: (round: number) => Promise<void>): Promise<Measurement> {
    const cpuTimes: number[] = [];
    for (let round = 0; round < count; round++) cpuTimes.push(await measureCpuMs(() => action(round)));
    return { cpuTimes };
  }

  /** Runs `action` once and returns its thread CPU time and the maximum event loop delay. */
  async measureOnce(action: () => Promise<void>): Promise<Measurement> {
    const delay = monitorEventLoopDelay({ resolution: 1 });
    delay.enable();
    const cpuMs = await measureCpuMs(action);
    delay.disable();
    return { cpuTimes: [cpuMs], maxLoopDelay: delay.max / 1e6 };
  }

  #accept(connection: ManagerConnection): void {
    this.#connection = connection;
    connection.onMessage((message) => {
      if (message.kind === 'openSession') {
        this.#sessions += 1;
        connection.send({ kind: 'session', version: 1, sessionId: `s${this.#sessions}`, heartbeatPeriodMs: 5000 });
        void this.#sendComplete();
      } else if (message.kind === 'heartbeat') connection.send({ kind: 'heartbeatAck', heartbeatPeriodMs: 5000 });
      else if (message.kind === 'applied') this.#applied = message.fence.index;
      else if (message.kind === 'statuses') {
        for (const { taskId, status } of message.statuses) this.#states.set(taskId, status.State);
        connection.send({ kind: 'statusesAck', batch: message.batch });
      }
      this.#onAgentMessage();
    });
  }

  async #sendComplete(): Promise<void> {
    const tasks = [...this.#tasks.values()];
    const chunks = Math.max(1, Math.ceil(tasks.length / TASKS_PER_MESSAGE));
    for (let at = 0; at < chunks; at++) {
      if (at > 0) await yieldToEventLoop();
      this.#send({
        kind: 'complete',
        fence: { epoch: 1, term: 1, index: this.#index },
        chunk: { number: at + 1, isLast: at === chunks - 1 },
        tasks: tasks.slice(at * TASKS_PER_MESSAGE, (at + 1) * TASKS_PER_MESSAGE),
        removedTasks: [],
        templates: at === 0 ? [template] : [],
        removedTemplates: [],
      });
    }
  }

  /** Resolves when the agent has reported a matching state for every task. */
  #waitForStates(ids: readonly TaskId[], isReached: (state: TaskState | undefined) => boolean): Promise<void> {
    const waiting = new Set(ids);
    return this.#waitFor(() => {
      // Stop at the first task that does not match. Scanning all tasks on every poll would distort the measurement.
      for (const id of waiting) {
        if (!isReached(this.#states.get(id))) return false;
        waiting.delete(id);
      }
      return true;
    });
  }

  /** Sends an incremental update, one message per event loop iteration, as the dispatcher does. */
  async #sendIncremental(tasks: readonly AssignedTask[], removedTasks: readonly TaskId[]): Promise<void> {
    const appliesTo = { epoch: 1, term: 1, index: this.#index };
    this.#index += 1;
    const reached = { ...appliesTo, index: this.#index };
    const length = Math.max(tasks.length, removedTasks.length);
    for (let from = 0; from === 0 || from < length; from += TASKS_PER_MESSAGE) {
      if (from > 0) await yieldToEventLoop();
      this.#send({
        kind: 'incremental',
        appliesTo,
        fence: from + TASKS_PER_MESSAGE >= length ? reached : appliesTo,
        tasks: tasks.slice(from, from + TASKS_PER_MESSAGE),
        removedTasks: removedTasks.slice(from, from + TASKS_PER_MESSAGE),
        templates: [],
        removedTemplates: [],
      });
    }
  }

  #send(assignments: Assignments): void {
    this.#connection?.send({ kind: 'assignments', assignments });
  }

  /**
   * Resolves when `probe` returns true. Checks after agent messages, and also periodically because some engine changes
   * cause no message.
   */
  #waitFor(probe: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      let isScheduled = false;
      const check = () => {
        isScheduled = false;
        if (!this.#signal.aborted && !probe()) return;
        clearInterval(timer);
        this.#onAgentMessage = () => undefined;
        resolve();
      };
      this.#onAgentMessage = () => {
        // Coalesce checks, so that thousands of status batches do not each trigger a scan of the tasks.
        if (!isScheduled) setTimeout(check, POLL_MS);
        isScheduled = true;
      };
      const timer = setInterval(check, 10 * POLL_MS);
      check();
    });
  }
}

const yieldToEventLoop = () => new Promise((resolve) => setImmediate(resolve));

/** Delay between an agent message and the next check, in milliseconds. */
const POLL_MS = 2;

/** Returns the CPU time that this thread used during `action`, in milliseconds. */
async function measureCpuMs(action: () => Promise<void>): Promise<number> {
  const before = process.threadCpuUsage();
  await action();
  const { user, system } = process.threadCpuUsage(before);
  return (user + system) / 1000;
}

function buildTask(ID: TaskId, DesiredState: DesiredState): AssignedTask {
  const Status = {
    Timestamp: '2026-01-01T00:00:00Z',
    State: 'assigned',
    Message: 'scheduler assigned task to node',
  } as const;
  return { ID, ServiceID: SERVICE, Slot: 1, NodeID: NODE, SpecVersion: 1, DesiredState, Status };
}

const template: TaskTemplate = {
  ServiceID: SERVICE,
  SpecVersion: 1,
  ServiceName: 'web',
  Spec: { ContainerSpec: { Image: IMAGE } },
  Internal: { Revision: 1 },
};

function isTerminal(state: TaskState | undefined): boolean {
  return state === 'shutdown' || state === 'failed' || state === 'complete';
}
