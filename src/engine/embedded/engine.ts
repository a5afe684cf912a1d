import { type Cancel, wallTime } from '../../base/index.ts';
import type { Images, ResolvedImage } from '../../images/index.ts';
import type { ContainerId, NodeDescription } from '../../model/index.ts';
import type { ReclaimSpace } from '../../os/index.ts';
import { abortable } from '../abortable.ts';
import type { BuildLimits } from '../build-limits.ts';
import { engineError } from '../errors.ts';
import type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogBatch,
  ContainerLogOptions,
  EndpointSettings,
  HostConfig,
} from '../interface/container.ts';
import type { CreateOptions, EngineImage, EngineVolume, PullOptions } from '../interface/engine.ts';
import type { ExecCreate, ExecId, ExecInspect, ExecStream, ProcessStream } from '../interface/exec.ts';
import type {
  AttachOptions,
  CommitRequest,
  ContainerListOptions,
  ContainerTop,
  EngineMessage,
  LocalEngine,
  PathStat,
  UnpackOptions,
  WaitCondition,
} from '../interface/local.ts';
import type { ContainerNetworking } from '../interface/networking.ts';
import type { EngineFilters, LocalVolumes, VolumeMessage } from '../interface/volumes.ts';
import { readChanges } from './archive/changes.ts';
import { exportFiles, readPath, statPath, writePath } from './archive/copy.ts';
import { Builder } from './build/builder.ts';
import { commitContainer } from './containers/commit.ts';
import type { Container } from './containers/container.ts';
import { createContainer, renameContainer } from './containers/create.ts';
import { handleExit, sweep } from './containers/exit.ts';
import { toContainerInspect } from './containers/inspect.ts';
import { pruneContainers, writableLayerSizes } from './containers/prune.ts';
import { recover } from './containers/recover.ts';
import { runtimeOf } from './containers/runtime-choice.ts';
import { connectNetwork, disconnectNetwork, restoreSandboxes } from './containers/sandbox.ts';
import { startContainer } from './containers/start.ts';
import { containerStats } from './containers/stats.ts';
import {
  awaitShortPause,
  killContainer,
  pauseContainer,
  removeContainer,
  restartContainer,
  stopContainer,
  unpauseContainer,
  waitContainer,
} from './containers/stop.ts';
import { listSummaries } from './containers/summary.ts';
import { containerTop } from './containers/top.ts';
import { updateContainer } from './containers/update.ts';
import type { EngineContext } from './context.ts';
import { createContext, type EmbeddedEngineOptions, maxConcurrentStarts } from './create-context.ts';
import { embeddedError } from './errors.ts';
import { attachContainer, logSource, resizeContainer } from './exec/attach.ts';
import { ExecTable } from './exec/exec-table.ts';
import { HealthMonitor } from './health/prober.ts';
import { describeNode, type HostFeatures, toHostFeatures } from './host/api-info.ts';
import { readLog } from './logs/reader.ts';
import type { LogShippingCounters } from './logs/shipping/log-shipping.ts';

/** The interval between checks for killed monitors, missed exits and OOM kills. A sweep reads two kernel files per container. */
const SWEEP_INTERVAL_MS = 5_000;

/** The result of running a program. `code` is -1 if a signal terminated it. */
export interface ProgramResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs OCI images with runc or crun, and one monitor process per container. See `index.ts` for an overview. */
export interface EmbeddedEngine extends LocalEngine {
  readonly kind: 'embedded';
  /** Returns false if the container is not running or does not exist. */
  isContainerRunning(id: ContainerId): boolean;
  /** Runs a short-lived host program through the launcher, so that the daemon process does not have to fork. */
  runProgram(
    file: string,
    args: readonly string[],
    timeoutMs: number,
    options?: { readonly input?: string; readonly maxOutputBytes?: number },
  ): Promise<ProgramResult>;
  /**
   * Rejects if a runtime or conmon cannot be run, or does not exit within the timeout. After a failed start, it also rejects if
   * they cannot create an empty container, which may take longer. Calls must not overlap.
   */
  checkRuntime(timeoutMs: number): Promise<void>;
  /** Opens the image builder, whose files are in `directory`. Close it before the engine. */
  openBuilder(images: Images, directory: string, limits: BuildLimits, reclaimSpace: ReclaimSpace): Promise<Builder>;
  /** Creates an image in `images` from a container, and returns its ID. */
  commitContainer(images: Images, id: ContainerId, request: CommitRequest): Promise<string>;
  /** The live counters of the log drivers that have a collector. */
  readonly logCounters: LogShippingCounters;
  /** The host's cgroup and security features. */
  readonly host: HostFeatures;
  /** The runtime components and their versions. */
  readonly components: ReadonlyArray<{ readonly Name: string; readonly Version: string }>;
}

interface NetworkingOptions {
  /** Opens the networks of standalone containers. It is called after recovery and before any container can start. */
  readonly openNetworking?: (engine: EmbeddedEngine) => Promise<ContainerNetworking>;
}

function toEngineImage(image: ResolvedImage): EngineImage {
  const { id, repoDigests, config, layers } = image;
  return {
    id,
    repoDigests,
    baseLayer: layers.at(-1),
    ...(config.StopSignal ? { stopSignal: config.StopSignal } : {}),
    ...(config.User ? { user: config.User } : {}),
    ...(config.Volumes && { volumes: Object.keys(config.Volumes) }),
    ...(config.Labels && { labels: config.Labels }),
    process: { Env: config.Env, Entrypoint: config.Entrypoint, Cmd: config.Cmd, HealthTest: config.Healthcheck?.Test },
  };
}

async function* withAttributes(
  batches: AsyncIterable<ContainerLogBatch>,
  attributes: string,
): AsyncGenerator<ContainerLogBatch> {
  for await (const batch of batches) yield batch.map((record) => ({ ...record, attributes }));
}

const RESOLVED = Promise.resolve();

class EmbeddedEngineImpl implements EmbeddedEngine {
  readonly kind = 'embedded';
  readonly startParallelism: number;
  readonly logCounters: LogShippingCounters;
  readonly #context: EngineContext;
  readonly #execs: ExecTable;
  readonly #health: HealthMonitor;
  readonly #version: string;
  readonly #labels: readonly string[];
  #cancelSweep: Cancel = () => undefined;
  #isClosed = false;

  constructor(context: EngineContext, { version, labels = [] }: Pick<EmbeddedEngineOptions, 'version' | 'labels'>) {
    this.#context = context;
    this.logCounters = context.logShipping.counters;
    this.#version = version;
    this.#labels = labels;
    this.#execs = new ExecTable(context);
    this.#health = new HealthMonitor(context, this.#execs);
    this.startParallelism = maxConcurrentStarts(context.host);
  }

  async open({ openNetworking }: NetworkingOptions): Promise<void> {
    const { exits, volumes, log } = this.#context;
    await volumes.load();
    await this.#execs.recover();
    await recover(this.#context);
    await this.#context.logShipping.recover(this.#context.containers.all());
    this.#context.networking = await openNetworking?.(this);
    await restoreSandboxes(this.#context);
    exits.watch(
      (id) => {
        handleExit(this.#context, id).catch((cause: unknown) =>
          log.error({ container: id, cause }, 'failed to handle container exit'),
        );
      },
      (cause) => log.error({ cause }, 'failed to watch exit directory'),
    );
    // Catch containers that exited between recovery and the start of the watch.
    await sweep(this.#context);
    this.#health.open();
    await this.#context.restarter.open(this.#context);
    this.#scheduleSweep();
  }

  async describe(signal: AbortSignal): Promise<NodeDescription> {
    signal.throwIfAborted();
    return await describeNode(this.#context, this.#version, this.#labels);
  }

  async findImage(reference: string, signal: AbortSignal): Promise<EngineImage | undefined> {
    const image = await abortable(this.#context.images.resolve(reference), signal);
    return image === undefined ? undefined : toEngineImage(image);
  }

  async pullImage(reference: string, options: PullOptions): Promise<EngineImage> {
    return toEngineImage(await this.#context.images.pull(reference, options));
  }

  async findVolume(name: string, signal: AbortSignal): Promise<EngineVolume | undefined> {
    signal.throwIfAborted();
    const volume = this.#context.volumes.settingsOf(name);
    return volume && { driver: volume.driver ?? 'local', options: volume.options, labels: volume.labels };
  }

  async createContainer(name: string, create: ContainerCreate, options: CreateOptions): Promise<ContainerId> {
    this.#checkOpen();
    return abortable(createContainer(this.#context, name, create, options), options.signal);
  }

  async startContainer(id: ContainerId, signal: AbortSignal, linked: Promise<void> = RESOLVED): Promise<void> {
    this.#checkOpen();
    const linkedOrAborted = abortable(linked, signal);
    linkedOrAborted.catch(() => undefined); // A start that fails earlier never awaits this promise.
    return abortable(startContainer(this.#context, this.#require(id), signal, linkedOrAborted), signal);
  }

  async stopContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void> {
    return abortable(stopContainer(this.#context, this.#require(id), graceMs, signal), signal);
  }

  async restartContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void> {
    this.#checkOpen();
    return abortable(restartContainer(this.#context, this.#require(id), graceMs, signal), signal);
  }

  async removeContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    const container = this.#context.containers.find(id);
    if (container !== undefined) await abortable(removeContainer(this.#context, container, signal), signal);
  }

  async inspectContainer(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    signal.throwIfAborted();
    const container = this.#context.containers.find(idOrName);
    return container === undefined ? undefined : this.#inspect(container);
  }

  async listContainers(label: string | undefined, signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    signal.throwIfAborted();
    if (label === undefined) return this.#context.containers.all().map((container) => this.#inspect(container));
    const [name = '', value] = label.split(/=(.*)/s);
    return this.#context.containers
      .all()
      .filter(({ record }) => {
        const labels = record.create.Labels ?? {};
        return value === undefined ? name in labels : labels[name] === value;
      })
      .map((container) => this.#inspect(container));
  }

  watch(signal: AbortSignal): AsyncIterable<'listening' | ContainerEvent> {
    return this.#context.events.watch(signal);
  }

  logs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogBatch> {
    const container = this.#require(id);
    if (container.record.log.driver === 'none') throw embeddedError('container-logs-unreadable');
    const batches = readLog(logSource(container), options, signal);
    const { attributes } = container.record.log;
    return attributes === undefined ? batches : withAttributes(batches, attributes);
  }

  listContainerSummaries(options: ContainerListOptions): readonly Readonly<Record<string, unknown>>[] {
    return listSummaries(this.#context.containers, options, wallTime(this.#context.clock));
  }

  findContainer(idOrName: string): ContainerId {
    return this.#require(idOrName).record.id;
  }

  async killContainer(id: ContainerId, signal: string): Promise<void> {
    return killContainer(this.#context, this.#require(id), signal);
  }

  async waitContainer(id: ContainerId, condition: WaitCondition, signal: AbortSignal): Promise<number> {
    return waitContainer(this.#require(id), condition, signal);
  }

  async attachContainer(id: ContainerId, options: AttachOptions, signal: AbortSignal): Promise<ProcessStream> {
    const container = this.#require(id);
    const stream = await attachContainer(container, options, signal);
    this.#context.events.emit(container.record, 'attach');
    return stream;
  }

  async resizeContainer(id: ContainerId, rows: number, columns: number): Promise<void> {
    return resizeContainer(await this.#requireAfterStart(id), rows, columns);
  }

  async containerStats(id: ContainerId): Promise<Readonly<Record<string, unknown>>> {
    return containerStats(this.#context, this.#require(id));
  }

  async writableLayerSizes(ids: readonly ContainerId[], signal: AbortSignal): Promise<readonly number[]> {
    return writableLayerSizes(this.#context, ids, signal);
  }

  async pauseContainer(id: ContainerId): Promise<void> {
    return pauseContainer(this.#context, this.#require(id));
  }

  async unpauseContainer(id: ContainerId): Promise<void> {
    return unpauseContainer(this.#context, this.#require(id));
  }

  resumeCommand(id: ContainerId): readonly string[] {
    const record = this.#context.containers.get(id)?.record;
    // The pause of a container that has been removed reports that.
    return (record === undefined ? this.#context.runc : runtimeOf(this.#context, record)).resumeCommand(id);
  }

  async renameContainer(id: ContainerId, name: string): Promise<void> {
    return renameContainer(this.#context, this.#require(id), name);
  }

  async updateContainer(id: ContainerId, update: HostConfig): Promise<void> {
    return updateContainer(this.#context, this.#require(id), update);
  }

  async connectNetwork(id: ContainerId, network: string, settings: EndpointSettings): Promise<void> {
    return connectNetwork(this.#context, this.#require(id), network, settings);
  }

  async disconnectNetwork(id: ContainerId, network: string): Promise<void> {
    return disconnectNetwork(this.#context, this.#require(id), network);
  }

  exportContainer(id: ContainerId, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return exportFiles(this.#context, this.#require(id), signal);
  }

  containerChanges(id: ContainerId, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return readChanges(this.#context, this.#require(id), 'list', signal);
  }

  async commitContainer(images: Images, id: ContainerId, request: CommitRequest): Promise<string> {
    this.#checkOpen();
    return commitContainer(this.#context, images, this.#require(id), request);
  }

  async statPath(id: ContainerId, path: string): Promise<PathStat> {
    return statPath(this.#context, this.#require(id), path);
  }

  async readPath(
    id: ContainerId,
    path: string,
    signal: AbortSignal,
  ): Promise<{ readonly stat: PathStat; readonly archive: AsyncIterable<Uint8Array> }> {
    return readPath(this.#context, this.#require(id), path, signal);
  }

  async writePath(id: ContainerId, path: string, source: AsyncIterable<Buffer>, options: UnpackOptions): Promise<void> {
    return writePath(this.#context, this.#require(id), path, source, options);
  }

  async containerTop(id: ContainerId, psArguments: string): Promise<ContainerTop> {
    return containerTop(this.#context, await this.#requireAfterStart(id), psArguments);
  }

  subscribe(listener: (message: EngineMessage | VolumeMessage) => void): () => void {
    const { events, volumes } = this.#context;
    const cancels = [events.subscribe(listener), volumes.subscribe(listener)];
    return () => {
      for (const cancel of cancels) cancel();
    };
  }

  get volumes(): LocalVolumes {
    return this.#context.volumes;
  }

  pruneContainers(
    filters: EngineFilters,
    signal: AbortSignal,
  ): Promise<{ readonly ContainersDeleted: readonly ContainerId[]; readonly SpaceReclaimed: number }> {
    this.#checkOpen();
    return pruneContainers(this.#context, filters, signal);
  }

  async keepVolumes(id: ContainerId): Promise<void> {
    await this.#context.volumes.disown(id);
  }

  async createExec(container: ContainerId, create: ExecCreate, signal: AbortSignal): Promise<ExecId> {
    signal.throwIfAborted();
    const target = await this.#requireAfterStart(container);
    if (target.isPaused) await awaitShortPause(this.#context, target, signal);
    return this.#execs.create(target, create);
  }

  async startExec(id: ExecId, signal: AbortSignal): Promise<ExecStream> {
    return this.#execs.start(id, signal);
  }

  async startExecDetached(id: ExecId, signal: AbortSignal): Promise<void> {
    return this.#execs.startDetached(id, signal);
  }

  inspectExec(id: ExecId): ExecInspect | undefined {
    return this.#execs.inspect(id);
  }

  async resizeExec(id: ExecId, rows: number, columns: number): Promise<void> {
    return this.#execs.resize(id, rows, columns);
  }

  isContainerRunning(id: ContainerId): boolean {
    return this.#context.containers.get(id)?.isRunning ?? false;
  }

  runProgram(
    file: string,
    args: readonly string[],
    timeoutMs: number,
    options: { readonly input?: string; readonly maxOutputBytes?: number } = {},
  ): Promise<ProgramResult> {
    return this.#context.launcher.run(file, args, timeoutMs, options);
  }

  async checkRuntime(timeoutMs: number): Promise<void> {
    await this.#context.crunCopy.refresh();
    await this.#context.programCheck.check(timeoutMs);
    await this.#context.startProbe.check(this.#context);
  }

  async openBuilder(
    images: Images,
    directory: string,
    limits: BuildLimits,
    reclaimSpace: ReclaimSpace,
  ): Promise<Builder> {
    const builder = new Builder(this.#context, images, directory, limits, reclaimSpace);
    await builder.recover();
    return builder;
  }

  get host(): HostFeatures {
    return toHostFeatures(this.#context.host);
  }

  get components(): ReadonlyArray<{ readonly Name: string; readonly Version: string }> {
    const { host, crunCopy } = this.#context;
    const crun = crunCopy.versionInUse === undefined ? [] : [{ Name: 'crun', Version: crunCopy.versionInUse }];
    return [{ Name: 'runc', Version: host.runcVersion }, ...crun];
  }

  /** Stops execs and watches, which belong to the daemon. Containers keep running. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelSweep();
    this.#context.exits.close();
    this.#health.close();
    this.#context.restarter.close();
    this.#context.volumes.close();
    const containers = this.#context.containers.all();
    await this.#execs.close();
    await this.#context.autoRemover.close();
    // A canceled commit must resume its container first.
    await Promise.all(containers.map((container) => container.commitLock.run(async () => undefined)));
    // Wait for in-flight operations, so that nothing writes to the journal afterward.
    await Promise.all(containers.map((container) => container.lock.run(async () => undefined)));
    await Promise.all(containers.map((container) => container.stopLogRotation()));
    await this.#context.logShipping.close();
    await this.#context.files.close();
    // The launcher must exit first, because it is a member of the cgroups that are removed next.
    await this.#context.launcher.close();
    await this.#execs.waitForChecks();
    await this.#context.cgroups.removeEmptyParents(!containers.some(({ isRunning }) => isRunning));
  }

  #inspect(container: Container): ContainerInspect {
    const running = this.#execs.runningIn(container.record.id);
    return toContainerInspect(container, running, this.#context.host.cgroupVersion);
  }

  #require(idOrName: string): Container {
    return this.#context.containers.require(idOrName);
  }

  /** Waits for a start that is queued or in progress, as Docker does before it checks that a container is running. */
  async #requireAfterStart(idOrName: string): Promise<Container> {
    const container = this.#require(idOrName);
    if (!container.isRunning) await container.lock.run(async () => undefined);
    return container;
  }

  #checkOpen(): void {
    if (this.#isClosed) throw engineError('engine-closed');
  }

  #scheduleSweep(): void {
    this.#cancelSweep = this.#context.clock.after(SWEEP_INTERVAL_MS, () => {
      sweep(this.#context)
        .catch((cause: unknown) => this.#context.log.error({ cause }, 'container sweep failed'))
        .finally(() => {
          if (!this.#isClosed) this.#scheduleSweep();
        });
    });
  }
}

/**
 * Opens the embedded engine. Before resolving, it adopts, records or cleans up the containers of previous daemon runs.
 *
 * @throws {RucheError} If a prerequisite is missing: root, runc, conmon or the seccomp profile. The message explains
 *   the fix.
 */
export async function createEmbeddedEngine(
  options: EmbeddedEngineOptions & NetworkingOptions,
): Promise<EmbeddedEngine> {
  const engine = new EmbeddedEngineImpl(await createContext(options), options);
  await engine.open(options);
  return engine;
}
