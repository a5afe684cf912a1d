import type { PullOptions, PullProgress } from '../../images/index.ts';
import type { ContainerId, ImageProcess, NodeDescription } from '../../model/index.ts';
import type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogBatch,
  ContainerLogOptions,
} from './container.ts';
import type { ContainerEndpoint, JoinedNetwork } from './networking.ts';

export type { PullOptions, PullProgress };

/**
 * The interface through which the agent drives a container engine.
 *
 * Calls are idempotent where the Engine API's are, such as starting a running container or stopping a stopped one. If
 * the engine rejects a request, the call throws a `RucheError` with the engine's message. If the engine does not
 * respond, it throws a retryable `RucheError`. Every call can be canceled through its `signal`.
 */
export interface Engine {
  readonly kind: 'docker' | 'embedded' | 'simulated';
  /** The number of concurrent container starts that the engine handles best. The agent queues any additional starts. */
  readonly startParallelism: number;
  /** Returns the host and engine fields of the node description. The daemon fills in `TLSInfo`. */
  describe(signal: AbortSignal): Promise<NodeDescription>;
  /** Looks up a local image by name, digest or ID. Returns `undefined` if the engine does not have it. */
  findImage(reference: string, signal: AbortSignal): Promise<EngineImage | undefined>;
  pullImage(reference: string, options: PullOptions): Promise<EngineImage>;
  /** Returns `undefined` if the engine has no volume with this name. */
  findVolume(name: string, signal: AbortSignal): Promise<EngineVolume | undefined>;
  /**
   * Creates the container without starting it.
   *
   * @throws {RucheError} `container-name-taken` if `name` is already in use.
   */
  createContainer(name: string, create: ContainerCreate, options: CreateOptions): Promise<ContainerId>;
  /**
   * Starts the container.
   *
   * @param networkReady Resolves when the container's network namespace is fully set up. Engines that accept an
   *   external namespace wait for it before they run the container's process. If it rejects, the process never runs and
   *   this call rejects too.
   */
  startContainer(id: ContainerId, signal: AbortSignal, networkReady?: Promise<void>): Promise<void>;
  /** Sends the container's stop signal, then SIGKILL after `graceMs`. Resolves when the container has exited. */
  stopContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void>;
  /** Kills the container and removes it along with its anonymous volumes. Succeeds if the container does not exist. */
  removeContainer(id: ContainerId, signal: AbortSignal): Promise<void>;
  /** Returns `undefined` if the container does not exist. `idOrName` is resolved as in the Engine API. */
  inspectContainer(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined>;
  /** Lists all containers, running or not, or those that match a label filter in the Engine API's form: `key` or `key=value`. */
  listContainers(label: string | undefined, signal: AbortSignal): Promise<readonly ContainerInspect[]>;
  /**
   * Streams container events. Yields `'listening'` first, once the subscription is active, so a caller that lists
   * containers after that point misses no change. Throws a retryable `RucheError` if the engine becomes unavailable.
   */
  watch(signal: AbortSignal): AsyncIterable<'listening' | ContainerEvent>;
  logs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal): AsyncIterable<ContainerLogBatch>;
  close(): Promise<void>;
}

export interface CreateOptions {
  /** The ID of the image to use. The container shows `Image` as its image's name, wherever that tag points now. */
  readonly imageId?: string;
  /** The path of the network namespace that the container joins. The Docker Engine does not support this. */
  readonly networkNamespace?: string;
  /** The container's IP addresses in that namespace. Its hostname resolves to them, or else to loopback. */
  readonly addresses?: readonly string[];
  /** The networks that the namespace is attached to, as reported to API clients. */
  readonly networks?: readonly JoinedNetwork[];
  /**
   * Networks that the engine connects the container to, in place of its default network. Only for engines that create
   * the network namespace themselves.
   */
  readonly endpoints?: readonly ContainerEndpoint[];
  /** Only the embedded engine provides user namespaces. If its host cannot, the node's description says why. */
  readonly userNamespace?: {
    /** If the mount at one of these paths cannot be idmapped, the container gets no user namespace. Any other such mount is an error. */
    readonly optOutTargets: readonly string[];
  };
  /** They run as root on the host, so they must never come from a request. Only the embedded engine supports them. */
  readonly hooks?: OciHooks;
  readonly signal: AbortSignal;
}

/** The programs that the OCI runtime runs, by stage, such as `createContainer`. A `timeout` is in seconds. */
export type OciHooks = Readonly<
  Record<
    string,
    ReadonlyArray<{
      readonly path: string;
      readonly args?: readonly string[];
      readonly env?: readonly string[];
      readonly timeout?: number;
    }>
  >
>;

export interface EngineImage {
  /** The `sha256:…` digest of the image configuration. */
  readonly id: string;
  readonly repoDigests: readonly string[];
  /** An opaque name of the bottom layer. Only an engine whose `saveLayers` can omit layers reports it. */
  readonly baseLayer?: string | undefined;
  readonly stopSignal?: string;
  /** The value of the image's `USER` instruction. */
  readonly user?: string;
  /** The paths of the image's `VOLUME` instructions, as it spells them. */
  readonly volumes?: readonly string[];
  readonly process?: ImageProcess;
  readonly labels?: Readonly<Record<string, string>>;
}

/** Returns the host path to mount for the source of a bind mount. The daemon uses it to substitute its API socket. */
export type ResolveBindSource = (source: string) => Promise<string>;

/** The driver and the driver options with which a volume was created. */
export interface EngineVolume {
  readonly driver: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
}
