import { type Clock, messageOf, type Random, withServiceNames, withTimeout } from '../base/index.ts';
import type { ContainerInspect, ContainerLogBatch, ContainerLogOptions, Engine } from '../engine/index.ts';
import {
  type CertificateUpdate,
  type ContainerId,
  isTerminal,
  MAX_LEASE_GRANTS,
  NODE_ID_LABEL,
  type NodeDescription,
  type NodeId,
  type ServiceId,
  type TaskExamination,
  type TaskId,
  type TaskQuery,
  type TaskSpec,
  type TaskStatus,
  taskDisplayName,
  taskIdOf,
} from '../model/index.ts';
import type { RemoteManager, Transport } from '../rpc/index.ts';
import type { AnonymousVolumes } from './container/anonymous-volumes.ts';
import { EngineWatcher } from './container/engine-watcher.ts';
import type { ProjectMounts } from './container/project-mounts.ts';
import { withDeadline } from './deadline.ts';
import {
  type AddDevices,
  type AgentLog,
  type AgentNetwork,
  type AgentStateStorage,
  type CheckVolume,
  type Exec,
  type FindDatabases,
  type FindUnmountedDisk,
  noNetwork,
  noProber,
  type Prober,
  type StopStandIns,
  type TaskFiles,
} from './dependencies.ts';
import { agentError } from './errors.ts';
import {
  type FetchImage,
  type FindCredentials,
  ImagePuller,
  type OnImagePulled,
  type ReclaimSpaceAfter,
} from './images/image-puller.ts';
import { taskLogs } from './logs/task-logs.ts';
import { examineTask } from './probes/release-check.ts';
import { type ProbeCounts, TaskProbes } from './probes/task-probes.ts';
import { PayloadCache } from './session/payload-cache.ts';
import type { SessionClusterInfo } from './session/session.ts';
import { SessionLoop } from './session/session-loop.ts';
import { StatusOutbox } from './session/status-outbox.ts';
import { decodeState } from './state/format.ts';
import { StateSaver } from './state/saver.ts';
import { DataGuard } from './task/data-guard.ts';
import { type StandIn, type StandInRequest, startStandIn } from './task/stand-in.ts';
import type { StartProgress } from './task/start-progress.ts';
import { StepRunner, type StepRunnerOptions, type TaskImage } from './task/step-runner.ts';
import { TaskCommands } from './task/task-commands.ts';
import { TaskManager } from './task/task-manager.ts';
import { WorkQueue } from './task/work-queue.ts';

const DESCRIBE_TIMEOUT_MS = 5000;
const PAUSE_CHECK_TIMEOUT_MS = 5000;
/** How long `leave` waits beyond the tasks' grace periods before it force-removes their containers. */
const LEAVE_MARGIN_MS = 50_000;
const FORCED_REMOVE_TIMEOUT_MS = 30_000;
const REMOVE_NETWORKS_TIMEOUT_MS = 30_000;

export interface AgentOptions {
  readonly nodeId: NodeId;
  /** Changes every time the host boots. */
  readonly bootId: string;
  /** The node's advertised address, without a port. If omitted, managers use the source address of its connection. */
  readonly address?: string | undefined;
  readonly clock: Clock;
  /** Returns the milliseconds since the host has booted. The default is `clock`, for one that outlives the agent. */
  readonly hostUptimeMs?: () => number;
  readonly random: Random;
  readonly log: AgentLog;
  readonly engine: Engine;
  readonly transport: Transport;
  readonly state: AgentStateStorage;
  readonly files: TaskFiles;
  readonly network?: AgentNetwork;
  readonly prober?: Prober;
  readonly exec?: Exec;
  /** Returns fields that the engine does not know, such as TLSInfo. They override the engine's node description. */
  readonly extendDescription?: (engineDescription: NodeDescription) => Partial<NodeDescription>;
  readonly addDevices?: AddDevices;
  readonly checkVolume?: CheckVolume | undefined;
  readonly findDatabases?: FindDatabases | undefined;
  readonly findUnmountedDisk?: FindUnmountedDisk | undefined;
  readonly stopStandIns?: StopStandIns | undefined;
  readonly projectMounts?: ProjectMounts | undefined;
  readonly anonymousVolumes?: AnonymousVolumes | undefined;
  readonly hostPathExists?: (path: string) => Promise<boolean>;
  /** Never contact a registry for an image that is available locally. */
  readonly prefersLocalImages?: boolean;
  /** The limit on the processes and threads of a task whose spec has none. */
  readonly defaultPidsLimit?: number;
  readonly fetchImage?: FetchImage;
  readonly findCredentials?: FindCredentials;
  readonly onImagePulled?: OnImagePulled;
  readonly reclaimSpaceAfter?: ReclaimSpaceAfter | undefined;
  /** Called when a session opens, with the list of managers if the manager sent one. */
  readonly onSession?: (managers: readonly RemoteManager[] | undefined) => void;
  /**
   * Called with the cluster's managers and this node's role after each session opens and whenever either changes.
   *
   * A promoted node acts on this notification alone: it obtains its certificate and starts a manager with an empty Raft
   * log. The leader then adds it to the Raft cluster.
   */
  readonly onClusterInfo?: (info: SessionClusterInfo) => void;
  /** Called on an ingress node when the certificates of its HTTP proxy change. */
  readonly onCertificates?: (update: CertificateUpdate) => void;
  /** Called when the cluster has removed this node. The daemon decides whether to call `leave`. */
  readonly onRemoved?: (reason: string) => void;
}

/** The component of a node that runs tasks. */
export interface Agent {
  /** Restores the persisted state and starts the agent, even without a manager. Rejects if the state is corrupt. */
  start(): Promise<void>;
  /** Stops the agent. Containers keep running, and the next `start` finds them again. */
  stop(): Promise<void>;
  /** Has the manager take the node's tasks out of load balancing, and ends the session for good. Never rejects. */
  withdraw(): Promise<void>;
  /** Withdraws, stops and removes all of the node's tasks, clears their state, and stops the agent. */
  leave(): Promise<void>;
  /** Returns the longest stop grace period of the node's tasks in milliseconds, or 0 if it has none. */
  longestStopGraceMs(): number;
  /** Gets the image of a task that the node will be assigned. */
  pullAhead(image: TaskImage, signal: AbortSignal): Promise<void>;
  /** Starts a container like that of a task, which the agent does not manage. */
  startStandIn(request: StandInRequest, signal: AbortSignal): Promise<StandIn>;
  /** Streams the logs of a task's container. Logs remain available after the container exits, until it is removed. */
  logs(taskId: TaskId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogBatch>;
  /** Probes a running task once. Resolves with a reason if that is impossible. It never rejects. */
  examine(query: TaskQuery, timeoutMs: number): Promise<TaskExamination | string>;
  /** The reason that the node has no session with a manager, or `undefined` if it has one. */
  readonly sessionProblem: string | undefined;
  /** Sends a changed node description before the next poll. Call it when the result of `extendDescription` changes. */
  checkDescription(): void;
  /** Tells whether the node has stopped making progress with starting its tasks. */
  readonly starts: Pick<StartProgress, 'problem' | 'reset'>;
  readonly probeCounts: ProbeCounts;
  statuses(): ReadonlyMap<TaskId, TaskStatus>;
  /** Lists the running containers of the node's tasks, without contacting the engine. */
  runningContainers(): readonly TaskContainer[];
  /** Lists the tasks that have finished and are still in their service's history, oldest first. */
  finishedTasks(): readonly FinishedTask[];
}

export interface FinishedTask {
  readonly taskId: TaskId;
  readonly serviceId: ServiceId;
  readonly status: TaskStatus;
  /** Undefined if the task has no stopped container. */
  readonly containerId: ContainerId | undefined;
}

export interface TaskContainer {
  readonly taskId: TaskId;
  readonly serviceId: ServiceId;
  readonly containerId: ContainerId;
  /** The ID of the container's main process on the host. */
  readonly pid: number;
  /** The name of the task and of its container. */
  readonly name: string;
  readonly serviceName: string;
  readonly spec: TaskSpec;
  readonly startedAt: string;
}

/** Creates an agent. Call `start` to run it. */
export function createAgent(options: AgentOptions): Agent {
  return new NodeAgent(options);
}

class NodeAgent implements Agent {
  readonly #options: AgentOptions;
  readonly #stopping = new AbortController();
  readonly #stopSessions = new AbortController();
  readonly #outbox: StatusOutbox;
  readonly #queue: WorkQueue;
  readonly #saver: StateSaver;
  readonly #taskManager: TaskManager;
  readonly #engineWatcher: EngineWatcher;
  readonly #runnerOptions: StepRunnerOptions;
  readonly #runner: StepRunner;
  readonly #images: ImagePuller;
  readonly #probes: TaskProbes;
  #watching: Promise<void> = Promise.resolve();
  #sessionLoop: Promise<void> = Promise.resolve();
  #isLeaving = false;
  #sessions: SessionLoop | undefined;
  #description: NodeDescription | undefined;
  #engineDescription: NodeDescription | undefined;

  constructor(options: AgentOptions) {
    const { bootId, clock, engine, files, network = noNetwork, nodeId, random } = options;
    const log = withServiceNames(options.log, ['debug', 'info', 'warn', 'error'], ({ taskId }) =>
      taskId === undefined ? undefined : this.#taskManager.serviceNameOf(taskId as TaskId),
    );
    this.#options = options;
    this.#queue = new WorkQueue(engine.startParallelism, clock);
    const source = () => this.#taskManager.state;
    this.#saver = new StateSaver({ storage: options.state, source, clock, random, log });
    const { marks } = this.#saver;
    // An acknowledgment does not need its own write. It is persisted with the next one.
    this.#outbox = new StatusOutbox((taskId) => marks.markAcknowledged(taskId));
    const { fetchImage: fetch, onImagePulled: onPulled, findCredentials, prefersLocalImages = false } = options;
    this.#images = new ImagePuller({
      engine,
      clock,
      queue: this.#queue,
      log,
      prefersLocalImages,
      fetch,
      onPulled,
      findCredentials,
      reclaimSpaceAfter: options.reclaimSpaceAfter,
    });
    const payloads = new PayloadCache();
    this.#runnerOptions = {
      defaultPidsLimit: options.defaultPidsLimit,
      files,
      payloads,
      log,
      engine,
      clock,
      queue: this.#queue,
      images: this.#images,
      network: network.tasks,
      describe: async (signal) => this.#description ?? this.#describe(signal),
      addDevices: options.addDevices,
      projectMounts: options.projectMounts,
      anonymousVolumes: options.anonymousVolumes,
      checkVolume: options.checkVolume,
      guard: new DataGuard({ clock, engine, findUnmountedDisk: options.findUnmountedDisk }),
      hostPathExists: options.hostPathExists,
    };
    const { stopStandIns, findDatabases } = options;
    this.#runner = new StepRunner({ ...this.#runnerOptions, stopStandIns, findDatabases });
    // If the engine does not respond, the result of the probe counts.
    const isPaused = (id: ContainerId) =>
      withTimeout(clock, { timeoutMs: PAUSE_CHECK_TIMEOUT_MS, what: 'inspecting the container' }, (signal) =>
        engine.inspectContainer(id, signal),
      ).then(
        (container) => container?.State.Paused === true,
        () => false,
      );
    const prober = options.prober ?? noProber;
    this.#probes = new TaskProbes({ clock, random, prober, isPaused });
    this.#taskManager = new TaskManager({
      nodeId,
      bootId,
      clock,
      log,
      hostUptimeMs: options.hostUptimeMs ?? (() => clock.now()),
      runner: this.#runner,
      probes: this.#probes,
      commands: new TaskCommands({
        clock,
        log,
        exec: options.exec,
        prober,
        checksHealth: options.engine.kind === 'docker',
      }),
      mayMissSignals: options.engine.kind !== 'embedded',
      dataPlane: network.dataPlane,
      files,
      payloads,
      outbox: this.#outbox,
      marks,
      save: () => this.#saver.save(),
      touch: () => this.#saver.touch(),
      onLeaseGrants: () => this.checkDescription(),
      relist: (reason) => this.#engineWatcher.relist(reason),
    });
    this.#engineWatcher = new EngineWatcher({
      engine,
      clock,
      random,
      log,
      label: `${NODE_ID_LABEL}=${nodeId}`,
      onList: (containers) => this.#taskManager.onListed(containers),
      onEvent: (event) => this.#taskManager.onContainerEvent(event),
      onLost: (reason) => this.#taskManager.engineLost(reason),
    });
  }

  async start(): Promise<void> {
    const { nodeId, state, log } = this.#options;
    const bytes = await state.read();
    const decoded = bytes === undefined || bytes.length === 0 ? undefined : decodeState(bytes);
    const record = decoded?.record;
    if (decoded !== undefined && decoded.truncatedBytes > 0)
      log.warn({ bytes: decoded.truncatedBytes }, 'discarded an incomplete write at the end of the agent state file');
    // Do not run tasks from another node's state. That node's containers are not listed either, because the list
    // filters by node ID.
    if (record !== undefined && record.nodeId === nodeId) this.#taskManager.restore(record);
    else if (record !== undefined)
      log.warn({ nodeId, stateNodeId: record.nodeId }, 'ignoring agent state that belongs to another node');
    this.#watching = this.#engineWatcher.run(this.#stopping.signal);
    this.#sessionLoop = this.#openSessions();
  }

  async stop(): Promise<void> {
    this.#stopSessions.abort(agentError('agent-stopped'));
    this.#stopping.abort(agentError('agent-stopped'));
    this.#taskManager.stop();
    await Promise.all([this.#watching, this.#stopLeasesAfterSession(), this.#images.close()]);
    this.#options.network?.dataPlane?.close();
    await this.#saver.close();
  }

  /**
   * A manager acknowledges a stop at once, but a node that has just been cut off waits for several seconds. The leases
   * count that wait as a loss of contact. Otherwise, the next process would start with full leases, which could outlast
   * the fencing delay.
   */
  async #stopLeasesAfterSession(): Promise<void> {
    try {
      await this.#sessionLoop;
    } finally {
      this.#taskManager.stopLeases();
    }
  }

  async withdraw(): Promise<void> {
    this.#isLeaving = true;
    this.#stopSessions.abort(agentError('agent-stopped'));
    await this.#sessionLoop;
  }

  async leave(): Promise<void> {
    const { clock, log } = this.#options;
    await this.withdraw();
    const timeoutMs = this.longestStopGraceMs() + LEAVE_MARGIN_MS;
    const limit = { what: 'stopping all tasks', timeoutMs, signal: this.#stopping.signal };
    try {
      await withDeadline(clock, limit, () => this.#taskManager.removeAll());
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'tasks did not stop cleanly; force-removing their containers');
    }
    await this.#forceRemoveContainers();
    // Stopping before this completes would leak the last tasks' namespaces, because no later daemon knows about them.
    await this.#runner.waitForReleases();
    try {
      const removal = { ...limit, what: 'removing swarm networks', timeoutMs: REMOVE_NETWORKS_TIMEOUT_MS };
      await withDeadline(clock, removal, async () => this.#options.network?.dataPlane?.leave());
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'failed to remove swarm networks');
    }
    try {
      await this.#options.files.keepOnly(() => false);
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'failed to remove secret and config files');
    }
    try {
      await this.#saver.save();
    } finally {
      await this.stop();
    }
  }

  logs(taskId: TaskId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogBatch> {
    const { clock, engine } = this.#options;
    const containerOf = () => this.#taskManager.containerOf(taskId);
    const mayStart = () => {
      const state = this.#taskManager.tasks.get(taskId)?.machine.status.State;
      return state !== undefined && !isTerminal(state);
    };
    return taskLogs({ clock, engine, containerOf, mayStart }, options, signal);
  }

  pullAhead(image: TaskImage, signal: AbortSignal): Promise<void> {
    return this.#runner.pullAhead(image, signal);
  }

  startStandIn(request: StandInRequest, signal: AbortSignal): Promise<StandIn> {
    return startStandIn(this.#runnerOptions, request, signal);
  }

  async examine(query: TaskQuery, timeoutMs: number): Promise<TaskExamination | string> {
    const { taskId } = query;
    const { container, policy } = this.#taskManager.tasks.get(taskId)?.machine ?? {};
    if (container?.phase !== 'running' || policy === undefined) return 'its container is not running';
    return await examineTask(this.#options.prober ?? noProber, { taskId, container, policy }, query, timeoutMs);
  }

  longestStopGraceMs(): number {
    return this.#taskManager.longestStopGraceMs();
  }

  checkDescription(): void {
    this.#sessions?.checkDescription();
  }

  get starts(): StartProgress {
    return this.#taskManager.starts;
  }

  get probeCounts(): ProbeCounts {
    return this.#probes.counts;
  }

  get sessionProblem(): string | undefined {
    return this.#sessions === undefined ? 'the agent has not started' : this.#sessions.problem;
  }

  statuses(): ReadonlyMap<TaskId, TaskStatus> {
    return new Map([...this.#taskManager.tasks].map(([id, { machine }]) => [id, machine.status]));
  }

  runningContainers(): readonly TaskContainer[] {
    return [...this.#taskManager.tasks].flatMap(([taskId, { task, template, machine }]) => {
      const { container } = machine;
      if (container?.phase !== 'running' || template === undefined) return [];
      const { ServiceName, Spec } = template;
      return {
        taskId,
        serviceId: task.ServiceID,
        containerId: container.id,
        pid: container.pid,
        name: taskDisplayName({ ID: taskId, Slot: task.Slot, NodeID: task.NodeID, ServiceName }),
        serviceName: ServiceName,
        spec: Spec,
        startedAt: container.startedAt ?? machine.status.Timestamp,
      };
    });
  }

  finishedTasks(): readonly FinishedTask[] {
    const finished = [...this.#taskManager.tasks.values()].filter(({ machine }) => isTerminal(machine.status.State));
    const tasks = finished.map(({ task, machine: { status, container } }) => ({
      taskId: task.ID,
      serviceId: task.ServiceID,
      status,
      containerId: container?.phase === 'running' ? undefined : container?.id,
    }));
    return tasks.sort((a, b) => Date.parse(a.status.Timestamp) - Date.parse(b.status.Timestamp));
  }

  #openSessions(): Promise<void> {
    // Port conflicts are part of the node description, so that users can see them on the service.
    this.#options.network?.status.onPortConflictsChanged(() => this.checkDescription());
    const { address, bootId, clock, log, nodeId, onRemoved, onSession, onClusterInfo, random, transport } =
      this.#options;
    const sessions = new SessionLoop({
      nodeId,
      address,
      bootId,
      clock,
      random,
      log,
      transport,
      outbox: this.#outbox,
      describe: (signal) => this.#describeWithFallback(signal),
      fence: () => this.#taskManager.fence,
      recordDigests: () => this.#taskManager.recordDigests(),
      assign: (assignments) => this.#taskManager.assign(assignments),
      waitForApplied: async (signal) => {
        const applied = this.#options.network?.dataPlane?.applied();
        await this.#taskManager.waitForDurable(signal);
        await applied;
      },
      needsLease: () => this.#taskManager.needsLease,
      onConfirmed: (at, revoked) => this.#taskManager.renewLeases(at, revoked),
      onDrained: (tasks) => this.#taskManager.onDrained(tasks),
      onCertificates: this.#options.onCertificates,
      readLogs: (taskId, options, signal) => this.logs(taskId, options, signal),
      willRestart: () => !this.#isLeaving,
      onOpened: (managers) => {
        this.#taskManager.sessionOpened();
        onSession?.(managers);
      },
      onClusterInfo: (info) => onClusterInfo?.(info),
      onLost: () => this.#taskManager.sessionLost(),
      onRemoved: (reason) => onRemoved?.(reason),
    });
    this.#sessions = sessions;
    return sessions.run(this.#stopSessions.signal);
  }

  /** Force-removes all containers labeled with this node's ID, including those of unknown tasks. */
  async #forceRemoveContainers(): Promise<void> {
    const { clock, engine, log, nodeId } = this.#options;
    const signal = this.#stopping.signal;
    const limit = { what: 'removing all containers', timeoutMs: FORCED_REMOVE_TIMEOUT_MS, signal };
    try {
      await withDeadline(clock, limit, async (inner) => {
        const remaining = await engine.listContainers(`${NODE_ID_LABEL}=${nodeId}`, inner);
        const remove = async ({ Id, Config }: ContainerInspect): Promise<void> => {
          await this.#runner.removeContainer(Id, inner);
          const taskId = taskIdOf(Config.Labels);
          if (taskId !== undefined) await this.#runner.releaseNetwork(taskId, inner);
        };
        await Promise.all(remaining.map(remove));
      });
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'failed to remove task containers');
    }
  }

  /** Falls back to the engine's last description, so that the session outlasts an engine outage and can report it. */
  async #describeWithFallback(signal: AbortSignal): Promise<NodeDescription> {
    try {
      return await this.#describe(signal);
    } catch (error) {
      if (this.#engineDescription === undefined || signal.aborted) throw error;
      return this.#extend(this.#engineDescription);
    }
  }

  async #describe(signal: AbortSignal): Promise<NodeDescription> {
    const { clock, engine } = this.#options;
    const limit = { what: 'describing the node', timeoutMs: DESCRIBE_TIMEOUT_MS, signal };
    this.#engineDescription = await withDeadline(clock, limit, (inner) => engine.describe(inner));
    return this.#extend(this.#engineDescription);
  }

  #extend(engineDescription: NodeDescription): NodeDescription {
    const extended = { ...engineDescription, ...this.#options.extendDescription?.(engineDescription) };
    const LeaseGrants = this.#taskManager.leaseGrants.slice(0, MAX_LEASE_GRANTS);
    this.#description =
      LeaseGrants.length === 0 ? extended : { ...extended, Internal: { ...extended.Internal, LeaseGrants } };
    return this.#description;
  }
}
