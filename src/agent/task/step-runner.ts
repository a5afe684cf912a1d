import { assert, isRetryable, messageOf, RucheError } from '../../base/index.ts';
import type { ContainerCreate, ContainerInspect, Engine } from '../../engine/index.ts';
import {
  type ContainerId,
  cdiDeviceNames,
  dataNameOf,
  describeVolumeProblem,
  downloadPinOf,
  type ExpectedVolume,
  hasComposeStartup,
  type ImagePin,
  isHostPath,
  type Mount,
  type NetworkId,
  type NodeDescription,
  optOutTargets,
  type PullCredentials,
  payloadFiles,
  pinnedImageId,
  pinnedReference,
  pinOf,
  privateFilePaths,
  projectDirectories,
  projectFileSets,
  STACK_LABEL,
  TASK_ID_LABEL,
  type TaskId,
  type TaskTemplate,
  writableFilePaths,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { type AnonymousVolumes, mayHaveAnonymousData } from '../container/anonymous-volumes.ts';
import { withServiceDiscovery } from '../container/dns-config.ts';
import { bindSources, networkMode, withHostGateway } from '../container/host-config.ts';
import { hostPorts, withPorts, withPortsLabel } from '../container/host-ports.ts';
import {
  type ProjectMounts,
  withMappableOwners,
  withProjectMounts,
  withReadablePrivateFiles,
} from '../container/project-mounts.ts';
import { type ContainerPlan, planContainer, stopGraceMs } from '../container/spec.ts';
import { type PrepareFilesOptions, prepareTaskFiles } from '../container/task-files.ts';
import { hasNameOfTask } from '../container/task-name.ts';
import {
  checkExistingVolume,
  checkStackVolume,
  configuredVolumes,
  stackVolumes,
  volumeSlotTimeoutMs,
} from '../container/volume-config.ts';
import { withDeadline } from '../deadline.ts';
import type {
  AddDevices,
  CheckVolume,
  ContainerWithDevices,
  FindDatabases,
  HostPortBinding,
  StopStandIns,
  TaskNetwork,
  TaskSandbox,
} from '../dependencies.ts';
import { agentError } from '../errors.ts';
import type { ImagePuller, PullObserver } from '../images/image-puller.ts';
import {
  type ContainerInfo,
  createdContainerInfo,
  SIGKILL_EXIT_CODE,
  stoppedContainerInfo,
  toContainerInfo,
} from './container-info.ts';
import type { DataGuard } from './data-guard.ts';
import type { StepKind } from './events.ts';
import { withUnlimitedStart } from './health.ts';
import type { WorkQueue } from './work-queue.ts';

/** What a node needs to get the image of a task that it will be assigned. */
export interface TaskImage {
  readonly reference: string;
  readonly pin: ImagePin | undefined;
  /** The registry credentials of the service, and those of the cluster. */
  readonly credentials: PullCredentials | undefined;
  readonly login: PullCredentials | undefined;
}

/** Timeouts for individual engine calls, in milliseconds. They are far longer than the calls take on a loaded host. */
const CREATE_TIMEOUT_MS = 120_000;
const START_TIMEOUT_MS = 120_000;
const REMOVE_TIMEOUT_MS = 120_000;
const INSPECT_TIMEOUT_MS = 30_000;
const NETWORK_TIMEOUT_MS = 30_000;
/** Extra time after the stop grace period for the engine to kill the container and respond, in milliseconds. */
const STOP_TIMEOUT_MARGIN_MS = 30_000;

/** The timer of an engine can fire this much earlier than the agent's clock says. */
const TIMER_TOLERANCE_MS = 10;

export interface StepRunnerOptions extends PrepareFilesOptions {
  readonly engine: Engine;
  readonly queue: WorkQueue;
  readonly images: ImagePuller;
  readonly network: TaskNetwork;
  /** Returns the node description used to expand templates. */
  readonly describe: (signal: AbortSignal) => Promise<NodeDescription>;
  /** Undefined if the node has no CDI devices. */
  readonly addDevices?: AddDevices | undefined;
  /** Undefined if the node has no volumes. */
  readonly checkVolume?: CheckVolume | undefined;
  readonly guard: DataGuard;
  /** Undefined in the runner of a stand-in. */
  readonly findDatabases?: FindDatabases | undefined;
  readonly stopStandIns?: StopStandIns | undefined;
  readonly defaultPidsLimit?: number | undefined;
  readonly projectMounts?: ProjectMounts | undefined;
  readonly anonymousVolumes?: AnonymousVolumes | undefined;
  /** Checks that a bind mount's source exists on the node. If undefined, the check is left to the engine. */
  readonly hostPathExists: ((path: string) => Promise<boolean>) | undefined;
}

/** The task that a step operates on. A task without a template can only be stopped and removed. */
export interface StepTarget {
  readonly task: AssignedTask;
  readonly template: TaskTemplate | undefined;
  readonly container: ContainerInfo | undefined;
  /** Whether the container will be removed right after it stops, so its exit status is not needed. */
  readonly isToBeRemoved: boolean;
  /** Whether a stop must kill the container at once. */
  readonly isUrgent?: boolean;
  readonly observer?: PullObserver;
}

type SandboxRequest = readonly [networks: readonly NetworkId[], ports: readonly HostPortBinding[], signal: AbortSignal];

/**
 * Runs the state machine's steps against the engine and the network. Every step finishes, times out or is canceled by
 * its signal.
 */
export class StepRunner {
  readonly #options: StepRunnerOptions;
  /** Tasks whose namespace this process has prepared, each with the promise to await before its container starts. */
  readonly #prepared = new Map<TaskId, TaskSandbox['linked']>();
  /** Network preparations in flight. They continue even if their step is canceled. */
  readonly #preparing = new Map<TaskId, Promise<TaskSandbox | undefined>>();
  readonly #releases = new Map<TaskId, Promise<void>>();

  constructor(options: StepRunnerOptions) {
    this.#options = options;
  }

  /**
   * Runs one step and returns the container's state afterward.
   *
   * @throws {RucheError} If the step fails. The error is retryable if the step may succeed later.
   */
  async run(step: StepKind, target: StepTarget, signal: AbortSignal): Promise<ContainerInfo | undefined> {
    switch (step) {
      case 'pull':
        await this.#pull(target, signal);
        return target.container;
      case 'create':
        return this.#create(target, signal);
      case 'start':
        return this.#start(target, signal);
      case 'stop':
        return this.#stop(target, signal);
      case 'remove':
        return this.#remove(target, signal);
      case 'inspect':
        return this.#findContainer(target, signal);
    }
  }

  /**
   * Removes the task's network namespace. Concurrent calls share one release, unless a pending preparation could
   * recreate the namespace.
   */
  releaseNetwork(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const inFlight = this.#releases.get(taskId);
    if (inFlight !== undefined && !this.#preparing.has(taskId)) return inFlight;
    const release = this.#release(taskId, signal);
    this.#releases.set(taskId, release);
    const untrack = () => {
      if (this.#releases.get(taskId) === release) this.#releases.delete(taskId);
    };
    release.then(untrack, untrack);
    return release;
  }

  /** Removes the unneeded namespaces that a crashed agent process left behind. Returns the IDs of their tasks. */
  async sweepNetworks(isNeeded: (taskId: TaskId) => boolean, signal: AbortSignal): Promise<readonly TaskId[]> {
    const { clock, network } = this.#options;
    const deadline = { what: 'listing task networks', timeoutMs: NETWORK_TIMEOUT_MS, signal };
    const listed = await withDeadline(clock, deadline, () => network.list());
    const orphaned = listed.filter((taskId) => !isNeeded(taskId));
    for (const taskId of orphaned) await this.releaseNetwork(taskId, signal);
    return orphaned;
  }

  /** Resolves when all pending releases have settled. Failures are reported to the callers of `releaseNetwork`. */
  async waitForReleases(): Promise<void> {
    await Promise.allSettled(this.#releases.values());
  }

  async #release(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const { clock, network } = this.#options;
    this.#prepared.delete(taskId);
    const deadline = { what: `releasing the network of task ${taskId}`, timeoutMs: NETWORK_TIMEOUT_MS, signal };
    const pending = [this.#preparing.get(taskId), this.#releases.get(taskId)];
    await withDeadline(clock, deadline, async () => {
      // Wait for a canceled preparation, which could otherwise create the namespace after this release and leak it.
      await Promise.allSettled(pending);
      await network.release(taskId);
    });
  }

  inspect(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    return this.#options.queue.run('inspect', signal, () => this.#inspectNow(idOrName, signal));
  }

  #enqueue<T>(
    kind: 'create' | 'start' | 'remove',
    template: TaskTemplate | undefined,
    signal: AbortSignal,
    work: () => Promise<T>,
  ): Promise<T> {
    return this.#options.queue.run(kind, signal, work, volumeSlotTimeoutMs(template?.Spec.ContainerSpec?.Mounts));
  }

  /** Removes a container. There is no `template` if it belongs to no task. */
  removeContainer(id: ContainerId, signal: AbortSignal, template?: TaskTemplate): Promise<void> {
    const { clock, engine } = this.#options;
    const deadline = { what: `removing container ${id}`, timeoutMs: REMOVE_TIMEOUT_MS, signal };
    return this.#enqueue('remove', template, signal, () =>
      withDeadline(clock, deadline, (inner) => engine.removeContainer(id, inner)),
    );
  }

  /** Gets the image of a task that is not assigned yet. */
  async pullAhead({ reference, pin, credentials, login }: TaskImage, signal: AbortSignal): Promise<void> {
    const context = { login, copyId: await this.#copyId(pin, signal) };
    await this.#options.images.ensure(await this.#pinned(reference, pin, signal), credentials, signal, context);
  }

  async #pull({ task, template, observer }: StepTarget, signal: AbortSignal): Promise<void> {
    const image = await this.#exactImage(requireTemplate(task, template), signal);
    const version = `${task.ServiceID}/${task.SpecVersion}`;
    const context = {
      ...observer,
      version,
      taskId: task.ID,
      copyId: await this.#copyId(downloadPinOf(template?.Image), signal),
    };
    await this.#options.images.ensure(image, template?.Credentials, signal, context);
  }

  /** Returns the ID under which other nodes may have a registry's image. */
  async #copyId(pin: ImagePin | undefined, signal: AbortSignal): Promise<string | undefined> {
    if (pin?.Source !== 'registry' || pin.Images === undefined) return undefined;
    return pinnedImageId(pin, (await this.#options.describe(signal)).Platform?.Architecture);
  }

  /** Returns the digest or ID that the template's tag is pinned to, or its reference if there is no pin. */
  #exactImage({ Spec, Image }: TaskTemplate, signal: AbortSignal): Promise<string> {
    return this.#pinned(Spec.ContainerSpec?.Image ?? '', pinOf(Image), signal);
  }

  async #pinned(reference: string, pin: ImagePin | undefined, signal: AbortSignal): Promise<string> {
    // Without a tag, an engine would match a name such as `db` against the start of the IDs of unrelated images.
    if (pin === undefined) return /^[0-9a-f]{1,11}$/.test(reference) ? `${reference}:latest` : reference;
    return pinnedReference(reference, pin, (await this.#options.describe(signal)).Platform?.Architecture);
  }

  async #create(target: StepTarget, signal: AbortSignal): Promise<ContainerInfo> {
    const { describe, stopStandIns, guard, images, findDatabases } = this.#options;
    const template = requireTemplate(target.task, target.template);
    const plan = planContainer(target.task, template, await describe(signal));
    for (const mount of plan.create.HostConfig?.Mounts ?? [])
      if (mount.Source && stopStandIns !== undefined) await stopStandIns(dataNameOf(mount));
    // The volume of another stack must be refused before its data is set aside.
    if (target.task.Volumes?.some(({ StartsEmpty }) => StartsEmpty))
      await this.#checkVolumes(plan.create.HostConfig?.Mounts ?? [], signal);
    if (target.task.Volumes !== undefined) await this.#requireData(target.task.Volumes, signal);
    await this.#requireDisks(target.task, template, signal);
    await this.#checkBindSources(bindSources(plan.create.HostConfig?.Mounts ?? []));
    const image = async () => images.engineReference(await this.#exactImage(template, signal));
    if (findDatabases !== undefined)
      await guard.checkFiles({ template, create: plan.create, image }, findDatabases, signal);
    return this.#withProjectMounts('create', target, plan, signal, (provided) =>
      this.#createPlanned(target, provided, signal),
    );
  }

  /** Copying files can take long, so it happens outside of the work queue. */
  async #withProjectMounts<T>(
    step: 'create' | 'start',
    target: StepTarget,
    plan: ContainerPlan,
    signal: AbortSignal,
    use: (plan: ContainerPlan) => Promise<T>,
  ): Promise<T> {
    const { projectMounts, payloads, images } = this.#options;
    const template = requireTemplate(target.task, target.template);
    const stack = template.ServiceLabels?.[STACK_LABEL];
    const fileSets = projectFileSets(template.Spec, stack, (file) => Buffer.from(payloads.get(file).Data, 'base64'));
    const hasProjectFiles = fileSets.length > 0 || privateFilePaths(plan.create.Labels).length > 0;
    if (projectMounts === undefined || !hasProjectFiles) return use(plan);
    const image = images.engineReference(await this.#exactImage(template, signal));
    const user = await projectMounts.userOf(image, plan.create.User, signal);
    const mounts = plan.create.HostConfig?.Mounts ?? [];
    const writablePaths = writableFilePaths(plan.create.Labels);
    const request = { step, taskId: target.task.ID, user, fileSets, mounts, writablePaths };
    const hasUserNamespace = template.Spec.ContainerSpec?.UserNamespace === 'private';
    const readable = withReadablePrivateFiles(hasUserNamespace ? withMappableOwners(plan, request) : plan, user);
    if (fileSets.length === 0) return use(readable);
    return projectMounts.provide(request, signal, (provided) => use(withProjectMounts(readable, request, provided)));
  }

  async #createPlanned(target: StepTarget, plan: ContainerPlan, signal: AbortSignal): Promise<ContainerInfo> {
    const { queue } = this.#options;
    const template = requireTemplate(target.task, target.template);
    const prepareNetwork = () => this.#prepareNetwork(target, signal);
    // A task waits until it has joined its networks, and it must not occupy one of the engine's slots meanwhile. A task
    // without networks does not wait, because its link is set up while its container is created.
    const hasNetworks = networksOf(target.task).length > 0;
    const joined = hasNetworks ? await queue.run('network', signal, prepareNetwork) : undefined;
    return this.#enqueue('create', template, signal, async () => {
      const newVolumes = await this.#checkVolumes(plan.create.HostConfig?.Mounts ?? [], signal);
      const mounted =
        plan.files.length === 0 ? plan.create : await prepareTaskFiles(this.#options, target.task.ID, plan, signal);
      const sandbox = hasNetworks ? joined : await prepareNetwork();
      const bound = withPorts(withHostGateway(mounted, sandbox?.hostAddress), sandbox?.ports ?? hostPorts(template));
      const isEngineNamespace = sandbox !== undefined && sandbox.path === undefined;
      const create = isEngineNamespace ? withPortsLabel(bound) : bound;
      const withDevices = this.#withDevices(target.task, this.#withStartup(template, this.#withPidsLimit(create)));
      const container = await this.#createInSandbox(target, plan.name, withDevices, sandbox, signal);
      await this.#checkNewVolumes(container, newVolumes, signal);
      return container;
    });
  }

  #withPidsLimit(create: ContainerCreate): ContainerCreate {
    const PidsLimit = create.HostConfig?.PidsLimit ?? this.#options.defaultPidsLimit;
    return PidsLimit === undefined ? create : { ...create, HostConfig: { ...create.HostConfig, PidsLimit } };
  }

  #withStartup({ ServiceLabels }: TaskTemplate, create: ContainerCreate): ContainerCreate {
    if (!hasComposeStartup({ Labels: ServiceLabels })) return create;
    return { ...create, Healthcheck: withUnlimitedStart(create.Healthcheck ?? {}) };
  }

  #withDevices({ GenericResources = [] }: AssignedTask, create: ContainerCreate): ContainerWithDevices {
    const { addDevices } = this.#options;
    const names = cdiDeviceNames(GenericResources);
    if (names.length === 0) return { create };
    assert(addDevices !== undefined, 'a node that reports CDI devices can add them');
    return addDevices(create, names);
  }

  /** Removes a new container and throws if a task of another stack has created one of its volumes in the meantime. */
  async #checkNewVolumes({ id }: ContainerInfo, mounts: readonly Mount[], signal: AbortSignal): Promise<void> {
    const { clock, engine } = this.#options;
    try {
      await this.#checkVolumes(mounts, signal);
    } catch (error) {
      const deadline = { what: `removing container ${id}`, timeoutMs: REMOVE_TIMEOUT_MS, signal };
      await withDeadline(clock, deadline, (inner) => engine.removeContainer(id, inner));
      throw error;
    }
  }

  async #createInSandbox(
    target: StepTarget,
    name: string,
    { create, hooks }: ContainerWithDevices,
    sandbox: TaskSandbox | undefined,
    signal: AbortSignal,
  ): Promise<ContainerInfo> {
    const { clock, engine, network } = this.#options;
    const endpoints = network.endpoints(target.task);
    const template = requireTemplate(target.task, target.template);
    const image = this.#options.images.engineReference(await this.#exactImage(template, signal));
    // An ID would hide the image's name in `docker ps`, so the engine gets both.
    const isPinnedById = pinOf(template.Image)?.Source === 'cluster';
    const namesNetwork = endpoints.length > 0 || create.HostConfig?.NetworkMode !== undefined;
    const MacAddress = namesNetwork ? undefined : network.defaultMacAddress?.(target.task.ID);
    const pinned = { ...create, ...(!isPinnedById && { Image: image }), ...(MacAddress && { MacAddress }) };
    const spec = template.Spec.ContainerSpec;
    const options = {
      ...(isPinnedById && { imageId: image }),
      ...(sandbox?.path !== undefined && { networkNamespace: sandbox.path }),
      ...(sandbox?.addresses !== undefined && { addresses: sandbox.addresses }),
      ...(sandbox?.networks !== undefined && { networks: sandbox.networks }),
      ...(endpoints.length > 0 && { endpoints }),
      ...(hooks !== undefined && { hooks }),
      ...(spec?.UserNamespace === 'private' && { userNamespace: { optOutTargets: optOutTargets(spec) } }),
    };
    const deadline = { what: `creating container ${name}`, timeoutMs: CREATE_TIMEOUT_MS, signal };
    try {
      const id = await withDeadline(clock, deadline, (inner) =>
        engine.createContainer(name, this.#withServiceDns(target.task, pinned, sandbox), { ...options, signal: inner }),
      );
      return createdContainerInfo(id);
    } catch (error) {
      if (!(error instanceof RucheError) || error.code !== 'container-name-taken') throw error;
      // Container names are never reused, so an earlier attempt for this task created that container.
      const found = await this.#findContainer(target, signal, name);
      if (found === undefined) throw error;
      return found;
    }
  }

  #withServiceDns(task: AssignedTask, create: ContainerCreate, sandbox: TaskSandbox | undefined): ContainerCreate {
    const { dns } = this.#options.network;
    const { HostConfig = {} } = create;
    // The DNS server has no records for a network in which neither the cluster nor the node assigned the address, and
    // is unreachable from it.
    const nodeAddresses =
      sandbox?.linked === undefined ? (sandbox?.networks ?? []).flatMap(({ addresses }) => addresses) : [];
    const addresses = [...(task.NetworksAttachments ?? []).flatMap(({ Addresses }) => Addresses), ...nodeAddresses];
    // A task that is only on the default bridge queries its custom name servers directly.
    const isDefaultBridgeOnly = sandbox?.linked !== undefined && HostConfig.Dns === undefined;
    const usesNodeDns = addresses.length > 0 || isDefaultBridgeOnly || sandbox?.hasGatewayBridge === true;
    if (dns === undefined || !usesNodeDns) return create;
    return { ...create, HostConfig: withServiceDiscovery(HostConfig, addresses, dns.address, dns.mode) };
  }

  async #start(target: StepTarget, signal: AbortSignal): Promise<ContainerInfo | undefined> {
    const { task, template } = target;
    const hasPrivateFiles = privateFilePaths(template?.Spec.ContainerSpec?.Labels).length > 0;
    if (template === undefined || (projectDirectories(template.Spec).length === 0 && !hasPrivateFiles))
      return this.#startContainer(target, signal);
    // The project's files must not recreate a volume that was lost.
    await this.#requireData(task.Volumes?.map(asCreated) ?? [], signal);
    const plan = planContainer(task, template, await this.#options.describe(signal));
    return this.#withProjectMounts('start', target, plan, signal, (provided) =>
      this.#startContainer(target, signal, provided),
    );
  }

  #startContainer(
    { task, template, container }: StepTarget,
    signal: AbortSignal,
    plan?: ContainerPlan,
  ): Promise<ContainerInfo | undefined> {
    const { clock, engine, describe, guard } = this.#options;
    const { id } = requireContainer(task, container);
    const deadline = { what: `starting container ${id}`, timeoutMs: START_TIMEOUT_MS, signal };
    return this.#enqueue('start', template, signal, async () => {
      if (task.Volumes !== undefined) await this.#requireData(task.Volumes.map(asCreated), signal);
      if (template !== undefined) await this.#requireDisks(task, template, signal);
      // Secret and config files do not survive a reboot, so write them again if needed.
      if (template !== undefined && payloadFiles(template.Spec.ContainerSpec ?? {}).length > 0)
        await prepareTaskFiles(
          this.#options,
          task.ID,
          plan ?? planContainer(task, template, await describe(signal)),
          signal,
        );
      // A container created before a reboot or agent restart may refer to a namespace that no longer exists. Wait for
      // the link before starting, rather than in parallel, because it may have failed before.
      if (!this.#prepared.has(task.ID)) {
        const sandbox = await this.#prepareNetwork({ task, template }, signal);
        await withDeadline(clock, deadline, async () => sandbox?.linked);
      }
      const start = () =>
        withDeadline(clock, deadline, (inner) => engine.startContainer(id, inner, this.#prepared.get(task.ID)));
      await guard.startAlone(id, template, start, signal);
      return this.#inspectInfo(id, signal);
    });
  }

  #stop(target: StepTarget, signal: AbortSignal): Promise<ContainerInfo | undefined> {
    const { clock, engine, queue } = this.#options;
    const { task, template, container, isToBeRemoved, isUrgent } = target;
    const cached = requireContainer(task, container);
    const { id } = cached;
    const graceMs = isUrgent ? 0 : stopGraceMs(template);
    const deadline = { what: `stopping container ${id}`, timeoutMs: graceMs + STOP_TIMEOUT_MARGIN_MS, signal };
    const stop = async () => {
      const killAt = clock.now() + graceMs;
      await withDeadline(clock, deadline, (inner) => engine.stopContainer(id, graceMs, inner));
      const hasUsedGracePeriod = graceMs > 0 && clock.now() >= killAt - TIMER_TOLERANCE_MS;
      if (isToBeRemoved && !hasUsedGracePeriod) return stoppedContainerInfo(cached);
      const stopped = await this.#inspectInfo(id, signal);
      const wasKilled = hasUsedGracePeriod && stopped?.exitCode === SIGKILL_EXIT_CODE;
      return wasKilled ? { ...stopped, wasKilled } : stopped;
    };
    return isUrgent ? stop() : queue.run('stop', signal, stop);
  }

  async #remove({ task, template, container }: StepTarget, signal: AbortSignal): Promise<undefined> {
    const { id } = requireContainer(task, container);
    if (template !== undefined && mayHaveAnonymousData(task, template)) {
      const removed = { id, service: template.ServiceName, labels: template.ServiceLabels ?? {} };
      await this.#options.anonymousVolumes?.moveToTrash(removed, signal);
    }
    await this.removeContainer(id, signal, template);
    await this.releaseNetwork(task.ID, signal);
    if (projectDirectories(template?.Spec).length > 0) await this.#options.projectMounts?.collect(signal);
  }

  async #inspectInfo(id: ContainerId, signal: AbortSignal): Promise<ContainerInfo | undefined> {
    const inspect = await this.#inspectNow(id, signal);
    return inspect === undefined ? undefined : toContainerInfo(inspect);
  }

  /** Makes every `RucheError` retryable, because a failed inspect does not mean that the preceding step failed. */
  async #inspectNow(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    const { clock, engine } = this.#options;
    const deadline = { what: `inspecting container ${idOrName}`, timeoutMs: INSPECT_TIMEOUT_MS, signal };
    try {
      return await withDeadline(clock, deadline, (inner) => engine.inspectContainer(idOrName, inner));
    } catch (error) {
      if (!(error instanceof RucheError) || isRetryable(error)) throw error;
      throw agentError('container-inspect-failed', { reason: messageOf(error), cause: error });
    }
  }

  /** Finds the task's container by ID, by name or by task label. */
  async #findContainer(
    { task, container }: StepTarget,
    signal: AbortSignal,
    name?: string,
  ): Promise<ContainerInfo | undefined> {
    const { clock, engine } = this.#options;
    const idOrName = container?.id ?? name;
    if (idOrName !== undefined) {
      const inspect = await this.#inspectNow(idOrName, signal);
      return inspect?.Config.Labels?.[TASK_ID_LABEL] === task.ID ? toContainerInfo(inspect) : undefined;
    }
    const label = `${TASK_ID_LABEL}=${task.ID}`;
    const deadline = { what: `finding the container of task ${task.ID}`, timeoutMs: INSPECT_TIMEOUT_MS, signal };
    const labeled = await withDeadline(clock, deadline, (inner) => engine.listContainers(label, inner));
    const found = labeled.find((each) => hasNameOfTask(each, task.ID));
    return found === undefined ? undefined : toContainerInfo(found);
  }

  async #prepareNetwork(
    { task, template }: Pick<StepTarget, 'task' | 'template'>,
    signal: AbortSignal,
  ): Promise<TaskSandbox | undefined> {
    const { clock, log } = this.#options;
    const { ID: taskId, Status } = task;
    // The `host` and `none` modes need no preparation. A task that names no network uses `bridge`.
    const mode = template && networkMode(template.Spec);
    if (mode === 'host' || mode === 'none') return undefined;
    const deadline = { what: `preparing the network of task ${taskId}`, timeoutMs: NETWORK_TIMEOUT_MS, signal };
    // A restarted container must keep the ports that it was created with.
    const ports = hostPorts(template, Status.PortStatus?.Ports);
    const sandbox = await withDeadline(clock, deadline, (inner) =>
      this.#trackPreparation(taskId, networksOf(task), ports, inner),
    );
    if (sandbox?.warning !== undefined) log.warn({ taskId }, sandbox.warning);
    this.#prepared.set(taskId, sandbox?.linked);
    // If the link fails, the next start prepares the network again.
    sandbox?.linked?.catch(() => this.#prepared.delete(taskId));
    return sandbox;
  }

  #trackPreparation(taskId: TaskId, ...request: SandboxRequest): Promise<TaskSandbox | undefined> {
    const preparation = this.#prepareAfterRelease(taskId, ...request);
    this.#preparing.set(taskId, preparation);
    const untrack = () => {
      if (this.#preparing.get(taskId) === preparation) this.#preparing.delete(taskId);
    };
    preparation.then(untrack, untrack);
    return preparation;
  }

  async #prepareAfterRelease(taskId: TaskId, ...request: SandboxRequest): Promise<TaskSandbox | undefined> {
    await Promise.allSettled([this.#releases.get(taskId)]);
    return this.#options.network.prepare(taskId, ...request);
  }

  /** Throws a retryable error unless this node has the data that a task expects. An engine would create an empty volume instead. */
  async #requireData(expectedVolumes: readonly ExpectedVolume[], signal: AbortSignal): Promise<void> {
    const { clock, checkVolume } = this.#options;
    if (checkVolume === undefined) return;
    for (const expected of expectedVolumes) {
      const deadline = { what: `checking volume ${expected.Name}`, timeoutMs: INSPECT_TIMEOUT_MS, signal };
      const { problem } = await withDeadline(clock, deadline, (inner) => checkVolume(expected, inner));
      if (problem === undefined || (problem === 'missing' && expected.State === 'new')) continue;
      throw agentError('volume-unavailable', { reason: describeVolumeProblem(expected.Name, 'this node', problem) });
    }
  }

  #requireDisks(task: AssignedTask, template: TaskTemplate, signal: AbortSignal): Promise<void> {
    const { describe, guard } = this.#options;
    const mounts = async () => planContainer(task, template, await describe(signal)).create.HostConfig?.Mounts ?? [];
    return guard.checkDisks(template, mounts, task.Volumes ?? [], signal);
  }

  /** Throws if an existing volume does not fit its mount. Returns the mounts of a stack's volumes that do not exist yet. */
  async #checkVolumes(mounts: readonly Mount[], signal: AbortSignal): Promise<readonly Mount[]> {
    const { clock, engine } = this.#options;
    const find = (name: string) => {
      const deadline = { what: `inspecting volume ${name}`, timeoutMs: INSPECT_TIMEOUT_MS, signal };
      return withDeadline(clock, deadline, (inner) => engine.findVolume(name, inner));
    };
    const missing: Mount[] = [];
    for (const mount of stackVolumes(mounts)) {
      const existing = await find(mount.Source ?? '');
      if (existing === undefined) missing.push(mount);
      else checkStackVolume(mount, existing);
    }
    for (const [name, config] of configuredVolumes(mounts)) {
      const existing = await find(name);
      if (existing !== undefined) checkExistingVolume(name, config, existing);
    }
    return missing;
  }

  async #checkBindSources(sources: readonly string[]): Promise<void> {
    const { hostPathExists } = this.#options;
    if (hostPathExists === undefined) return;
    for (const source of sources)
      if (!(await hostPathExists(source))) throw agentError('mount-bind-missing', { source });
  }
}

/** A new volume exists once its container does, and it must be marked before anything writes to it. A host path may appear only at the start. */
function asCreated(expected: ExpectedVolume): ExpectedVolume {
  return expected.State === 'new' && !isHostPath(expected.Name) ? { ...expected, State: 'unmarked' } : expected;
}

function networksOf({ NetworksAttachments = [] }: AssignedTask): readonly NetworkId[] {
  return NetworksAttachments.map(({ Network }) => Network);
}

function requireTemplate(task: AssignedTask, template: TaskTemplate | undefined): TaskTemplate {
  if (template !== undefined) return template;
  throw agentError('task-template-missing', { taskId: task.ID, specVersion: task.SpecVersion });
}

function requireContainer(task: AssignedTask, container: ContainerInfo | undefined): ContainerInfo {
  if (container !== undefined) return container;
  throw agentError('task-container-not-found', { taskId: task.ID });
}
