import { type Agent, type AgentOptions, createAgent } from '../../../src/agent/agent.ts';
import type { AgentLog, AgentStateStorage } from '../../../src/agent/dependencies.ts';
import type {
  ContainerSpec,
  DesiredState,
  NodeId,
  ServiceId,
  TaskId,
  TaskState,
  TaskStatus,
  TaskTemplate,
} from '../../../src/model/index.ts';
import {
  type AgentMessage,
  type AssignedTask,
  type Assignments,
  type Fence,
  type ManagerConnection,
  memoryTransport,
} from '../../../src/rpc/index.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { type ContainerBehavior, SimulatedEngine, type SimulatedEngineOptions } from '../engine/simulated/index.ts';
import { MemoryTaskFiles } from './memory-task-files.ts';

export const NODE = 'node1' as NodeId;
export const SERVICE = 'service1' as ServiceId;
export const IMAGE = 'busybox:latest';

const silent = () => undefined;
export const silentLog: AgentLog = { debug: silent, info: silent, warn: silent, error: silent };

export function fence(index: number, overrides: Partial<Fence> = {}): Fence {
  return { epoch: 1, term: 1, index, ...overrides };
}

export function task(id: string, desired: DesiredState = 'running', state: TaskState = 'assigned'): AssignedTask {
  return {
    ID: id as TaskId,
    ServiceID: SERVICE,
    Slot: 1,
    NodeID: NODE,
    SpecVersion: 1,
    DesiredState: desired,
    Status: { Timestamp: '1970-01-01T00:00:00Z', State: state, Message: 'scheduler assigned task to node' },
  };
}

export function template(spec: ContainerSpec = {}, overrides: Partial<TaskTemplate['Spec']> = {}): TaskTemplate {
  return {
    ServiceID: SERVICE,
    SpecVersion: 1,
    ServiceName: 'web',
    Spec: { ContainerSpec: { Image: IMAGE, ...spec }, ...overrides },
    Internal: { Revision: 1 },
  };
}

export function complete(index: number, tasks: readonly AssignedTask[], templates = [template()]): Assignments {
  return { kind: 'complete', fence: fence(index), tasks, removedTasks: [], templates, removedTemplates: [] };
}

export function increment(from: number, to: number, change: Partial<Assignments>): Assignments {
  const empty = { tasks: [], removedTasks: [], templates: [], removedTemplates: [] };
  return { kind: 'incremental', fence: fence(to), appliesTo: fence(from), ...empty, ...change };
}

/**
 * A fake manager that accepts sessions and records messages. It acknowledges statuses unless `acknowledges` is false.
 */
class ScriptedManager {
  readonly received: AgentMessage[] = [];
  /** All reported statuses, in the order received. */
  readonly statuses: Array<{ readonly taskId: TaskId; readonly status: TaskStatus }> = [];
  isUp = true;
  acknowledges = true;
  /** Drops all messages while the connection stays open, as in a partition. */
  isSilent = false;
  /** The assignments to send when a session opens. */
  assignments: Assignments | undefined;
  sessions = 0;
  /** The tasks whose leases are not renewed. */
  revoked: readonly TaskId[] = [];
  #connection: ManagerConnection | undefined;

  readonly transport = memoryTransport((connection) => {
    if (!this.isUp) throw new Error('no manager');
    this.#connection = connection;
    connection.onMessage((message) => {
      if (this.isSilent) return;
      this.#receive(message);
      if (message.kind === 'stopping') connection.close('the stop was recorded');
      if (message.kind === 'leaving' && this.acknowledges) connection.close('this node is leaving the swarm');
    });
  });

  assign(assignments: Assignments): void {
    this.assignments = assignments;
    this.#connection?.send({ kind: 'assignments', assignments });
  }

  /** Notifies the agent that a task's endpoint is drained. */
  confirmDrain(id: string): void {
    this.#connection?.send({ kind: 'drained', tasks: [id as TaskId] });
  }

  /** Closes the session and rejects new ones until `isUp` is set again. */
  goDown(): void {
    this.isUp = false;
    this.#connection?.close('manager went down');
  }

  remove(): void {
    this.#connection?.send({ kind: 'sessionEnded', reason: 'node was removed', removed: true });
  }

  stateOf(id: string): TaskState | undefined {
    return this.statusOf(id)?.State;
  }

  statusOf(id: string): TaskStatus | undefined {
    return this.statuses.findLast(({ taskId }) => taskId === id)?.status;
  }

  /** Returns the states reported for a task in order, without consecutive duplicates. */
  statesOf(id: string): readonly TaskState[] {
    const states = this.statuses.filter(({ taskId }) => taskId === id).map(({ status }) => status.State);
    return states.filter((state, index) => state !== states[index - 1]);
  }

  messagesOfKind(kind: AgentMessage['kind']): readonly AgentMessage[] {
    return this.received.filter((message) => message.kind === kind);
  }

  #receive(message: AgentMessage): void {
    this.received.push(message);
    const connection = this.#connection;
    if (message.kind === 'openSession') {
      this.sessions += 1;
      connection?.send({ kind: 'session', version: 1, sessionId: `s${this.sessions}`, heartbeatPeriodMs: 5000 });
      if (this.assignments !== undefined) connection?.send({ kind: 'assignments', assignments: this.assignments });
    } else if (message.kind === 'needComplete') {
      if (this.assignments?.kind === 'complete')
        connection?.send({ kind: 'assignments', assignments: this.assignments });
    } else if (message.kind === 'heartbeat') {
      const { sentAt } = message;
      const lease = sentAt !== undefined && { lease: { sentAt, confirmedAgoMs: 0, revoked: this.revoked } };
      connection?.send({ kind: 'heartbeatAck', heartbeatPeriodMs: 5000, ...lease });
    } else if (message.kind === 'statuses') {
      this.statuses.push(...message.statuses);
      if (this.acknowledges) connection?.send({ kind: 'statusesAck', batch: message.batch });
    }
  }
}

export interface WorldOptions {
  readonly behave?: (name: string) => ContainerBehavior;
  readonly engine?: Partial<SimulatedEngineOptions>;
  readonly agent?: Partial<AgentOptions>;
}

/**
 * Wraps the storage so that writes fail after a simulated crash, even though the old agent's code may still be running.
 */
function failAfterCrash(process: { readonly isDead: boolean }, storage: AgentStateStorage): AgentStateStorage {
  const fail = () => Promise.reject(new Error('the process is dead'));
  return {
    read: () => storage.read(),
    replace: (chunks) => (process.isDead ? fail() : storage.replace(chunks)),
    append: (chunks) => (process.isDead ? fail() : storage.append(chunks)),
    close: () => storage.close(),
  };
}

/** A test node on a virtual clock, with an engine, a disk, a fake manager, and an agent that can crash and restart. */
export class AgentWorld {
  readonly clock = new ManualClock(1_000_000);
  readonly engine: SimulatedEngine;
  readonly manager = new ScriptedManager();
  readonly state: AgentStateStorage = memoryStateStorage();
  readonly files = new MemoryTaskFiles();
  bootId = 'boot1';
  agent: Agent;
  readonly #options: WorldOptions;
  #process = { isDead: false };

  constructor(options: WorldOptions = {}) {
    this.#options = options;
    const behave = options.behave;
    this.engine = new SimulatedEngine({
      clock: this.clock,
      ...(behave === undefined ? {} : { behaviorFor: (_create, name) => behave(name) }),
      ...options.engine,
    });
    this.engine.addImage(IMAGE);
    this.engine.registryImages.add(IMAGE);
    this.agent = this.#newAgent();
  }

  /** Advances the clock by `ms` and runs all timers that become due. */
  async advance(ms: number): Promise<void> {
    const end = this.clock.now() + ms;
    await flushPromises();
    for (let next = this.clock.nextTimer(); next !== undefined && next <= end; next = this.clock.nextTimer()) {
      this.clock.advance(Math.max(0, next - this.clock.now()));
      await flushPromises();
    }
    this.clock.advance(end - this.clock.now());
    await flushPromises();
  }

  async start(): Promise<void> {
    await this.agent.start();
    await this.advance(0);
  }

  /** Crashes the agent, losing unsaved state, and starts a new one. */
  async restart(): Promise<void> {
    await this.crash();
    await this.start();
  }

  async crash(): Promise<void> {
    this.#process.isDead = true;
    const stopped = this.agent.stop();
    await this.advance(0);
    await stopped;
    this.agent = this.#newAgent();
  }

  async reboot(): Promise<void> {
    this.bootId = `${this.bootId}+`;
    await this.crash();
    this.engine.reboot();
    this.files.filesByTask.clear();
    await this.start();
  }

  /** Returns the names of the running containers. */
  running(): readonly string[] {
    return this.engine
      .containers()
      .filter(({ isRunning }) => isRunning)
      .map(({ name }) => name);
  }

  count(operation: string): number {
    return this.engine.calls.filter((call) => call.operation === operation).length;
  }

  #newAgent(): Agent {
    this.#process = { isDead: false };
    return createAgent({
      nodeId: NODE,
      bootId: this.bootId,
      clock: this.clock,
      random: new SeededRandom(7),
      log: silentLog,
      engine: this.engine,
      transport: this.manager.transport,
      state: failAfterCrash(this.#process, this.state),
      files: this.files,
      ...this.#options.agent,
    });
  }
}

/** Creates a test node and starts its agent with these tasks assigned. */
export async function worldWith(ids: readonly string[], options: WorldOptions = {}): Promise<AgentWorld> {
  const world = new AgentWorld(options);
  const tasks = ids.map((id) => task(id));
  world.manager.assign(complete(1, tasks));
  await world.start();
  return world;
}

/** Yields to the event loop so that pending promises settle. */
function flushPromises(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

function memoryStateStorage(): AgentStateStorage {
  let content: Uint8Array | undefined;
  return {
    read: async () => content,
    replace: async (chunks) => {
      content = Buffer.concat([...chunks]);
    },
    append: async (chunks) => {
      content = Buffer.concat([content ?? new Uint8Array(), ...chunks]);
    },
    close: async () => undefined,
  };
}
