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
import { type Result, summarise } from '../runner/statistics.ts';

const TASKS = 10_000;
const QUICK_TASKS = 2_000;
/** Of one message; as managers send them. */
const MESSAGE_TASKS = 500;
/** An engine without limits of its own: what is measured is the agent. */
const AT_ONCE = 64;
const IMAGE = 'busybox:latest';
const NODE = 'node1' as NodeId;
const SERVICE = 'service1' as ServiceId;

/** What a node of many tasks costs its daemon, without engine and network. The state file is on this machine's disk. */
export const bench: Bench = {
  name: 'agent',
  about: `one node with ${TASKS} tasks on the simulated engine, ms of one thread's work`,
  async *run({ quick, host, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    if (host !== undefined) return;
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-agent-'));
    const node = new BusyNode(directory, signal);
    const count = quick ? QUICK_TASKS : TASKS;
    const wanted = (name: string) => only === undefined || name.includes(only);
    const result = (name: string, samples: readonly number[]) =>
      summarise({ bench: 'agent', case: name, unit: 'ms' }, samples);
    try {
      await node.start();
      for (const [name, measure] of cases(node, count, quick ? 20 : 100)) {
        if (signal.aborted) return;
        progress(name);
        const { busy, longest } = await measure();
        if (signal.aborted) return;
        if (wanted(name)) yield result(name, busy);
        if (longest !== undefined && wanted(`${name}, longest turn`)) yield result(`${name}, longest turn`, [longest]);
      }
    } finally {
      await node.stop();
      await rm(directory, { recursive: true, force: true });
    }
  },
};

interface Measured {
  readonly busy: readonly number[];
  readonly longest?: number;
}

/** Each goes on where the one before it ended. */
function cases(
  node: BusyNode,
  count: number,
  rounds: number,
): ReadonlyArray<readonly [string, () => Promise<Measured>]> {
  const ids = Array.from({ length: count }, (_, at) => `task${String(at).padStart(21, '0')}` as TaskId);
  return [
    [`scale to ${count}`, () => node.turns(() => node.assign(ids, 'running'))],
    [`one more at ${count}`, () => node.rounds(rounds, (at) => node.assign([`more${at}` as TaskId], 'running'))],
    [`one exit at ${count}`, () => node.rounds(rounds, (at) => node.exit(ids[at * 7] ?? ids[0]))],
    [`one removed at ${count}`, () => node.rounds(rounds, (at) => node.remove([`more${at}` as TaskId]))],
    [`new session at ${count}`, () => node.turns(() => node.newSession())],
    ['scale to 0', () => node.turns(() => node.remove(ids))],
  ];
}

/** This machine's time; alarms as a daemon sets them. */
const clock: Clock = {
  now: () => Date.now(),
  after: (delayMs, wake) => {
    const timer = setTimeout(wake, delayMs);
    return () => clearTimeout(timer);
  },
};

/** An agent with its engine, and a manager that sends what it is told to and waits for what comes of it. */
class BusyNode {
  readonly #engine = new SimulatedEngine({
    clock,
    startParallelism: AT_ONCE,
    times: { describe: 0, find: 0, pull: 0, create: 0, start: 0, stop: 0, remove: 0, inspect: 0, list: 0 },
    behave: () => ({ stopMs: 1 }),
  });
  readonly #agent: Agent;
  readonly #signal: AbortSignal;
  readonly #held = new Map<TaskId, AssignedTask>();
  readonly #states = new Map<TaskId, TaskState>();
  #connection: ManagerConnection | undefined;
  #sessions = 0;
  #index = 1;
  #applied = 0;
  #onNews: () => void = () => undefined;

  /** Once `signal` is aborted nothing is waited for. */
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
    const tasks = ids.map((id) => assigned(id, desired));
    for (const task of tasks) this.#held.set(task.ID, task);
    await this.#increment(tasks, []);
    await this.#reached(ids, (state) => state === 'running');
  }

  /** As a manager does it: desired `remove`, and withdrawn once they have ended. */
  async remove(ids: readonly TaskId[]): Promise<void> {
    await this.#increment(
      ids.map((id) => assigned(id, 'remove')),
      [],
    );
    await this.#reached(ids, isEnded);
    for (const id of ids) this.#held.delete(id);
    await this.#increment([], ids);
    await this.#until(() => this.#applied === this.#index && this.#engine.containers().length === this.#held.size);
  }

  async exit(id: TaskId | undefined): Promise<void> {
    if (id === undefined) return;
    this.#engine.container(`web.1.${id}`)?.end(3);
    await this.#reached([id], isEnded);
  }

  async newSession(): Promise<void> {
    const before = this.#sessions;
    this.#applied = 0;
    this.#connection?.close('the manager went away');
    await this.#until(() => this.#sessions > before && this.#applied === this.#index);
  }

  /** Runs `act` so often; the thread's work for each. */
  async rounds(count: number, act: (round: number) => Promise<void>): Promise<Measured> {
    const busy: number[] = [];
    for (let round = 0; round < count; round++) busy.push(await work(() => act(round)));
    return { busy };
  }

  /** Runs `act` once; also how long it held others up at most. */
  async turns(act: () => Promise<void>): Promise<Measured> {
    const delay = monitorEventLoopDelay({ resolution: 1 });
    delay.enable();
    const busy = await work(act);
    delay.disable();
    return { busy: [busy], longest: delay.max / 1e6 };
  }

  #accept(connection: ManagerConnection): void {
    this.#connection = connection;
    connection.onMessage((message) => {
      if (message.kind === 'openSession') {
        this.#sessions += 1;
        connection.send({ kind: 'session', version: 1, sessionId: `s${this.#sessions}`, heartbeatPeriodMs: 5000 });
        this.#complete();
      } else if (message.kind === 'heartbeat') connection.send({ kind: 'heartbeatAck', heartbeatPeriodMs: 5000 });
      else if (message.kind === 'applied') this.#applied = message.fence.index;
      else if (message.kind === 'statuses') {
        for (const { taskId, status } of message.statuses) this.#states.set(taskId, status.State);
        connection.send({ kind: 'statusesAck', batch: message.batch });
      }
      this.#onNews();
    });
  }

  async #complete(): Promise<void> {
    const tasks = [...this.#held.values()];
    const parts = Math.max(1, Math.ceil(tasks.length / MESSAGE_TASKS));
    for (let at = 0; at < parts; at++) {
      if (at > 0) await nextTurn();
      this.#send({
        kind: 'complete',
        fence: { epoch: 1, term: 1, index: this.#index },
        part: { number: at + 1, isLast: at === parts - 1 },
        tasks: tasks.slice(at * MESSAGE_TASKS, (at + 1) * MESSAGE_TASKS),
        removedTasks: [],
        templates: at === 0 ? [template] : [],
        removedTemplates: [],
      });
    }
  }

  /** Resolves when a manager has heard such a state of each. */
  #reached(ids: readonly TaskId[], isReached: (state: TaskState | undefined) => boolean): Promise<void> {
    const waiting = new Set(ids);
    return this.#until(() => {
      // Each look ends at the first that is not there yet: thousands of looks at thousands of tasks would be the bench's own work.
      for (const id of waiting) {
        if (!isReached(this.#states.get(id))) return false;
        waiting.delete(id);
      }
      return true;
    });
  }

  /** Message by message, a turn of the event loop each, as a dispatcher sends them. */
  async #increment(tasks: readonly AssignedTask[], removedTasks: readonly TaskId[]): Promise<void> {
    const appliesTo = { epoch: 1, term: 1, index: this.#index };
    this.#index += 1;
    const reached = { ...appliesTo, index: this.#index };
    const length = Math.max(tasks.length, removedTasks.length);
    for (let from = 0; from === 0 || from < length; from += MESSAGE_TASKS) {
      if (from > 0) await nextTurn();
      this.#send({
        kind: 'incremental',
        appliesTo,
        fence: from + MESSAGE_TASKS >= length ? reached : appliesTo,
        tasks: tasks.slice(from, from + MESSAGE_TASKS),
        removedTasks: removedTasks.slice(from, from + MESSAGE_TASKS),
        templates: [],
        removedTemplates: [],
      });
    }
  }

  #send(assignments: Assignments): void {
    this.#connection?.send({ kind: 'assignments', assignments });
  }

  /** Looks when there is news, and from time to time for what the engine does unseen. */
  #until(probe: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      let isDue = false;
      const look = () => {
        isDue = false;
        if (!this.#signal.aborted && !probe()) return;
        clearInterval(timer);
        this.#onNews = () => undefined;
        resolve();
      };
      this.#onNews = () => {
        // Thousands of batches must not each look at thousands of tasks.
        if (!isDue) setTimeout(look, LOOK_MS);
        isDue = true;
      };
      const timer = setInterval(look, 10 * LOOK_MS);
      look();
    });
  }
}

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

/** Between two looks of the manager, ms. */
const LOOK_MS = 2;

/** The processor's time that `act` took of this thread, ms. */
async function work(act: () => Promise<void>): Promise<number> {
  const before = process.threadCpuUsage();
  await act();
  const { user, system } = process.threadCpuUsage(before);
  return (user + system) / 1000;
}

function assigned(ID: TaskId, DesiredState: DesiredState): AssignedTask {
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

function isEnded(state: TaskState | undefined): boolean {
  return state === 'shutdown' || state === 'failed' || state === 'complete';
}
