import { isRetryable, messageOf, RucheError } from '../../base/index.ts';
import type { ContainerCreate, ContainerInspect, Engine } from '../../engine/index.ts';
import {
  type ContainerId,
  type NetworkId,
  type NodeDescription,
  type PortConfig,
  payloadFiles,
  TASK_ID_LABEL,
  type TaskId,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { askingForServices } from '../container/dns-config.ts';
import { bindSources, networkMode } from '../container/host-config.ts';
import { hostPorts, withPorts, withPortsNoted } from '../container/host-ports.ts';
import { planContainer, stopGraceMs } from '../container/spec.ts';
import { type FileSupplyOptions, supplyFiles } from '../container/task-files.ts';
import { withDeadline } from '../deadline.ts';
import type { TaskNetwork, TaskPlace } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import type { ImageShelf } from '../images/image-puller.ts';
import { type ContainerFacts, containerFacts, createdFacts, stoppedFacts } from './container-info.ts';
import type { StepKind } from './events.ts';
import type { WorkQueue } from './work-queue.ts';

/** Deadlines of single engine calls, ms: far beyond what a loaded machine takes. */
const CREATE_TIMEOUT_MS = 120_000;
const START_TIMEOUT_MS = 120_000;
const REMOVE_TIMEOUT_MS = 120_000;
const LOOK_TIMEOUT_MS = 30_000;
const NETWORK_TIMEOUT_MS = 30_000;
/** What an engine may take beyond the grace period to kill and report, ms. */
const STOP_SLACK_MS = 30_000;

export interface StepRunnerOptions extends FileSupplyOptions {
  readonly engine: Engine;
  readonly queue: WorkQueue;
  readonly images: ImageShelf;
  readonly network: TaskNetwork;
  /** The node as templates see it. */
  readonly describe: (signal: AbortSignal) => Promise<NodeDescription>;
  /** Whether a bind mount's source exists on the node; without it the engine judges. */
  readonly hostPathExists: ((path: string) => Promise<boolean>) | undefined;
}

/** The task that a step is for. Without template it can only be stopped and removed. */
export interface StepSubject {
  readonly task: AssignedTask;
  readonly template: TaskTemplate | undefined;
  readonly container: ContainerFacts | undefined;
  /** Nobody will ask how the container ended: it goes next. */
  readonly isToBeRemoved: boolean;
}

type WantedPlace = readonly [networks: readonly NetworkId[], ports: readonly PortConfig[], signal: AbortSignal];

/** Carries the machine's steps out on engine and network. Every step ends: by its result, its deadline or its signal. */
export class StepRunner {
  readonly #options: StepRunnerOptions;
  /** Tasks whose namespace was made since this process runs, and what their containers wait for to start. */
  readonly #prepared = new Map<TaskId, TaskPlace['linked']>();
  /** Preparations under way; they go on when their step is given up. */
  readonly #preparing = new Map<TaskId, Promise<TaskPlace | undefined>>();
  readonly #releases = new Map<TaskId, Promise<void>>();

  constructor(options: StepRunnerOptions) {
    this.#options = options;
  }

  /** The container after the step. Rejects with `RucheError` when it can't be done, a retryable `RucheError` when it may succeed later. */
  async run(step: StepKind, subject: StepSubject, signal: AbortSignal): Promise<ContainerFacts | undefined> {
    switch (step) {
      case 'pull':
        await this.#pull(subject, signal);
        return subject.container;
      case 'create':
        return this.#create(subject, signal);
      case 'start':
        return this.#start(subject, signal);
      case 'stop':
        return this.#stop(subject, signal);
      case 'remove':
        return this.#remove(subject, signal);
      case 'look':
        return this.#lookFor(subject, signal);
    }
  }

  /** Takes the task's namespace away. Who asks while that is under way waits for the same, unless it may be made once more after it. */
  releaseNetwork(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const underWay = this.#releases.get(taskId);
    if (underWay !== undefined && !this.#preparing.has(taskId)) return underWay;
    const release = this.#release(taskId, signal);
    this.#releases.set(taskId, release);
    const end = () => {
      if (this.#releases.get(taskId) === release) this.#releases.delete(taskId);
    };
    release.then(end, end);
    return release;
  }

  /** Takes away the namespaces of tasks that need none: a process that died before it had released them left them. */
  async sweepNetworks(isNeeded: (taskId: TaskId) => boolean, signal: AbortSignal): Promise<readonly TaskId[]> {
    const { clock, network } = this.#options;
    const limit = { what: 'listing the networks of tasks', timeoutMs: NETWORK_TIMEOUT_MS, signal };
    const listed = await withDeadline(clock, limit, () => network.list());
    const left = listed.filter((taskId) => !isNeeded(taskId));
    for (const taskId of left) await this.releaseNetwork(taskId, signal);
    return left;
  }

  /** Resolves when no release is under way; whether one failed, its caller was told. */
  async allReleased(): Promise<void> {
    await Promise.allSettled(this.#releases.values());
  }

  async #release(taskId: TaskId, signal: AbortSignal): Promise<void> {
    const { clock, network } = this.#options;
    this.#prepared.delete(taskId);
    const limit = { what: `releasing the network of task ${taskId}`, timeoutMs: NETWORK_TIMEOUT_MS, signal };
    const before = [this.#preparing.get(taskId), this.#releases.get(taskId)];
    await withDeadline(clock, limit, async () => {
      // Else a namespace whose making was given up would appear after this, for ever.
      await Promise.allSettled(before);
      await network.release(taskId);
    });
  }

  /** A container as it is now, by id or name. */
  look(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    return this.#options.queue.run('look', signal, () => this.#inspect(idOrName, signal));
  }

  /** Removes a container that belongs to no task. */
  removeStray(id: ContainerId, signal: AbortSignal): Promise<void> {
    const { clock, engine, queue } = this.#options;
    const limit = { what: `removing container ${id}`, timeoutMs: REMOVE_TIMEOUT_MS, signal };
    return queue.run('remove', signal, () => withDeadline(clock, limit, (inner) => engine.removeContainer(id, inner)));
  }

  async #pull({ task, template }: StepSubject, signal: AbortSignal): Promise<void> {
    const image = neededTemplate(task, template).Spec.ContainerSpec?.Image ?? '';
    await this.#options.images.ensure(image, template?.Credentials, signal);
  }

  async #create(subject: StepSubject, signal: AbortSignal): Promise<ContainerFacts> {
    const { queue, describe } = this.#options;
    const template = neededTemplate(subject.task, subject.template);
    const plan = planContainer(subject.task, template, await describe(signal));
    await this.#checkSources(bindSources(plan.create.HostConfig?.Mounts ?? []));
    return queue.run('create', signal, async () => {
      const mounted =
        plan.files.length === 0 ? plan.create : await supplyFiles(this.#options, subject.task.ID, plan, signal);
      const place = await this.#prepareNetwork(subject, signal);
      const bound = withPorts(mounted, place?.ports ?? hostPorts(template.EndpointSpec));
      const isBesideEngine = place !== undefined && place.path === undefined;
      const create = isBesideEngine ? withPortsNoted(bound) : bound;
      return this.#createIn(subject, { name: plan.name, create, place }, signal);
    });
  }

  async #createIn(
    subject: StepSubject,
    {
      name,
      create,
      place,
    }: { readonly name: string; readonly create: ContainerCreate; readonly place: TaskPlace | undefined },
    signal: AbortSignal,
  ): Promise<ContainerFacts> {
    const { clock, engine, network } = this.#options;
    const endpoints = network.endpoints(subject.task);
    const options = {
      ...(place?.path !== undefined && { networkNamespace: place.path }),
      ...(place?.addresses !== undefined && { addresses: place.addresses }),
      ...(place?.networks !== undefined && { networks: place.networks }),
      ...(endpoints.length > 0 && { endpoints }),
    };
    const limit = { what: `creating container ${name}`, timeoutMs: CREATE_TIMEOUT_MS, signal };
    try {
      const id = await withDeadline(clock, limit, (inner) =>
        engine.createContainer(name, this.#named(subject.task, create, place), { ...options, signal: inner }),
      );
      return createdFacts(id);
    } catch (error) {
      if (!(error instanceof RucheError) || error.code !== 'container-name-taken') throw error;
      // Names are unique for ever: a container of this task's name was made by an earlier try.
      const found = await this.#lookFor(subject, signal, name);
      if (found === undefined) throw error;
      return found;
    }
  }

  #named(task: AssignedTask, create: ContainerCreate, place: TaskPlace | undefined): ContainerCreate {
    const { dns } = this.#options.network;
    const { HostConfig = {} } = create;
    // Of networks in which neither cluster nor node gave an address it knows no names, and there is no way to it.
    const ofNode = place?.linked === undefined ? (place?.networks ?? []).flatMap(({ addresses }) => addresses) : [];
    const addresses = [...(task.NetworksAttachments ?? []).flatMap(({ Addresses }) => Addresses), ...ofNode];
    // Who is in no network reaches name servers of his own by himself.
    const isAlone = place?.linked !== undefined && HostConfig.Dns === undefined;
    if (dns === undefined || !(addresses.length > 0 || isAlone)) return create;
    return { ...create, HostConfig: askingForServices(HostConfig, addresses, dns.address, dns.mode) };
  }

  #start({ task, template, container }: StepSubject, signal: AbortSignal): Promise<ContainerFacts | undefined> {
    const { clock, engine, queue, describe } = this.#options;
    const { id } = knownContainer(task, container);
    const limit = { what: `starting container ${id}`, timeoutMs: START_TIMEOUT_MS, signal };
    return queue.run('start', signal, async () => {
      // Those of an earlier boot are gone.
      if (template !== undefined && payloadFiles(template.Spec.ContainerSpec ?? {}).length > 0)
        await supplyFiles(this.#options, task.ID, planContainer(task, template, await describe(signal)), signal);
      // A container of an earlier boot or process names a namespace that may be gone. A link that failed once is not worth a start beside it.
      if (!this.#prepared.has(task.ID)) {
        const place = await this.#prepareNetwork({ task, template }, signal);
        await withDeadline(clock, limit, async () => place?.linked);
      }
      await withDeadline(clock, limit, (inner) => engine.startContainer(id, inner, this.#prepared.get(task.ID)));
      return this.#factsOf(id, signal);
    });
  }

  #stop(subject: StepSubject, signal: AbortSignal): Promise<ContainerFacts | undefined> {
    const { clock, engine, queue } = this.#options;
    const { task, template, container, isToBeRemoved } = subject;
    const known = knownContainer(task, container);
    const { id } = known;
    const graceMs = stopGraceMs(template);
    const limit = { what: `stopping container ${id}`, timeoutMs: graceMs + STOP_SLACK_MS, signal };
    return queue.run('stop', signal, async () => {
      await withDeadline(clock, limit, (inner) => engine.stopContainer(id, graceMs, inner));
      return isToBeRemoved ? stoppedFacts(known) : this.#factsOf(id, signal);
    });
  }

  async #remove({ task, container }: StepSubject, signal: AbortSignal): Promise<undefined> {
    await this.removeStray(knownContainer(task, container).id, signal);
    await this.releaseNetwork(task.ID, signal);
  }

  async #factsOf(id: ContainerId, signal: AbortSignal): Promise<ContainerFacts | undefined> {
    const inspect = await this.#inspect(id, signal);
    return inspect === undefined ? undefined : containerFacts(inspect);
  }

  /** Only a retryable `RucheError` when it fails: a refused look is no refusal of the step before it, which had its effect. */
  async #inspect(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    const { clock, engine } = this.#options;
    const limit = { what: `looking at container ${idOrName}`, timeoutMs: LOOK_TIMEOUT_MS, signal };
    try {
      return await withDeadline(clock, limit, (inner) => engine.inspectContainer(idOrName, inner));
    } catch (error) {
      if (!(error instanceof RucheError) || isRetryable(error)) throw error;
      throw agentError('container-not-shown', { reason: messageOf(error), cause: error });
    }
  }

  /** The task's own container, by id or by the name that it must have. */
  async #lookFor(
    { task, container }: StepSubject,
    signal: AbortSignal,
    name?: string,
  ): Promise<ContainerFacts | undefined> {
    const { clock, engine } = this.#options;
    const wanted = container?.id ?? name;
    if (wanted !== undefined) {
      const inspect = await this.#inspect(wanted, signal);
      return inspect?.Config.Labels?.[TASK_ID_LABEL] === task.ID ? containerFacts(inspect) : undefined;
    }
    const label = `${TASK_ID_LABEL}=${task.ID}`;
    const limit = { what: `looking for the container of task ${task.ID}`, timeoutMs: LOOK_TIMEOUT_MS, signal };
    const [found] = await withDeadline(clock, limit, (inner) => engine.listContainers(label, inner));
    return found === undefined ? undefined : containerFacts(found);
  }

  async #prepareNetwork(
    { task, template }: Pick<StepSubject, 'task' | 'template'>,
    signal: AbortSignal,
  ): Promise<TaskPlace | undefined> {
    const { clock } = this.#options;
    const { ID: taskId, Status } = task;
    // Without a network, or in that of the machine, there is nothing to prepare. `bridge` is what a task has that names none.
    const mode = template && networkMode(template.Spec);
    if (mode === 'host' || mode === 'none') return undefined;
    const limit = { what: `preparing the network of task ${taskId}`, timeoutMs: NETWORK_TIMEOUT_MS, signal };
    // A container that is started again was told its ports before.
    const ports = Status.PortStatus?.Ports ?? hostPorts(template?.EndpointSpec);
    const place = await withDeadline(clock, limit, (inner) =>
      this.#preparation(taskId, networksOf(task), ports, inner),
    );
    this.#prepared.set(taskId, place?.linked);
    // The next start tries it again.
    place?.linked?.catch(() => this.#prepared.delete(taskId));
    return place;
  }

  #preparation(taskId: TaskId, ...wanted: WantedPlace): Promise<TaskPlace | undefined> {
    const preparation = this.#prepareAfterRelease(taskId, ...wanted);
    this.#preparing.set(taskId, preparation);
    const end = () => {
      if (this.#preparing.get(taskId) === preparation) this.#preparing.delete(taskId);
    };
    preparation.then(end, end);
    return preparation;
  }

  async #prepareAfterRelease(taskId: TaskId, ...wanted: WantedPlace): Promise<TaskPlace | undefined> {
    await Promise.allSettled([this.#releases.get(taskId)]);
    return this.#options.network.prepare(taskId, ...wanted);
  }

  async #checkSources(sources: readonly string[]): Promise<void> {
    const { hostPathExists } = this.#options;
    if (hostPathExists === undefined) return;
    for (const source of sources)
      if (!(await hostPathExists(source))) throw agentError('mount-bind-missing', { source });
  }
}

function networksOf({ NetworksAttachments = [] }: AssignedTask): readonly NetworkId[] {
  return NetworksAttachments.map(({ Network }) => Network);
}

function neededTemplate(task: AssignedTask, template: TaskTemplate | undefined): TaskTemplate {
  if (template !== undefined) return template;
  throw agentError('task-template-missing', { taskId: task.ID, specVersion: task.SpecVersion });
}

function knownContainer(task: AssignedTask, container: ContainerFacts | undefined): ContainerFacts {
  if (container !== undefined) return container;
  throw agentError('task-container-gone', { taskId: task.ID });
}
