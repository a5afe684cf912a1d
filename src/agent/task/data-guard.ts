/**
 * Keeps a task from starting beside another server on the same files, or empty beside its data. Every task passes this guard,
 * whatever has created it, so it decides from the image and the files. See docs/design/volumes.md#the-guard-on-the-node.
 */
import type { Clock } from '../../base/index.ts';
import type { ContainerCreate, ContainerInspect, Engine } from '../../engine/index.ts';
import {
  allowsOverlap,
  type ContainerId,
  dataNameOf,
  type ExpectedVolume,
  findContestedDirectory,
  findDataServer,
  type Labels,
  type Mount,
  type MountedServer,
  networkVolumeMounts,
  potentialDataMounts,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  type ServerRelation,
  type ServiceSpec,
  TASK_NAME_LABEL,
  type TaskTemplate,
  taskIdOf,
  writtenHostPathOf,
} from '../../model/index.ts';
import { withDeadline } from '../deadline.ts';
import type { FindDatabases, FindUnmountedDisk } from '../dependencies.ts';
import { agentError } from '../errors.ts';
import { refuseOverlookedData } from './overlooked-data.ts';

const TIMEOUT_MS = 30_000;

export interface DataGuardOptions {
  readonly clock: Clock;
  readonly engine: Pick<Engine, 'findImage' | 'findVolume' | 'inspectContainer' | 'listContainers'>;
  /** Undefined if the node has no volumes. */
  readonly findUnmountedDisk?: FindUnmountedDisk | undefined;
}

interface ContainerServer extends MountedServer {
  readonly container: ContainerInspect;
}

/** A node has one guard, which also knows the servers that are being started. */
export class DataGuard {
  readonly #options: DataGuardOptions;
  /** The engine does not list these as running yet, so two concurrent starts would miss each other. */
  readonly #starting = new Set<ContainerServer>();

  constructor(options: DataGuardOptions) {
    this.#options = options;
  }

  /**
   * Checks the host paths whose data the managers do not require. The docker CLI's services have such paths, because
   * they may run on any node, as in Swarm. A node that has had their files still must not start them on a bare mount point.
   *
   * @param mounts Returns the mounts of the container, whose templates are expanded.
   * @param required The data that is checked against its record instead.
   * @throws {RucheError} A retryable error that names the disk.
   */
  async checkDisks(
    template: TaskTemplate,
    mounts: () => Promise<readonly Mount[]>,
    required: readonly ExpectedVolume[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, findUnmountedDisk } = this.#options;
    const spec = { Labels: labelsOf(template) };
    const isRequired = (mount: Mount) => required.some(({ Name }) => Name === dataNameOf(mount));
    const pathsOf = (all: readonly Mount[]) =>
      all.filter((mount) => !isRequired(mount)).flatMap((mount) => writtenHostPathOf(spec, mount) ?? []);
    if (findUnmountedDisk === undefined || pathsOf(template.Spec.ContainerSpec?.Mounts ?? []).length === 0) return;

    for (const path of pathsOf(await mounts())) {
      const deadline = { what: `looking for the disk of ${path}`, timeoutMs: TIMEOUT_MS, signal };
      const disk = await withDeadline(clock, deadline, (inner) => findUnmountedDisk(path, inner));
      if (disk !== undefined) throw agentError('disk-not-mounted', { path, disk });
    }
  }

  /**
   * Checks the files that a container is about to get.
   *
   * @throws {RucheError} `database-data-overlooked`, or a retryable error if the files cannot be examined.
   */
  async checkFiles(
    { template, create, image }: { template: TaskTemplate; create: ContainerCreate; image: () => Promise<string> },
    findDatabases: FindDatabases,
    signal: AbortSignal,
  ): Promise<void> {
    if (!hasWritableData(template)) return;
    const { clock, engine } = this.#options;
    const { Entrypoint: Command = [], Cmd: Args = [], Env = [], HostConfig: { Mounts = [] } = {} } = create;
    const spec = { Labels: labelsOf(template), TaskTemplate: { ContainerSpec: { Command, Args, Env, Mounts } } };
    const deadline = { what: 'looking for the data of the database', timeoutMs: TIMEOUT_MS, signal };
    await withDeadline(clock, deadline, async (inner) => {
      const found = await engine.findImage(await image(), inner);
      await refuseOverlookedData(spec, { ...found?.process, volumes: found?.volumes ?? [] }, findDatabases, inner);
    });
  }

  /**
   * Calls `start`, unless the container is a server whose files another one has open.
   *
   * @throws {RucheError} A retryable error that names the other server.
   */
  async startAlone(
    id: ContainerId,
    template: TaskTemplate | undefined,
    start: () => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    if (template === undefined || !hasWritableData(template)) return await start();
    const { clock, engine } = this.#options;
    const labels = labelsOf(template);
    const deadline = { what: 'looking for another server with the same files', timeoutMs: TIMEOUT_MS, signal };
    const server = await withDeadline(clock, deadline, async (inner) => {
      const container = await engine.inspectContainer(id, inner);
      return container && (await this.#serverOf(container, labels, inner));
    });
    if (server === undefined) return await start();

    for (const other of this.#starting) requireOwnFiles(server, other, labels);
    this.#starting.add(server);
    try {
      await withDeadline(clock, deadline, async (inner) => {
        const containers = await engine.listContainers(undefined, inner);
        for (const container of containers.filter(mayOpenFiles)) {
          const other = await this.#serverOf(container, {}, inner);
          if (other !== undefined) requireOwnFiles(server, other, labels);
        }
      });
      await start();
    } finally {
      this.#starting.delete(server);
    }
  }

  /** @param Labels Those of the container's service, which can say that it is no database. */
  async #serverOf(
    container: ContainerInspect,
    Labels: Labels,
    signal: AbortSignal,
  ): Promise<ContainerServer | undefined> {
    const { Env, Entrypoint, Cmd } = container.Config;
    const spec = { Labels, TaskTemplate: { ContainerSpec: { Command: Entrypoint ?? [], Args: Cmd ?? [] } } };
    // An entrypoint passes options to the usual program of its image, which only the image names.
    const image = Cmd?.[0]?.startsWith('-') ? await this.#options.engine.findImage(container.Image, signal) : undefined;
    const server = findDataServer(spec, { Env: Env ?? [], Cmd: image?.process?.Cmd });
    return server && { ...server, container, mounts: await this.#mountsOf(container, signal) };
  }

  /** Only the volume itself shows whether it is bound to a host path, and only the request has its subpath. */
  #mountsOf({ Mounts, HostConfig }: ContainerInspect, signal: AbortSignal): Promise<Mount[]> {
    return Array.fromAsync(Mounts ?? [], async ({ Name, Source = '', Destination: Target = '', RW }) => {
      if (!Name) return { Source, Target, ReadOnly: !RW };
      const volume = await this.#options.engine.findVolume(Name, signal);
      const requested = HostConfig?.Mounts?.find((mount) => mount.Target === Target);
      const DriverConfig = { Name: volume?.driver ?? 'local', Options: volume?.options ?? {} };
      return { Source: Name, Target, ReadOnly: !RW, VolumeOptions: { ...requested?.VolumeOptions, DriverConfig } };
    });
  }
}

/** A one-off task has the labels of the service that it stands in for. */
function labelsOf({ RunOf, ServiceLabels = {} }: TaskTemplate): Labels {
  return RunOf?.Labels ?? ServiceLabels;
}

function hasWritableData(template: TaskTemplate): boolean {
  if (template.Spec.ContainerSpec?.Mounts === undefined) return false;
  const spec: ServiceSpec = { Labels: labelsOf(template), TaskTemplate: template.Spec };
  return potentialDataMounts(spec).length > 0 || networkVolumeMounts(spec).length > 0;
}

/** An engine starts a container with the policy `always` again, even if a user has stopped it. */
function mayOpenFiles({ State, HostConfig, Mounts }: ContainerInspect): boolean {
  const mayRun = State.Running || HostConfig?.RestartPolicy?.Name === 'always';
  return mayRun && (Mounts ?? []).some(({ RW }) => RW);
}

function requireOwnFiles(server: ContainerServer, other: ContainerServer, Labels: Labels): void {
  if (other.container.Id === server.container.Id) return;
  const [own, others = {}] = [server.container.Config.Labels ?? {}, other.container.Config.Labels];
  const isTask = taskIdOf(others) !== undefined;
  const isOfService = isTask && own[SERVICE_ID_LABEL] === others[SERVICE_ID_LABEL];
  const isPredecessor = isOfService && replicaOf(own) === replicaOf(others);
  let relation: ServerRelation = isOfService ? 'replicas' : 'other';
  if (isPredecessor) relation = allowsOverlap({ Labels }) ? 'accepted-overlap' : 'other';
  const directory = findContestedDirectory(server, other, relation);
  if (directory === undefined) return;

  const conflict = { store: other.store, directory };
  if (isPredecessor) throw agentError('data-in-use-by-predecessor', conflict);
  if (isOfService) throw agentError('data-in-use-by-replica', conflict);
  if (isTask) throw agentError('data-in-use-by-service', { ...conflict, service: others[SERVICE_NAME_LABEL] ?? '' });
  throw agentError('data-in-use-by-container', { ...conflict, container: other.container.Name.slice(1) });
}

/** The name of a task consists of its service, its slot and its ID. */
function replicaOf(labels: Labels): string | undefined {
  return labels[TASK_NAME_LABEL]?.split('.').at(-2);
}
