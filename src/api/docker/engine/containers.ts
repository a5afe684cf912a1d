import { RucheError } from '../../../base/index.ts';
import { type ContainerInspect, type ContainerLogBatch, engineError, type LocalEngine } from '../../../engine/index.ts';
import {
  type ContainerId,
  containerCreateSchema,
  encodeJson,
  hostConfigSchema,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
} from '../../../model/index.ts';
import type { EngineHandlers } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { parseFilters } from '../../http/filters.ts';
import { flag } from '../../http/query.ts';
import { encodeLines, streamContentType } from '../../http/raw-stream.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import { type AliasSource, withoutAliases } from '../../lookup/container-alias.ts';
import { fixedNanoseconds } from '../swarm/logs/log-frames.ts';
import { parseContainerLogRequest } from '../swarm/logs/log-options.ts';
import { ContainerSizes } from './container-sizes.ts';
import type { LocalImages } from './local-images.ts';

/** Docker's default stop timeout, in seconds. */
const DEFAULT_STOP_TIMEOUT_S = 10;
/** Extra time for a stop after the grace period. SIGKILL takes effect immediately, so a slower stop is stuck. */
const STOP_TIMEOUT_MS = 60_000;
/** The longest delay that Node.js timers support. */
const MAX_TIMER_MS = 2 ** 31 - 1;
/** One year. A negative stop timeout means no limit and selects this grace period. */
const UNLIMITED_GRACE_MS = 365 * 24 * 3_600_000;

/** Handlers for the container endpoints of the embedded engine, except attach and exec. */
export function containerHandlers(engine: LocalEngine, images: LocalImages, aliases: AliasSource): EngineHandlers {
  const sizes = new ContainerSizes(engine, images);
  return {
    'GET /containers/json': async (exchange) => json(await listContainers(engine, images, sizes, exchange)),
    'GET /containers/{id}/json': async (exchange) => json(await inspectWithSize(engine, sizes, exchange)),
    'GET /containers/{id}/top': async (exchange) =>
      json(await engine.containerTop(resolveId(engine, exchange), exchange.query.get('ps_args') ?? '')),
    'POST /containers/create': (exchange) => create(engine, images, aliases, exchange),
    'POST /containers/{id}/start': (exchange) => start(engine, exchange),
    'POST /containers/{id}/stop': async (exchange) => ((await stop(engine, exchange)) ? empty(204) : empty(304)),
    'POST /containers/{id}/restart': (exchange) => restart(engine, exchange),
    'POST /containers/{id}/kill': (exchange) => kill(engine, exchange),
    'POST /containers/{id}/pause': (exchange) => pause(engine, exchange),
    'POST /containers/{id}/unpause': (exchange) => unpause(engine, exchange),
    'POST /containers/{id}/rename': async (exchange) => {
      await engine.renameContainer(resolveId(engine, exchange), exchange.query.get('name') ?? '');
      return empty(204);
    },
    'POST /containers/{id}/update': async (exchange) => {
      const update = await readDocument(exchange, hostConfigSchema, MAX_SPEC_BYTES);
      await engine.updateContainer(resolveId(engine, exchange), update);
      return json({ Warnings: null });
    },
    'DELETE /containers/{id}': (exchange) => remove(engine, exchange),
    'POST /containers/{id}/wait': (exchange) => wait(engine, exchange),
    'GET /containers/{id}/logs': (exchange) => logs(engine, exchange),
    'GET /containers/{id}/stats': (exchange) => stats(engine, exchange),
    'POST /containers/{id}/resize': async (exchange) => {
      const { rows, columns } = terminalSize(exchange.query);
      await engine.resizeContainer(resolveId(engine, exchange), rows, columns);
      return empty();
    },
  };
}

const resolveId = (engine: LocalEngine, exchange: Exchange): ContainerId => engine.findContainer(exchange.param('id'));

async function listContainers(
  engine: LocalEngine,
  images: LocalImages,
  sizes: ContainerSizes,
  { query, signal }: Exchange,
): Promise<readonly object[]> {
  const limit = integerParam(query, 'limit') ?? 0;
  const filters = Object.fromEntries(parseFilters(query));
  if (filters.ancestor !== undefined) filters.ancestor = filters.ancestor.map((name) => imageIdOf(images, name));
  const options = { all: flag(query, 'all') || limit > 0, filters, ...(limit > 0 && { limit }) };
  return flag(query, 'size') ? await sizes.list(options, signal) : engine.listContainerSummaries(options);
}

/** Returns the ID of a local image. As in Docker, an unknown name is not an error but matches no container. */
function imageIdOf(images: LocalImages, name: string): string {
  try {
    return (images.inspect(name) as { readonly Id: string }).Id; // The Engine API defines this shape.
  } catch (error) {
    if (error instanceof RucheError && ['notFound', 'invalid'].includes(error.kind)) return name;
    throw error;
  }
}

async function inspectWithSize(engine: LocalEngine, sizes: ContainerSizes, exchange: Exchange): Promise<object> {
  const container = await inspect(engine, exchange);
  if (!flag(exchange.query, 'size')) return container;
  const [size] = await sizes.measure([{ id: container.Id, imageId: container.Image }], exchange.signal);
  return { ...container, ...size };
}

async function inspect(engine: LocalEngine, exchange: Exchange): Promise<ContainerInspect> {
  const container = await engine.inspectContainer(exchange.param('id'), exchange.signal);
  if (container === undefined) throw engineError('api-no-such-container', { id: exchange.param('id') });
  return container;
}

/** The warning for a standalone container with the default network mode. Docker Engine would connect it to a bridge. */
async function create(
  engine: LocalEngine,
  images: Pick<LocalImages, 'requirePlatform'>,
  aliases: AliasSource,
  exchange: Exchange,
): Promise<ApiResponse> {
  const { Image = '', StopTimeout, ...body } = await readDocument(exchange, containerCreateSchema, MAX_SPEC_BYTES);
  if (Image === '') throw apiError('container-without-image');
  const platform = exchange.query.get('platform') ?? '';
  if (platform !== '') images.requirePlatform(Image, platform);
  // As in the path of a request, a `container_name` counts only on the node's own socket.
  const HostConfig =
    body.HostConfig && exchange.identity === undefined
      ? await withoutAliases(aliases, body.HostConfig, exchange.signal)
      : undefined;
  // The engine rejects unsupported fields with an error that names them.
  const request = {
    ...body,
    Image,
    ...(HostConfig && { HostConfig }),
    ...(StopTimeout !== undefined && { StopTimeout: Number(StopTimeout) }),
  };
  const name = exchange.query.get('name') ?? '';
  const Id = await engine.createContainer(name, request, { signal: exchange.signal });
  const { NetworkMode, PortBindings = {} } = request.HostConfig ?? {};
  const discardsPorts = NetworkMode === 'host' && Object.keys(PortBindings).length > 0;
  return json(
    { Id, Warnings: discardsPorts ? ['Published ports are discarded when using host network mode'] : [] },
    201,
  );
}

async function pause(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  await engine.pauseContainer(resolveId(engine, exchange));
  return empty(204);
}

async function unpause(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  await engine.unpauseContainer(resolveId(engine, exchange));
  return empty(204);
}

async function start(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const container = await inspect(engine, exchange);
  if (container.State.Paused) throw engineError('container-paused', { name: container.Name.replace(/^\//, '') });
  if (container.State.Running) return empty(304);
  rejectFinishedTask(container);
  await engine.startContainer(container.Id, exchange.signal);
  return empty(204);
}

/**
 * Restarts a container. A running task container is only stopped, because a task runs once and its service then creates
 * a replacement. Docker Swarm restarts such a container anyway and leaves it running, untracked, next to the
 * replacement.
 */
async function restart(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const container = await inspect(engine, exchange);
  rejectFinishedTask(container);
  const graceMs = stopGraceMs(container, exchange);
  if (isTaskContainer(container) && container.State.Running)
    await engine.stopContainer(container.Id, graceMs, stopDeadline(graceMs));
  else await engine.restartContainer(container.Id, graceMs, stopDeadline(graceMs));
  return empty(204);
}

function isTaskContainer({ Config }: ContainerInspect): boolean {
  return Config.Labels?.[TASK_ID_LABEL] !== undefined;
}

function rejectFinishedTask(container: ContainerInspect): void {
  if (!isTaskContainer(container) || container.State.Status !== 'exited') return;
  const service = container.Config.Labels?.[SERVICE_NAME_LABEL] ?? '';
  throw apiError('container-task-finished', { name: container.Name.replace(/^\//, ''), service });
}

/** Sends a signal to a container. As in Docker, the response waits for the container to exit only for SIGKILL. */
async function kill(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const id = resolveId(engine, exchange);
  const name = exchange.query.get('signal') || 'KILL';
  await engine.killContainer(id, name);
  if (['9', 'KILL', 'SIGKILL'].includes(name.toUpperCase()))
    await engine.waitContainer(id, 'not-running', exchange.signal);
  return empty(204);
}

/** Stops a container. Returns false if it was not running. */
async function stop(engine: LocalEngine, exchange: Exchange): Promise<boolean> {
  const container = await inspect(engine, exchange);
  const graceMs = stopGraceMs(container, exchange);
  if (!container.State.Running) return false;
  await engine.stopContainer(container.Id, graceMs, stopDeadline(graceMs));
  return true;
}

function stopGraceMs({ Config }: ContainerInspect, { query }: Exchange): number {
  const seconds = integerParam(query, 't') ?? Config.StopTimeout ?? DEFAULT_STOP_TIMEOUT_S;
  return seconds < 0 ? UNLIMITED_GRACE_MS : seconds * 1000;
}

/** A stop continues if the client disconnects, because the container has already been signaled. */
function stopDeadline(graceMs: number): AbortSignal {
  return AbortSignal.timeout(Math.min(graceMs + STOP_TIMEOUT_MS, MAX_TIMER_MS));
}

function integerParam(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name) ?? '';
  if (text === '') return undefined;
  if (!/^-?\d+$/.test(text)) throw apiError('api-invalid-number', { name, value: text });
  return Number(text);
}

async function remove(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { Id, Name, State } = await inspect(engine, exchange);
  if (State.Running && !flag(exchange.query, 'force')) throw apiError('container-running', { name: Name });
  if (!flag(exchange.query, 'v')) await engine.keepVolumes(Id);
  await engine.removeContainer(Id, exchange.signal);
  return empty(204);
}

async function wait(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const condition = exchange.query.get('condition') || 'not-running';
  if (condition !== 'not-running' && condition !== 'next-exit' && condition !== 'removed') {
    throw apiError('invalid-wait-condition', { condition });
  }
  const status = engine.waitContainer(resolveId(engine, exchange), condition, exchange.signal);
  // Send the headers immediately. A client that calls wait before starting the container depends on that.
  return { kind: 'stream', status: 200, contentType: 'application/json', chunks: waitBody(status) };
}

async function* waitBody(status: Promise<number>): AsyncGenerator<string> {
  yield `${JSON.stringify({ StatusCode: await status })}\n`;
}

async function logs(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const request = parseContainerLogRequest(exchange.query);
  const { Id, Config } = await inspect(engine, exchange);
  const isRaw = Config.Tty === true;
  const until = exchange.query.get('until') ?? '';
  const options = until === '' || until === '0' ? request.options : { ...request.options, until };
  return {
    kind: 'stream',
    status: 200,
    contentType: streamContentType(isRaw, exchange.apiMinor),
    chunks: containerLogFrames(engine.logs(Id, options, exchange.signal), { ...request, isRaw }),
  };
}

type Sample = Readonly<Record<string, unknown>>;

/**
 * Returns one stats sample, or streams one per second. Each sample includes the previous CPU counters, from which
 * clients compute CPU usage. A single sample therefore takes a second, unless `one-shot` is set.
 */
async function stats(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { query, signal } = exchange;
  const id = resolveId(engine, exchange);
  const isEnabled = (name: string, byDefault: boolean): boolean => (query.has(name) ? flag(query, name) : byDefault);
  if (isEnabled('stream', true))
    return { kind: 'stream', status: 200, contentType: 'application/json', chunks: samples(engine, id, signal) };
  const first = await engine.containerStats(id);
  if (isEnabled('one-shot', false)) return json(first);
  await sleepOneSecond(signal);
  return json(withPrevious(first, await engine.containerStats(id)));
}

function withPrevious(previous: Sample | undefined, sample: Sample): Sample {
  return previous === undefined ? sample : { ...sample, preread: previous.read, precpu_stats: previous.cpu_stats };
}

async function* samples(engine: LocalEngine, id: ContainerId, signal: AbortSignal): AsyncGenerator<string> {
  let previous: Sample | undefined;
  while (!signal.aborted) {
    const sample = await engine.containerStats(id);
    yield `${encodeJson(withPrevious(previous, sample))}\n`;
    previous = sample;
    await sleepOneSecond(signal);
  }
}

/** Resolves after one second, or as soon as the client disconnects. */
function sleepOneSecond(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(finish, 1000);
    signal.addEventListener('abort', finish, { once: true });
    function finish(): void {
      clearTimeout(timer);
      signal.removeEventListener('abort', finish);
      resolve();
    }
  });
}

/** Parses the `h` and `w` parameters of a resize request. */
export function terminalSize(query: URLSearchParams): { readonly rows: number; readonly columns: number } {
  const read = (name: 'h' | 'w'): number => {
    const text = query.get(name) ?? '';
    const value = Number(text);
    if (!/^[0-9]+$/.test(text) || value > 65_535) throw apiError('api-invalid-number', { name, value: text });
    return value;
  };
  return { rows: read('h'), columns: read('w') };
}

/** Encodes log records as a multiplexed stream, or as raw bytes for a container with a TTY. */
async function* containerLogFrames(
  batches: AsyncIterable<ContainerLogBatch>,
  format: { readonly isRaw: boolean; readonly timestamps: boolean; readonly details?: boolean },
): AsyncGenerator<Uint8Array> {
  for await (const batch of batches) {
    const lines = batch.map(({ stream, at, bytes, attributes = '' }) => {
      const time = format.timestamps ? `${fixedNanoseconds(at)} ` : '';
      // Clients that request details expect a space after them, even if there are none.
      return { stream, prefix: format.details ? `${time}${attributes} ` : time, bytes };
    });
    yield encodeLines(lines, format.isRaw);
  }
}
