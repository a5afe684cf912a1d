import { type Clock, messageOf, type Random } from '../base/index.ts';
import type { ContainerInspect, ContainerLogOptions, ContainerLogRecord, Engine } from '../engine/index.ts';
import {
  NODE_ID_LABEL,
  type NodeDescription,
  type NodeId,
  type TaskId,
  type TaskStatus,
  taskIdOf,
} from '../model/index.ts';
import type { RemoteManager, Transport } from '../rpc/index.ts';
import { EngineFollower } from './container/engine-watcher.ts';
import { withDeadline } from './deadline.ts';
import { type AgentLog, type AgentNetwork, type AgentStateStorage, noNetwork, type TaskFiles } from './dependencies.ts';
import { agentError } from './errors.ts';
import { type FetchImage, ImageShelf } from './images/image-puller.ts';
import { taskLogs } from './logs/task-logs.ts';
import { HeldPayloads } from './session/payload-cache.ts';
import type { ToldOfCluster } from './session/session.ts';
import { Sessions } from './session/session-loop.ts';
import { StatusOutbox } from './session/status-outbox.ts';
import { decodeState } from './state/format.ts';
import { StateSaver } from './state/saver.ts';
import { StepRunner } from './task/step-runner.ts';
import { Worker } from './task/task-manager.ts';
import { WorkQueue } from './task/work-queue.ts';

const DESCRIBE_TIMEOUT_MS = 5000;
/** `leave` waits so long for tasks to stop by themselves, then removes their containers by force, ms. Swarm: 15 s for all. */
const LEAVE_TIMEOUT_MS = 60_000;
const FORCED_REMOVE_TIMEOUT_MS = 30_000;
const REMOVE_NETWORKS_TIMEOUT_MS = 30_000;

export interface AgentOptions {
  readonly nodeId: NodeId;
  /** Changes with every boot of the machine. */
  readonly bootId: string;
  /** Where the node is reached, without port; absent: managers go by its connection. */
  readonly address?: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: AgentLog;
  readonly engine: Engine;
  readonly transport: Transport;
  readonly state: AgentStateStorage;
  readonly files: TaskFiles;
  readonly network?: AgentNetwork;
  /** What the engine can't know of the node, e.g. TLSInfo; laid over its description, which it is given. */
  readonly describeMore?: (described: NodeDescription) => Partial<NodeDescription>;
  readonly hostPathExists?: (path: string) => Promise<boolean>;
  /** Never ask a registry for an image that is here. */
  readonly prefersLocalImages?: boolean;
  readonly fetchImage?: FetchImage;
  /** A session was opened; with the managers that there are, where the one that holds it tells. */
  readonly onSession?: (managers: readonly RemoteManager[] | undefined) => void;
  /**
   * What the cluster says of its managers and of this node's role: after each opening, and when either changed. A node that became a manager
   * gets its certificate and starts its manager, with an empty log, on the leader's word alone: it is taken into the log then.
   */
  readonly onTold?: (told: ToldOfCluster) => void;
  /** The cluster has removed this node; the daemon decides what follows (`leave`). */
  readonly onRemoved?: (reason: string) => void;
}

/** The part of a node that runs tasks. */
export interface Agent {
  /** Reads what an earlier process left and begins; rejects when the state file can't be trusted. Needs no manager. */
  start(): Promise<void>;
  /** Ends this process's part; containers run on and the next `start` finds them. */
  stop(): Promise<void>;
  /** Stops and removes all tasks of the node, forgets them, and ends. */
  leave(): Promise<void>;
  /** Output of a task's container, also after its end, as long as the container is kept. */
  logs(taskId: TaskId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogRecord>;
  /** Why no manager holds a session of this node; `undefined` while one does. */
  readonly sessionProblem: string | undefined;
  /** `describeMore` says something else now: the manager is to know at once, and not at the next look. */
  checkDescription(): void;
  statuses(): ReadonlyMap<TaskId, TaskStatus>;
}

/** An agent, not yet started. */
export function createAgent(options: AgentOptions): Agent {
  return new NodeAgent(options);
}

class NodeAgent implements Agent {
  readonly #options: AgentOptions;
  readonly #stopping = new AbortController();
  readonly #sessionsOver = new AbortController();
  readonly #outbox: StatusOutbox;
  readonly #queue: WorkQueue;
  readonly #saver: StateSaver;
  readonly #worker: Worker;
  readonly #follower: EngineFollower;
  readonly #runner: StepRunner;
  readonly #images: ImageShelf;
  readonly #running: Promise<void>[] = [];
  #sessions: Promise<void> = Promise.resolve();
  #isLeaving = false;
  #keeper: Sessions | undefined;
  #description: NodeDescription | undefined;

  constructor(options: AgentOptions) {
    const { bootId, clock, engine, files, log, network = noNetwork, nodeId, random } = options;
    this.#options = options;
    this.#queue = new WorkQueue(engine.startParallelism, clock);
    const source = () => this.#worker.state;
    this.#saver = new StateSaver({ storage: options.state, source, clock, random, log });
    const { marks } = this.#saver;
    // Nobody waits for that to be written: it goes with what is written next.
    this.#outbox = new StatusOutbox((taskId) => marks.markAcknowledged(taskId));
    const { fetchImage: fetch, prefersLocalImages = false } = options;
    this.#images = new ImageShelf({ engine, clock, queue: this.#queue, log, prefersLocalImages, fetch });
    const payloads = new HeldPayloads();
    this.#runner = new StepRunner({
      files,
      payloads,
      log,
      engine,
      clock,
      queue: this.#queue,
      images: this.#images,
      network: network.tasks,
      describe: async (signal) => this.#description ?? this.#describe(signal),
      hostPathExists: options.hostPathExists,
    });
    this.#worker = new Worker({
      nodeId,
      bootId,
      clock,
      log,
      runner: this.#runner,
      dataPlane: network.dataPlane,
      files,
      payloads,
      outbox: this.#outbox,
      marks,
      save: () => this.#saver.save(),
      touch: () => this.#saver.touch(),
      relist: (reason) => this.#follower.relist(reason),
    });
    this.#follower = new EngineFollower({
      engine,
      clock,
      random,
      log,
      label: `${NODE_ID_LABEL}=${nodeId}`,
      onList: (containers) => this.#worker.listed(containers),
      onEvent: (event) => this.#worker.happened(event),
      onLost: (reason) => this.#worker.engineLost(reason),
    });
  }

  async start(): Promise<void> {
    const { nodeId, state, log } = this.#options;
    const bytes = await state.read();
    const decoded = bytes === undefined || bytes.length === 0 ? undefined : decodeState(bytes);
    const record = decoded?.record;
    if (decoded !== undefined && decoded.cutBytes > 0)
      log.warn({ bytes: decoded.cutBytes }, 'unfinished write at the end of the agent state was cut');
    // What another node left here is not this one's to run; its containers are not listed either.
    if (record !== undefined && record.nodeId === nodeId) this.#worker.restore(record);
    else if (record !== undefined) log.warn({ nodeId, left: record.nodeId }, 'state of another node ignored');
    this.#running.push(this.#follower.run(this.#stopping.signal));
    this.#sessions = this.#openSessions();
  }

  async stop(): Promise<void> {
    this.#sessionsOver.abort(agentError('agent-stopped'));
    this.#stopping.abort(agentError('agent-stopped'));
    this.#worker.stop();
    await Promise.all([...this.#running, this.#sessions, this.#images.close()]);
    this.#options.network?.dataPlane?.close();
    await this.#saver.close();
  }

  async leave(): Promise<void> {
    const { clock, log } = this.#options;
    this.#isLeaving = true;
    this.#sessionsOver.abort(agentError('agent-stopped'));
    await this.#sessions;
    const limit = { what: 'stopping all tasks', timeoutMs: LEAVE_TIMEOUT_MS, signal: this.#stopping.signal };
    try {
      await withDeadline(clock, limit, () => this.#worker.removeAll());
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'tasks removed by force');
    }
    await this.#removeByForce();
    // A stop in between would leave the namespaces of the last tasks behind, and no later daemon knows of them.
    await this.#runner.allReleased();
    try {
      const removal = { ...limit, what: 'removing the networks of the swarm', timeoutMs: REMOVE_NETWORKS_TIMEOUT_MS };
      await withDeadline(clock, removal, async () => this.#options.network?.dataPlane?.leave());
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'networks left behind');
    }
    try {
      await this.#options.files.keepOnly(() => false);
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'secrets and configs left behind');
    }
    try {
      await this.#saver.save();
    } finally {
      await this.stop();
    }
  }

  logs(taskId: TaskId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogRecord> {
    const { clock, engine } = this.#options;
    const containerOf = () => this.#worker.containerOf(taskId);
    const isKnown = () => this.#worker.tasks.has(taskId);
    return taskLogs({ clock, engine, containerOf, isKnown }, options, signal);
  }

  checkDescription(): void {
    this.#keeper?.checkDescription();
  }

  get sessionProblem(): string | undefined {
    return this.#keeper === undefined ? 'the agent has not started' : this.#keeper.problem;
  }

  statuses(): ReadonlyMap<TaskId, TaskStatus> {
    return new Map([...this.#worker.tasks].map(([id, { machine }]) => [id, machine.status]));
  }

  #openSessions(): Promise<void> {
    // People see such a port with its service.
    this.#options.network?.status.onPortConflictsChanged(() => this.checkDescription());
    const { address, bootId, clock, log, nodeId, onRemoved, onSession, onTold, random, transport } = this.#options;
    const sessions = new Sessions({
      nodeId,
      address,
      bootId,
      clock,
      random,
      log,
      transport,
      outbox: this.#outbox,
      describe: (signal) => this.#describeOrLast(signal),
      fence: () => this.#worker.fence,
      assign: (assignments) => this.#worker.assign(assignments),
      inForce: async (signal) => {
        const applied = this.#options.network?.dataPlane?.applied();
        await this.#worker.durable(signal);
        await applied;
      },
      onWithdrawn: (tasks) => this.#worker.withdrawn(tasks),
      readLogs: (taskId, options, signal) => this.logs(taskId, options, signal),
      comesBack: () => !this.#isLeaving,
      onOpened: (managers) => {
        this.#worker.sessionOpened();
        onSession?.(managers);
      },
      onTold: (told) => onTold?.(told),
      onLost: () => this.#worker.sessionLost(),
      onRemoved: (reason) => onRemoved?.(reason),
    });
    this.#keeper = sessions;
    return sessions.run(this.#sessionsOver.signal);
  }

  /** What is not reachable any more is taken away too: containers of this node whose task nobody knows. */
  async #removeByForce(): Promise<void> {
    const { clock, engine, log, nodeId } = this.#options;
    const signal = this.#stopping.signal;
    const limit = { what: 'removing all containers', timeoutMs: FORCED_REMOVE_TIMEOUT_MS, signal };
    try {
      await withDeadline(clock, limit, async (inner) => {
        const left = await engine.listContainers(`${NODE_ID_LABEL}=${nodeId}`, inner);
        const remove = async ({ Id, Config }: ContainerInspect): Promise<void> => {
          await this.#runner.removeStray(Id, inner);
          const taskId = taskIdOf(Config.Labels);
          if (taskId !== undefined) await this.#runner.releaseNetwork(taskId, inner);
        };
        await Promise.all(left.map(remove));
      });
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'containers left behind');
    }
  }

  /** While the engine is away the node is what it was: its session must not end for that. */
  async #describeOrLast(signal: AbortSignal): Promise<NodeDescription> {
    try {
      return await this.#describe(signal);
    } catch (error) {
      if (this.#description === undefined || signal.aborted) throw error;
      return this.#description;
    }
  }

  async #describe(signal: AbortSignal): Promise<NodeDescription> {
    const { clock, describeMore, engine } = this.#options;
    const limit = { what: 'describing the node', timeoutMs: DESCRIBE_TIMEOUT_MS, signal };
    const described = await withDeadline(clock, limit, (inner) => engine.describe(inner));
    this.#description = { ...described, ...describeMore?.(described) };
    return this.#description;
  }
}
