import { Readable } from 'node:stream';
import { RucheError } from '../../base/index.ts';
import {
  type ContainerId,
  dockerRuncReport,
  LOG_ATTRIBUTE_OPTIONS,
  type NodeDescription,
  type PullCredentials,
} from '../../model/index.ts';
import { engineError } from '../errors.ts';
import type { ImageArchives, ImageLayers } from '../interface/archives.ts';
import type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogBatch,
  ContainerLogOptions,
} from '../interface/container.ts';
import type {
  CreateOptions,
  Engine,
  EngineImage,
  EngineVolume,
  PullOptions,
  ResolveBindSource,
} from '../interface/engine.ts';
import { type ImageLookup, type TaggedImage, type TagInspect, toTaggedImage } from '../interface/image-lookup.ts';
import type { ContainerEndpoint } from '../interface/networking.ts';
import { withBindSources, withCreatedSources } from './bind-sources.ts';
import { type EngineConnection, type EngineStream, encodePathSegment, type Query } from './connection.ts';
import { conflictOf, toConnectionError } from './connection-errors.ts';
import { describeEngine, type EngineInfo, type ManagedPlugin } from './describe.ts';
import { containerCreateFields, rejectUnsupportedFields } from './field-versions.ts';
import type { ListedContainer } from './list-inspector.ts';
import { ListInspector } from './list-inspector.ts';
import { defaultLivenessOptions, type LivenessOptions, withLivenessCheck } from './liveness.ts';
import { framedRecords, logQuery, terminalRecords } from './log-stream.ts';
import { MountGuard } from './mount-guard.ts';
import { containerEvent, jsonLines, pullProgress, unixSeconds, watchedActions } from './streams.ts';
import { withoutHostPaths } from './subpaths.ts';

/**
 * The number of concurrent container starts per CPU core.
 *
 * This was measured on two cores with dockerd 20.10 and 40 containers without networking. At a concurrency of 1, 2, 3,
 * 4, 6, 8, 16 and 32, create plus start cost 139, 90, 83, 84, 82, 79, 78 and 92 ms per container. At 2, 4, 8 and 16,
 * the median latency was 183, 326, 553 and 1177 ms. More than two starts per core add latency and little throughput.
 */
const STARTS_PER_CORE = 2;

/** Above this concurrency, the engine is limited by its internal locks instead of by CPU. */
const MAX_CONCURRENT_STARTS = 32;

type BeforeCreation = (
  name: string,
  create: ContainerCreate,
  endpoints: readonly ContainerEndpoint[],
) => Promise<ContainerCreate>;

/** Implements `Engine` with the Docker Engine API. It caches no container state, so all clients see the same state. */
export class DockerEngine implements Engine, ImageArchives, ImageLayers, ImageLookup {
  /** The diff IDs of each image that `existingLayers` has inspected. They never change. */
  readonly #imageLayers = new Map<string, readonly string[]>();
  readonly kind = 'docker';
  readonly startParallelism: number;
  readonly #connection: EngineConnection;
  readonly #deadlines: Deadlines;
  readonly #liveness: LivenessOptions;
  readonly #listInspector: ListInspector;
  /** The running containers that have had an `oom` event. Docker 20.10 sets `OOMKilled` only when a container exits. */
  readonly #withOomKill = new Set<ContainerId>();
  readonly #mountGuard: MountGuard;
  #resolveBindSource: ResolveBindSource = async (source) => source;
  #beforeCreation: BeforeCreation = async (_name, create) => create;
  #beforeRemoval: ((id: ContainerId, signal: AbortSignal) => Promise<void>) | undefined;

  private constructor(connection: EngineConnection, deadlines: Deadlines, liveness: LivenessOptions, cores: number) {
    this.#connection = connection;
    this.#deadlines = deadlines;
    this.#liveness = liveness;
    this.#listInspector = new ListInspector((id, signal) => this.inspectContainer(id, signal), deadlines.listInspectMs);
    this.#mountGuard = new MountGuard(connection, deadlines.queryMs);
    this.startParallelism = Math.min(MAX_CONCURRENT_STARTS, STARTS_PER_CORE * Math.max(1, cores));
  }

  /**
   * Connects to an engine that supports API 1.40 or newer and is not in swarm mode. Closing the returned engine closes
   * the connection.
   *
   * @throws {RucheError} If the engine is unsupported, or a retryable error if it is down.
   */
  static async connect(
    connection: EngineConnection,
    signal: AbortSignal,
    deadlines: Partial<Deadlines> = {},
    liveness = defaultLivenessOptions,
  ): Promise<DockerEngine> {
    const allDeadlines = { ...defaultDeadlines, ...deadlines };
    const { Resources } = await new DockerEngine(connection, allDeadlines, liveness, 1).describe(signal);
    return new DockerEngine(connection, allDeadlines, liveness, Number(Resources?.NanoCPUs ?? 0) / 1_000_000_000);
  }

  /** Applies `resolve` to the bind mounts of the containers that are created from now on. */
  useBindSources(resolve: ResolveBindSource): void {
    this.#resolveBindSource = resolve;
  }

  /** Sets a function that can change each request for a new container. */
  beforeCreation(hook: BeforeCreation): void {
    this.#beforeCreation = hook;
  }

  /** Sets a function that runs before each removal of a container. It must not reject. */
  beforeRemoval(hook: (id: ContainerId, signal: AbortSignal) => Promise<void>): void {
    this.#beforeRemoval = hook;
  }

  async describe(signal: AbortSignal): Promise<NodeDescription> {
    const info = await this.#info(signal);
    const call = { method: 'GET', path: '/plugins', timeoutMs: this.#deadlines.queryMs, signal } as const;
    // The Engine API defines this shape.
    const plugins = (await ignoreNotFound(this.#connection.call(call))) as readonly ManagedPlugin[] | null | undefined;
    const Runc = dockerRuncReport(await this.#connection.call({ ...call, path: '/version' }));
    return { ...describeEngine(this.#connection.address, info, plugins ?? []), ...(Runc && { Internal: { Runc } }) };
  }

  async findVolume(name: string, signal: AbortSignal): Promise<EngineVolume | undefined> {
    const path = `/volumes/${encodePathSegment(name)}`;
    const timeoutMs = this.#deadlines.queryMs;
    const found = await ignoreNotFound(this.#connection.call({ method: 'GET', path, timeoutMs, signal }));
    // The Engine API defines this shape.
    const volume = found as
      | {
          readonly Driver: string;
          readonly Options?: EngineVolume['options'] | null;
          readonly Labels?: EngineVolume['labels'] | null;
        }
      | undefined;
    return volume && { driver: volume.Driver, options: volume.Options ?? {}, labels: volume.Labels ?? {} };
  }

  async findImage(reference: string, signal: AbortSignal): Promise<EngineImage | undefined> {
    const path = `/images/${encodePathSegment(reference)}/json`;
    const timeoutMs = this.#deadlines.queryMs;
    const found = await ignoreNotFound(this.#connection.call({ method: 'GET', path, timeoutMs, signal }));
    if (found === undefined) return undefined;
    // The Engine API defines this shape.
    const image = found as ImageInspect;
    const { Env, Entrypoint, Cmd, Healthcheck } = image.Config ?? {};
    const process = {
      Env: Env ?? [],
      Entrypoint: Entrypoint ?? [],
      Cmd: Cmd ?? [],
      HealthTest: Healthcheck?.Test ?? undefined,
    };
    return {
      id: image.Id,
      repoDigests: image.RepoDigests ?? [],
      ...(image.Config?.StopSignal && { stopSignal: image.Config.StopSignal }),
      ...(image.Config?.User && { user: image.Config.User }),
      ...(image.Config?.Volumes && { volumes: Object.keys(image.Config.Volumes) }),
      ...(image.Config?.Labels && { labels: image.Config.Labels }),
      ...(image.Config && { process }),
    };
  }

  async describeTag(reference: string, signal: AbortSignal): Promise<TaggedImage | undefined> {
    // Without a tag, the engine would also match the name against image ID prefixes.
    const path = `/images/${encodePathSegment(withDefaultTag(reference))}/json`;
    const timeoutMs = this.#deadlines.queryMs;
    const found = await ignoreNotFound(this.#connection.call({ method: 'GET', path, timeoutMs, signal }));
    return found === undefined ? undefined : toTaggedImage(found as TagInspect); // The Engine API defines this shape.
  }

  async registryDigest(
    reference: string,
    credentials: PullCredentials | undefined,
    signal: AbortSignal,
  ): Promise<string> {
    const path = `/distribution/${encodePathSegment(withDefaultTag(reference))}/json`;
    const headers = credentials === undefined ? {} : { 'x-registry-auth': credentials.RegistryAuth };
    const timeoutMs = this.#deadlines.pullStartMs;
    const found = await this.#connection.call({ method: 'GET', path, headers, timeoutMs, signal });
    return (found as { readonly Descriptor: { readonly digest: string } }).Descriptor.digest; // As the Engine API defines it.
  }

  async pullImage(reference: string, options: PullOptions): Promise<EngineImage> {
    const { credentials, onProgress, signal } = options;
    const name = withDefaultTag(reference);
    const call = { method: 'POST', path: '/images/create', query: { fromImage: name } } as const;
    const headers = credentials === undefined ? {} : { 'x-registry-auth': credentials.RegistryAuth };
    const stream = await this.#connection.open({ ...call, headers, timeoutMs: this.#deadlines.pullStartMs, signal });
    for await (const line of this.#jsonLines(stream, 'POST /images/create', signal)) {
      const progress = pullProgress(line);
      onProgress?.(progress);
    }
    const image = await this.findImage(name, signal);
    if (image === undefined) throw engineError('engine-returned-not-found', { text: `No such image: ${name}` });
    return image;
  }

  async imageTags(id: string, signal: AbortSignal): Promise<readonly string[]> {
    const path = `/images/${encodePathSegment(id)}/json`;
    const image = await this.#connection.call({ method: 'GET', path, timeoutMs: this.#deadlines.queryMs, signal });
    return (image as ImageInspect).RepoTags ?? []; // The Engine API defines this shape.
  }

  async listImages(signal: AbortSignal): Promise<ReadonlyArray<Pick<ImageInspect, 'Id' | 'RepoTags'>>> {
    const call = { method: 'GET', path: '/images/json', timeoutMs: this.#deadlines.queryMs, signal } as const;
    return (await this.#connection.call(call)) as ImageInspect[]; // The Engine API defines this shape.
  }

  /** Removes a tag or an image without force. By default, it keeps the image's untagged parents. */
  async removeImage(reference: string, signal: AbortSignal, { prunesParents = false } = {}): Promise<void> {
    const call = {
      method: 'DELETE',
      path: `/images/${encodePathSegment(reference)}`,
      query: { noprune: prunesParents ? '0' : '1' },
    } as const;
    await this.#connection.call({ ...call, timeoutMs: this.#deadlines.removeMs, signal });
  }

  async *saveImage(reference: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const path = `/images/${encodePathSegment(reference)}/get`;
    const stream = await this.#connection.open({ method: 'GET', path, timeoutMs: this.#deadlines.pullStartMs, signal });
    yield* this.#chunks(stream, signal);
  }

  /** Docker cannot export single layers. */
  saveLayers(id: string, _isOmitted: unknown, signal: AbortSignal): AsyncIterable<Uint8Array> {
    return this.saveImage(id, signal);
  }

  /** Docker reuses a layer only on top of the same layers, so this finds the longest prefix that an image shares. */
  async existingLayers(diffIds: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const get = { method: 'GET', timeoutMs: this.#deadlines.queryMs, signal } as const;
    // The Engine API defines these shapes.
    const listed = (await this.#connection.call({ ...get, path: '/images/json' })) as ReadonlyArray<{ Id: string }>;
    const ids = new Set(listed.map(({ Id }) => Id));
    for (const id of this.#imageLayers.keys()) if (!ids.has(id)) this.#imageLayers.delete(id);
    let sharedCount = 0;
    for (const id of ids) {
      if (!this.#imageLayers.has(id)) {
        const path = `/images/${encodePathSegment(id)}/json`;
        const image = (await ignoreNotFound(this.#connection.call({ ...get, path }))) as
          | { readonly RootFS?: { readonly Layers?: readonly string[] } }
          | undefined;
        this.#imageLayers.set(id, image?.RootFS?.Layers ?? []);
      }
      const layers = this.#imageLayers.get(id) ?? [];
      const firstDifference = diffIds.findIndex((diffId, at) => diffId !== layers[at]);
      sharedCount = Math.max(sharedCount, firstDifference === -1 ? diffIds.length : firstDifference);
    }
    // A layer that occurs again above the prefix needs its file.
    return new Set(diffIds.slice(0, sharedCount)).difference(new Set(diffIds.slice(sharedCount)));
  }

  /** Logs in to a registry without storing anything. Rejects with the engine's error. */
  async verifyLogin(body: object, signal: AbortSignal): Promise<void> {
    await this.#connection.call({
      method: 'POST',
      path: '/auth',
      body,
      timeoutMs: this.#deadlines.pullStartMs,
      signal,
    });
  }

  async loadImages(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const headers = { 'content-type': 'application/x-tar' };
    const call = { method: 'POST', path: '/images/load', query: { quiet: '1' }, headers } as const;
    // The engine responds only after it has read the entire archive.
    const timeoutMs = this.#deadlines.loadMs;
    const stream = await this.#connection.open({ ...call, content: Readable.from(archive), timeoutMs, signal });
    for await (const line of this.#jsonLines(stream, 'POST /images/load', signal)) pullProgress(line);
  }

  async createContainer(name: string, create: ContainerCreate, options: CreateOptions): Promise<ContainerId> {
    const { imageId, signal } = options;
    if (imageId === undefined) return this.#create(name, create, options);
    // The engine has no separate field for the name that `docker ps` shows, so the tag is used while it is correct.
    if ((await this.findImage(create.Image, signal))?.id === imageId) {
      const id = await this.#create(name, create, options);
      if ((await this.inspectContainer(id, signal))?.Image === imageId) return id;
      // The tag has moved in the meantime.
      await this.removeContainer(id, signal);
    }
    return this.#create(name, { ...create, Image: imageId }, options);
  }

  async #create(name: string, requested: ContainerCreate, options: CreateOptions): Promise<ContainerId> {
    const { networkNamespace, endpoints = [], signal } = options;
    if (networkNamespace !== undefined) throw engineError('engine-network-namespace');
    const { negotiated } = await this.#connection.versions(signal);
    const create = await withCreatedSources(requested, negotiated, this.#resolveBindSource);
    rejectUnsupportedFields(create, containerCreateFields, negotiated);
    await this.#checkSelinuxLabels(create, signal);
    await this.#mountGuard.checkSubpaths(create.HostConfig?.Mounts ?? [], signal);
    const [first, ...others] = endpoints;
    const bound = await withBindSources(create, this.#resolveBindSource);
    const resolved = await this.#beforeCreation(name, bound, endpoints);
    const body = first === undefined ? resolved : withNetwork(resolved, first);
    const call = { method: 'POST', path: '/containers/create', query: { name }, body } as const;
    try {
      const created = await this.#connection.call({ ...call, timeoutMs: this.#deadlines.createMs, signal });
      // The Engine API defines this shape.
      const { Id, Warnings } = created as { readonly Id: ContainerId; readonly Warnings?: readonly string[] | null };
      // The engine only warns when it drops a resource limit that the kernel does not support.
      const warning = Warnings?.find((text) => /limit(ation)? discarded/i.test(text));
      if (warning !== undefined) {
        await this.removeContainer(Id, signal);
        throw engineError('engine-limit-unsupported', { warning });
      }
      await this.#connectNetworks(Id, others, signal);
      return Id;
    } catch (error) {
      const isNameConflict = conflictOf(error) === 'name-in-use';
      throw isNameConflict ? engineError('container-name-taken', { name, cause: error }) : withoutHostPaths(error);
    }
  }

  /** An engine without SELinux support would ignore the labels. */
  async #checkSelinuxLabels({ HostConfig }: ContainerCreate, signal: AbortSignal): Promise<void> {
    if (!HostConfig?.SecurityOpt?.some((option) => /^label=(?!disable$)/.test(option))) return;
    const { SecurityOptions } = await this.#info(signal);
    if (!SecurityOptions?.includes('name=selinux')) throw engineError('engine-selinux-disabled');
  }

  /** Connects the other networks, because API < 1.44 accepts only one at creation. Removes the container on failure. */
  async #connectNetworks(id: ContainerId, endpoints: readonly ContainerEndpoint[], signal: AbortSignal): Promise<void> {
    try {
      for (const endpoint of endpoints) {
        const path = `/networks/${encodePathSegment(endpoint.network)}/connect`;
        const body = { Container: id, EndpointConfig: endpointConfig(endpoint) };
        await this.#connection.call({ method: 'POST', path, body, timeoutMs: this.#deadlines.createMs, signal });
      }
    } catch (error) {
      await this.removeContainer(id, AbortSignal.timeout(this.#deadlines.removeMs));
      throw error;
    }
  }

  async startContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    const state = await this.#mountGuard.check(id, signal);
    // The check may have waited for an earlier start. A short command could exit now, and it must not run twice.
    if (state?.Status === 'running') return;
    await this.#post(id, 'start', {}, this.#deadlines.startMs, signal).catch((error: unknown) => {
      throw withoutHostPaths(error);
    });
  }

  /** The Engine API takes whole seconds. The grace period is rounded up, so that it is never shortened. */
  async stopContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void> {
    const seconds = Math.ceil(graceMs / 1000);
    await this.#post(id, 'stop', { t: String(seconds) }, seconds * 1000 + this.#deadlines.killMs, signal);
  }

  async removeContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    await this.#beforeRemoval?.(id, signal);
    const path = `/containers/${encodePathSegment(id)}`;
    const call = { method: 'DELETE', path, query: { force: '1', v: '1' } } as const;
    try {
      await this.#connection.call({ ...call, timeoutMs: this.#deadlines.removeMs, signal });
    } catch (error) {
      if (hasErrorCode(error, 'engine-returned-not-found')) return;
      if (conflictOf(error) !== 'removal-in-progress') throw error;
      const removal = this.#post(id, 'wait', { condition: 'removed' }, this.#deadlines.removeMs, signal);
      await ignoreNotFound(removal);
    }
  }

  async inspectContainer(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    const path = `/containers/${encodePathSegment(idOrName)}/json`;
    const timeoutMs = this.#deadlines.queryMs;
    const found = await ignoreNotFound(this.#connection.call({ method: 'GET', path, timeoutMs, signal }));
    const container = found as ContainerInspect | undefined; // The Engine API defines this shape.
    if (container === undefined || !this.#withOomKill.has(container.Id)) return container;
    return { ...container, State: { ...container.State, OOMKilled: true } };
  }

  async listContainers(label: string | undefined, signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    const query = { all: '1', filters: JSON.stringify(label === undefined ? {} : { label: [label] }) };
    const timeoutMs = this.#deadlines.queryMs;
    const listed = await this.#connection.call({ method: 'GET', path: '/containers/json', query, timeoutMs, signal });
    // The Engine API defines this shape.
    return await this.#listInspector.inspectAll(listed as readonly ListedContainer[], signal);
  }

  async *watch(signal: AbortSignal): AsyncGenerator<'listening' | ContainerEvent> {
    if (signal.aborted) return;
    try {
      // A watch restarts after a lost connection, and the engine may have been upgraded in the meantime.
      this.#connection.invalidateVersions();
      const { SystemTime } = await this.#info(signal);
      const filters = JSON.stringify({ type: ['container'], event: watchedActions });
      // The engine responds before it subscribes to events. `since` makes it replay the events from that gap.
      const query = { filters, ...(SystemTime !== undefined && { since: unixSeconds(SystemTime) }) };
      const call = { method: 'GET', path: '/events', query, timeoutMs: this.#deadlines.queryMs, signal } as const;
      const stream = await this.#connection.open(call);
      yield 'listening';
      for await (const message of this.#jsonLines(stream, 'GET /events', signal)) {
        const event = containerEvent(message);
        if (event === undefined) continue;
        if (event.kind === 'oom') this.#withOomKill.add(event.id);
        if (event.kind === 'died' || event.kind === 'removed') this.#withOomKill.delete(event.id);
        yield event;
      }
    } catch (error) {
      if (signal.aborted) return;
      throw error;
    }
    if (signal.aborted) return;
    throw engineError('engine-connection-lost', {
      address: this.#connection.address,
      reason: 'the event stream ended',
    });
  }

  async *logs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogBatch> {
    if (signal.aborted) return;
    try {
      // A user is waiting for the logs, so detect a hung engine sooner than the deadlines would.
      const { hasTerminal, hasAttributes, stream } = await withLivenessCheck(
        this.#connection,
        this.#liveness,
        signal,
        (aliveSignal) => this.#openLogs(id, options, aliveSignal),
      );
      const records = hasTerminal ? terminalRecords : framedRecords;
      yield* records(this.#connection.address, this.#chunks(stream, signal), hasAttributes);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  async #openLogs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal) {
    const container = await this.inspectContainer(id, signal);
    if (container === undefined) throw engineError('engine-returned-not-found', { text: `No such container: ${id}` });
    const path = `/containers/${encodePathSegment(id)}/logs`;
    const timeoutMs = this.#deadlines.queryMs;
    const logOptions = container.HostConfig?.LogConfig?.Config ?? {};
    const hasAttributes = LOG_ATTRIBUTE_OPTIONS.some((name) => name in logOptions);
    const query = { ...logQuery(options), ...(hasAttributes && { details: '1' }) };
    const stream = await this.#connection.open({ method: 'GET', path, query, timeoutMs, signal });
    return { hasTerminal: container.Config.Tty === true, hasAttributes, stream };
  }

  async #info(signal: AbortSignal): Promise<EngineInfo> {
    const call = { method: 'GET', path: '/info', timeoutMs: this.#deadlines.queryMs, signal } as const;
    // The Engine API defines this shape.
    return ((await this.#connection.call(call)) ?? {}) as EngineInfo;
  }

  async #post(id: ContainerId, action: string, query: Query, timeoutMs: number, signal: AbortSignal): Promise<void> {
    const path = `/containers/${encodePathSegment(id)}/${action}`;
    await this.#connection.call({ method: 'POST', path, query, timeoutMs, signal });
  }

  #jsonLines(stream: EngineStream, what: string, signal: AbortSignal) {
    return jsonLines({ address: this.#connection.address, what }, this.#chunks(stream, signal));
  }

  /** Yields the chunks of a stream. A broken stream is a connection error unless the caller aborted it. */
  async *#chunks(stream: EngineStream, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    try {
      yield* stream.body as AsyncIterable<Uint8Array>;
    } catch (error) {
      throw signal.aborted ? signal.reason : toConnectionError(this.#connection.address, error);
    } finally {
      stream.body.destroy();
    }
  }
}

interface ImageInspect {
  readonly Id: string;
  readonly RepoTags?: readonly string[] | null;
  readonly RepoDigests?: readonly string[] | null;
  readonly Config?: {
    readonly StopSignal?: string;
    readonly User?: string;
    readonly Volumes?: object | null;
    readonly Env?: readonly string[] | null;
    readonly Entrypoint?: readonly string[] | null;
    readonly Healthcheck?: { readonly Test?: readonly string[] | null } | null;
    readonly Cmd?: readonly string[] | null;
    readonly Labels?: Readonly<Record<string, string>> | null;
  } | null;
}

function hasErrorCode(error: unknown, code: RucheError['code']): boolean {
  return error instanceof RucheError && error.code === code;
}

async function ignoreNotFound(response: Promise<unknown>): Promise<unknown> {
  try {
    return await response;
  } catch (error) {
    if (hasErrorCode(error, 'engine-returned-not-found')) return undefined;
    throw error;
  }
}

/** Returns the create request with the container attached to this network instead of the engine's default one. */
function withNetwork(create: ContainerCreate, endpoint: ContainerEndpoint): ContainerCreate {
  const { network } = endpoint;
  return {
    ...create,
    HostConfig: { ...create.HostConfig, NetworkMode: network },
    NetworkingConfig: { EndpointsConfig: { [network]: endpointConfig(endpoint) } },
  };
}

/** Returns the Engine API endpoint settings, with the addresses that the swarm allocated. */
function endpointConfig({ addresses, aliases }: ContainerEndpoint): object {
  const bare = addresses.map((address) => address.split('/', 1)[0] ?? '');
  const IPv4Address = bare.find((address) => !address.includes(':'));
  const IPv6Address = bare.find((address) => address.includes(':'));
  return {
    IPAMConfig: { ...(IPv4Address && { IPv4Address }), ...(IPv6Address && { IPv6Address }) },
    ...(aliases && { Aliases: aliases }),
  };
}

/** Adds `:latest` to a reference without a tag or digest, because the engine would otherwise pull every tag. */
export function withDefaultTag(reference: string): string {
  const last = reference.slice(reference.lastIndexOf('/') + 1);
  return last.includes(':') || last.includes('@') ? reference : `${reference}:latest`;
}

/** The timeout for each kind of call, in milliseconds. */
export interface Deadlines {
  /** For inspect, list, info and opening a stream, which take under a second even with thousands of containers. */
  readonly queryMs: number;
  /**
   * For inspecting one container of a list. The engine blocks an inspect while the container starts or stops, so one
   * hung container would stall the list.
   */
  readonly listInspectMs: number;
  /** Create sets up the root file system and populates new volumes, which can take a minute on a slow, busy disk. */
  readonly createMs: number;
  /** The engine gives its runtime about two minutes to start a container. */
  readonly startMs: number;
  /** Added to the grace period. The engine sends SIGKILL, waits 10 s for the exit, and then tries once more. */
  readonly killMs: number;
  /** Remove kills the container and then deletes its writable layer, which may hold a million files. */
  readonly removeMs: number;
  /**
   * For the first response of a pull, before which the engine contacts the registry with retries. After that, only the
   * caller's signal limits the pull.
   */
  readonly pullStartMs: number;
  /** For reading and unpacking an image archive. It allows 10 GB at 3 MB/s. */
  readonly loadMs: number;
}

const defaultDeadlines: Deadlines = {
  queryMs: 30_000,
  listInspectMs: 5_000,
  createMs: 120_000,
  startMs: 150_000,
  killMs: 30_000,
  removeMs: 120_000,
  pullStartMs: 120_000,
  loadMs: 3_600_000,
};
