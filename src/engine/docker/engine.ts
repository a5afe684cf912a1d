import { Readable } from 'node:stream';
import { messageOf, RucheError } from '../../base/index.ts';
import type { ContainerId, NodeDescription } from '../../model/index.ts';
import { engineError } from '../errors.ts';
import type { ImageArchives } from '../port/archives.ts';
import type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogOptions,
  ContainerLogRecord,
} from '../port/container.ts';
import type { ContainerEndpoint, CreateOptions, Engine, EngineImage, PullOptions } from '../port/engine.ts';
import { type EngineConnection, type EngineStream, pathPart } from './connection.ts';
import { outageOf } from './connection-errors.ts';
import { describeEngine, type EngineInfo } from './describe.ts';
import { containerCreateFields, refuseNewerFields } from './field-versions.ts';
import { ListInspector } from './list-inspector.ts';
import type { ListedContainer } from './listed-container.ts';
import { defaultProbing, type Probing, whileAlive } from './liveness.ts';
import { framedRecords, terminalRecords } from './log-stream.ts';
import { containerEvent, jsonLines, pullProgress, unixSeconds, watchedActions } from './streams.ts';

/**
 * Containers that an engine starts best at once, for each of its cores. Measured on two cores with dockerd 20.10, 40 containers
 * without network, create and start in ms for each: 139 one by one, 90 by 2, 83 by 3, 84 by 4, 82 by 6, 79 by 8, 78 by 16, 92 by 32;
 * the median container waits 183 ms by 2, 326 by 4, 553 by 8, 1177 by 16. Beyond two a core little is won and each waits longer.
 */
const STARTS_PER_CORE = 2;

/** Above this the engine's own locks, not its cores, set the pace. */
const MAX_STARTS_AT_ONCE = 32;

/** A Docker Engine, through its API. Holds no state of containers: another client of the same engine sees the same. */
export class DockerEngine implements Engine, ImageArchives {
  readonly kind = 'docker';
  readonly startParallelism: number;
  readonly #connection: EngineConnection;
  readonly #deadlines: Deadlines;
  readonly #probing: Probing;
  readonly #lists: ListInspector;

  private constructor(connection: EngineConnection, deadlines: Deadlines, probing: Probing, cores: number) {
    this.#connection = connection;
    this.#deadlines = deadlines;
    this.#probing = probing;
    this.#lists = new ListInspector((id, signal) => this.inspectContainer(id, signal), deadlines.showMs);
    this.startParallelism = Math.min(MAX_STARTS_AT_ONCE, STARTS_PER_CORE * Math.max(1, cores));
  }

  /**
   * Takes an engine that answers, has API 1.40 or newer and is not in swarm mode; refuses others. a retryable `RucheError` while it is down.
   * The connection is closed with the engine.
   */
  static async connect(
    connection: EngineConnection,
    signal: AbortSignal,
    deadlines: Partial<Deadlines> = {},
    probing = defaultProbing,
  ): Promise<DockerEngine> {
    const allDeadlines = { ...defaultDeadlines, ...deadlines };
    const { Resources } = await new DockerEngine(connection, allDeadlines, probing, 1).describe(signal);
    return new DockerEngine(connection, allDeadlines, probing, Number(Resources?.NanoCPUs ?? 0) / 1_000_000_000);
  }

  async describe(signal: AbortSignal): Promise<NodeDescription> {
    return describeEngine(this.#connection.address, await this.#info(signal));
  }

  async findImage(reference: string, signal: AbortSignal): Promise<EngineImage | undefined> {
    const path = `/images/${pathPart(reference)}/json`;
    const timeoutMs = this.#deadlines.queryMs;
    const found = await absentAsUndefined(this.#connection.call({ method: 'GET', path, timeoutMs, signal }));
    if (found === undefined) return undefined;
    // The shape is the Engine API's.
    const image = found as ImageInspect;
    return {
      id: image.Id,
      repoDigests: image.RepoDigests ?? [],
      ...(image.Config?.StopSignal && { stopSignal: image.Config.StopSignal }),
    };
  }

  async pullImage(reference: string, options: PullOptions): Promise<EngineImage> {
    const { credentials, onProgress, signal } = options;
    const name = withDefaultTag(reference);
    const call = { method: 'POST', path: '/images/create', query: { fromImage: name } } as const;
    const headers = credentials === undefined ? {} : { 'x-registry-auth': credentials.RegistryAuth };
    const stream = await this.#connection.open({ ...call, headers, timeoutMs: this.#deadlines.pullBeginMs, signal });
    for await (const line of this.#jsonLines(stream, 'POST /images/create', signal)) {
      const progress = pullProgress(line);
      onProgress?.(progress);
    }
    const image = await this.findImage(name, signal);
    if (image === undefined) throw engineError('engine-said-not-found', { text: `No such image: ${name}` });
    return image;
  }

  async *saveImage(reference: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const path = `/images/${pathPart(reference)}/get`;
    const stream = await this.#connection.open({ method: 'GET', path, timeoutMs: this.#deadlines.pullBeginMs, signal });
    yield* this.#chunks(stream, signal);
  }

  async loadImages(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const call = { method: 'POST', path: '/images/load', query: { quiet: '1' } } as const;
    const headers = { 'content-type': 'application/x-tar' };
    // The engine answers when it has read all.
    const timeoutMs = this.#deadlines.loadMs;
    const stream = await this.#connection.open({
      ...call,
      headers,
      content: Readable.from(archive),
      timeoutMs,
      signal,
    });
    for await (const line of this.#jsonLines(stream, 'POST /images/load', signal)) pullProgress(line);
  }

  async createContainer(name: string, create: ContainerCreate, options: CreateOptions): Promise<ContainerId> {
    const { networkNamespace, endpoints = [], signal } = options;
    if (networkNamespace !== undefined) throw engineError('engine-network-namespace');
    const { spoken } = await this.#connection.versions(signal);
    refuseNewerFields(create, containerCreateFields, spoken);
    const [first, ...others] = endpoints;
    const body = first === undefined ? create : connectedTo(create, first);
    const call = { method: 'POST', path: '/containers/create', query: { name }, body } as const;
    try {
      const made = await this.#connection.call({ ...call, timeoutMs: this.#deadlines.createMs, signal });
      // The shape is the Engine API's.
      const { Id } = made as { readonly Id: ContainerId };
      await this.#connect(Id, others, signal);
      return Id;
    } catch (error) {
      const isTaken = isAnswer(error, 'engine-said-conflict') && messageOf(error).includes('already in use');
      throw isTaken ? engineError('container-name-taken', { name, cause: error }) : error;
    }
  }

  /** Engines below API 1.44 take one network at the creation. A container that lacks one is not left behind. */
  async #connect(id: ContainerId, endpoints: readonly ContainerEndpoint[], signal: AbortSignal): Promise<void> {
    try {
      for (const endpoint of endpoints) {
        const path = `/networks/${pathPart(endpoint.network)}/connect`;
        const body = { Container: id, EndpointConfig: endpointConfig(endpoint) };
        await this.#connection.call({ method: 'POST', path, body, timeoutMs: this.#deadlines.createMs, signal });
      }
    } catch (error) {
      await this.removeContainer(id, AbortSignal.timeout(this.#deadlines.removeMs));
      throw error;
    }
  }

  async startContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    await this.#post(id, 'start', {}, this.#deadlines.startMs, signal);
  }

  /** The Engine API counts in seconds; a part of one is rounded up, so that no container gets less than its grace. */
  async stopContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void> {
    const seconds = Math.ceil(graceMs / 1000);
    await this.#post(id, 'stop', { t: String(seconds) }, seconds * 1000 + this.#deadlines.killMs, signal);
  }

  async removeContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    const call = { method: 'DELETE', path: `/containers/${pathPart(id)}`, query: { force: '1', v: '1' } } as const;
    try {
      await this.#connection.call({ ...call, timeoutMs: this.#deadlines.removeMs, signal });
    } catch (error) {
      if (isAnswer(error, 'engine-said-not-found')) return;
      const isUnderWay = isAnswer(error, 'engine-said-conflict') && messageOf(error).includes('already in progress');
      if (!isUnderWay) throw error;
      const waited = this.#post(id, 'wait', { condition: 'removed' }, this.#deadlines.removeMs, signal);
      await absentAsUndefined(waited);
    }
  }

  async inspectContainer(idOrName: string, signal: AbortSignal): Promise<ContainerInspect | undefined> {
    const path = `/containers/${pathPart(idOrName)}/json`;
    const timeoutMs = this.#deadlines.queryMs;
    // The shape is the Engine API's.
    return (await absentAsUndefined(this.#connection.call({ method: 'GET', path, timeoutMs, signal }))) as
      | ContainerInspect
      | undefined;
  }

  async listContainers(label: string, signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    const query = { all: '1', filters: JSON.stringify({ label: [label] }) };
    const timeoutMs = this.#deadlines.queryMs;
    const listed = await this.#connection.call({ method: 'GET', path: '/containers/json', query, timeoutMs, signal });
    // The shape is the Engine API's.
    return await this.#lists.inspected(listed as readonly ListedContainer[], signal);
  }

  async *watch(signal: AbortSignal): AsyncGenerator<'listening' | ContainerEvent> {
    if (signal.aborted) return;
    try {
      // A watch begins anew when the connection was lost: the engine may be another one now.
      this.#connection.forgetVersions();
      const { SystemTime } = await this.#info(signal);
      const filters = JSON.stringify({ type: ['container'], event: watchedActions });
      // The engine answers before it subscribes; `since` fills the gap between the two from its memory of events.
      const query = { filters, ...(SystemTime !== undefined && { since: unixSeconds(SystemTime) }) };
      const call = { method: 'GET', path: '/events', query, timeoutMs: this.#deadlines.queryMs, signal } as const;
      const stream = await this.#connection.open(call);
      yield 'listening';
      for await (const message of this.#jsonLines(stream, 'GET /events', signal)) {
        const event = containerEvent(message);
        if (event !== undefined) yield event;
      }
    } catch (error) {
      if (signal.aborted) return;
      throw error;
    }
    if (signal.aborted) return;
    throw engineError('engine-connection-lost', { address: this.#connection.address, why: 'the events ended' });
  }

  async *logs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogRecord> {
    if (signal.aborted) return;
    try {
      // Somebody waits for them: an engine that hangs is to be told of sooner than by the deadlines.
      const { hasTerminal, stream } = await whileAlive(this.#connection, this.#probing, signal, (until) =>
        this.#openLogs(id, options, until),
      );
      const records = hasTerminal ? terminalRecords : framedRecords;
      yield* records(this.#connection.address, this.#chunks(stream, signal));
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  async #openLogs(id: ContainerId, options: ContainerLogOptions, signal: AbortSignal) {
    const container = await this.inspectContainer(id, signal);
    if (container === undefined) throw engineError('engine-said-not-found', { text: `No such container: ${id}` });
    const path = `/containers/${pathPart(id)}/logs`;
    const timeoutMs = this.#deadlines.queryMs;
    const stream = await this.#connection.open({ method: 'GET', path, query: logQuery(options), timeoutMs, signal });
    return { hasTerminal: container.Config.Tty === true, stream };
  }

  async #info(signal: AbortSignal): Promise<EngineInfo> {
    const call = { method: 'GET', path: '/info', timeoutMs: this.#deadlines.queryMs, signal } as const;
    // The shape is the Engine API's.
    return ((await this.#connection.call(call)) ?? {}) as EngineInfo;
  }

  async #post(
    id: ContainerId,
    action: string,
    query: Readonly<Record<string, string>>,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    await this.#connection.call({
      method: 'POST',
      path: `/containers/${pathPart(id)}/${action}`,
      query,
      timeoutMs,
      signal,
    });
  }

  #jsonLines(stream: EngineStream, what: string, signal: AbortSignal) {
    return jsonLines({ address: this.#connection.address, what }, this.#chunks(stream, signal));
  }

  /** The bytes of a stream. One that breaks is an outage, unless the caller gave up. */
  async *#chunks(stream: EngineStream, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    try {
      yield* stream.body as AsyncIterable<Uint8Array>;
    } catch (error) {
      throw signal.aborted ? signal.reason : outageOf(this.#connection.address, error);
    } finally {
      stream.body.destroy();
    }
  }
}

interface ImageInspect {
  readonly Id: string;
  readonly RepoDigests?: readonly string[] | null;
  readonly Config?: { readonly StopSignal?: string } | null;
}

function logQuery(options: ContainerLogOptions): Readonly<Record<string, string>> {
  return {
    timestamps: '1',
    ...(options.stdout && { stdout: '1' }),
    ...(options.stderr && { stderr: '1' }),
    ...(options.follow && { follow: '1' }),
    ...(options.since !== undefined && { since: unixSeconds(options.since) }),
    ...(options.until !== undefined && { until: unixSeconds(options.until) }),
    ...(options.tail !== undefined && { tail: String(options.tail) }),
  };
}

function isAnswer(error: unknown, code: RucheError['code']): boolean {
  return error instanceof RucheError && error.code === code;
}

async function absentAsUndefined(answer: Promise<unknown>): Promise<unknown> {
  try {
    return await answer;
  } catch (error) {
    if (isAnswer(error, 'engine-said-not-found')) return undefined;
    throw error;
  }
}

/** The container on this network, instead of the engine's own. */
function connectedTo(create: ContainerCreate, endpoint: ContainerEndpoint): ContainerCreate {
  const { network } = endpoint;
  return {
    ...create,
    HostConfig: { ...create.HostConfig, NetworkMode: network },
    NetworkingConfig: { EndpointsConfig: { [network]: endpointConfig(endpoint) } },
  };
}

/** As the Engine API takes it, with addresses that are not the engine's to choose. */
function endpointConfig({ addresses, aliases }: ContainerEndpoint): object {
  const bare = addresses.map((address) => address.split('/', 1)[0] ?? '');
  const IPv4Address = bare.find((address) => !address.includes(':'));
  const IPv6Address = bare.find((address) => address.includes(':'));
  return {
    IPAMConfig: { ...(IPv4Address && { IPv4Address }), ...(IPv6Address && { IPv6Address }) },
    ...(aliases && { Aliases: aliases }),
  };
}

/** A reference that names neither tag nor digest means `latest`; without it the engine would pull every tag. */
export function withDefaultTag(reference: string): string {
  const last = reference.slice(reference.lastIndexOf('/') + 1);
  return last.includes(':') || last.includes('@') ? reference : `${reference}:latest`;
}

/** How long each kind of call may take before the engine counts as hanging; all in ms. */
export interface Deadlines {
  /** Inspect, list, info, the beginning of logs and events: under a second even on an engine with thousands of containers. */
  readonly queryMs: number;
  /** For one container of a list. The engine shows none that it is starting or stopping, for ever where that hangs: all others would wait. */
  readonly showMs: number;
  /** Creating makes the root and copies an image's files into new volumes; on slow disks under load that has been seen to take a minute. */
  readonly createMs: number;
  /** An engine gives its runtime about two minutes to start a container. */
  readonly startMs: number;
  /** Beyond the grace: the engine sends SIGKILL and waits 10 s for the end, then tries once more. */
  readonly killMs: number;
  /** Removing kills first and then deletes what the container wrote, which may be a million files. */
  readonly removeMs: number;
  /** Until a pull says its first word: the engine asks the registry, with retries, before. What follows ends with the caller's signal. */
  readonly pullBeginMs: number;
  /** Until an archive of images is read and unpacked: 10 GB at 3 MB/s. */
  readonly loadMs: number;
}

export const defaultDeadlines: Deadlines = {
  queryMs: 30_000,
  showMs: 5_000,
  createMs: 120_000,
  startMs: 150_000,
  killMs: 30_000,
  removeMs: 120_000,
  pullBeginMs: 120_000,
  loadMs: 3_600_000,
};
