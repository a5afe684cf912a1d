import { type ContainerInspect, type ContainerLogRecord, engineError, type LocalEngine } from '../../engine/index.ts';
import { type ContainerId, containerCreateSchema, SERVICE_NAME_LABEL, TASK_ID_LABEL } from '../../model/index.ts';
import type { EngineHandlers } from '../engine-routes.ts';
import { apiError } from '../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../http/body.ts';
import type { Exchange } from '../http/exchange.ts';
import { parseFilters } from '../http/filters.ts';
import { flag } from '../http/query.ts';
import { frame, streamContentType } from '../http/raw-stream.ts';
import { type ApiResponse, empty, encodeJson, json } from '../http/response.ts';
import { fixedNanoseconds } from '../swarm/logs/log-frames.ts';
import { parseLogRequest } from '../swarm/logs/log-options.ts';
import { ContainerSizes } from './container-sizes.ts';
import type { LocalImages } from './local-images.ts';

/** Of a container that names none, as Docker's. */
const DEFAULT_STOP_TIMEOUT_S = 10;
/** After the grace and SIGKILL a container ends at once; what takes longer hangs. */
const STOP_TIMEOUT_MS = 60_000;
/** The longest that a timer of Node's counts. */
const MAX_TIMER_MS = 2 ** 31 - 1;
/** Waits "as long as it takes": a day more than any client. */
const UNLIMITED_GRACE_MS = 365 * 24 * 3_600_000;

/** Container endpoints on the daemon's own engine, but for attach and exec. */
export function containerHandlers(engine: LocalEngine, images: LocalImages): EngineHandlers {
  const sizes = new ContainerSizes(engine, images);
  return {
    'GET /containers/json': async (exchange) => json(await listed(engine, sizes, exchange)),
    'GET /containers/{id}/json': async (exchange) => json(await inspectWithSize(engine, sizes, exchange)),
    'GET /containers/{id}/top': async (exchange) =>
      json(await engine.containerTop(idOf(engine, exchange), exchange.query.get('ps_args') ?? '')),
    'POST /containers/create': (exchange) => create(engine, images, exchange),
    'POST /containers/{id}/start': (exchange) => start(engine, exchange),
    'POST /containers/{id}/stop': async (exchange) => ((await stop(engine, exchange)) ? empty(204) : empty(304)),
    'POST /containers/{id}/restart': (exchange) => restart(engine, exchange),
    'POST /containers/{id}/kill': (exchange) => kill(engine, exchange),
    'POST /containers/{id}/pause': (exchange) => pause(engine, exchange),
    'POST /containers/{id}/unpause': (exchange) => unpause(engine, exchange),
    'POST /containers/{id}/rename': async (exchange) => {
      await engine.renameContainer(idOf(engine, exchange), exchange.query.get('name') ?? '');
      return empty(204);
    },
    'DELETE /containers/{id}': (exchange) => remove(engine, exchange),
    'POST /containers/{id}/wait': (exchange) => wait(engine, exchange),
    'GET /containers/{id}/logs': (exchange) => logs(engine, exchange),
    'GET /containers/{id}/stats': (exchange) => stats(engine, exchange),
    'POST /containers/{id}/resize': async (exchange) => {
      const { rows, columns } = terminalSize(exchange.query);
      await engine.resizeContainer(idOf(engine, exchange), rows, columns);
      return empty();
    },
  };
}

const idOf = (engine: LocalEngine, exchange: Exchange): ContainerId => engine.findContainer(exchange.param('id'));

async function listed(
  engine: LocalEngine,
  sizes: ContainerSizes,
  { query, signal }: Exchange,
): Promise<readonly object[]> {
  const limit = wholeNumber(query, 'limit') ?? 0;
  const filters = Object.fromEntries(parseFilters(query));
  const options = { all: flag(query, 'all') || limit > 0, filters, ...(limit > 0 && { limit }) };
  return flag(query, 'size') ? await sizes.list(options, signal) : engine.listContainerSummaries(options);
}

async function inspectWithSize(engine: LocalEngine, sizes: ContainerSizes, exchange: Exchange): Promise<object> {
  const found = await inspect(engine, exchange);
  if (!flag(exchange.query, 'size')) return found;
  const [size] = await sizes.of([{ id: found.Id, imageId: found.Image }], exchange.signal);
  return { ...found, ...size };
}

async function inspect(engine: LocalEngine, exchange: Exchange): Promise<ContainerInspect> {
  const found = await engine.inspectContainer(exchange.param('id'), exchange.signal);
  if (found === undefined) throw engineError('api-no-such-container', { id: exchange.param('id') });
  return found;
}

/** Unlike on a Docker Engine, which connects it to a bridge. */
const LOOPBACK_ALONE =
  'This container reaches nothing but itself: the embedded engine connects tasks of services, not yet containers started by hand. With --network host it has the network of this machine.';

async function create(
  engine: LocalEngine,
  images: Pick<LocalImages, 'requirePlatform'>,
  exchange: Exchange,
): Promise<ApiResponse> {
  const { Image = '', StopTimeout, ...body } = await readDocument(exchange, containerCreateSchema, MAX_SPEC_BYTES);
  if (Image === '') throw apiError('container-without-image');
  const platform = exchange.query.get('platform') ?? '';
  if (platform !== '') images.requirePlatform(Image, platform);
  // What the engine can't do it refuses by name.
  const request = { ...body, Image, ...(StopTimeout !== undefined && { StopTimeout: Number(StopTimeout) }) };
  const name = exchange.query.get('name') ?? '';
  const Id = await engine.createContainer(name, request, { signal: exchange.signal });
  const hasLoopbackAlone = ['', 'default'].includes(request.HostConfig?.NetworkMode ?? '');
  return json({ Id, Warnings: hasLoopbackAlone ? [LOOPBACK_ALONE] : [] }, 201);
}

async function pause(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  await engine.pauseContainer(idOf(engine, exchange));
  return empty(204);
}

async function unpause(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  await engine.unpauseContainer(idOf(engine, exchange));
  return empty(204);
}

async function start(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const found = await inspect(engine, exchange);
  if (found.State.Paused) throw engineError('container-paused', { name: found.Name.replace(/^\//, '') });
  if (found.State.Running) return empty(304);
  refuseOver(found);
  await engine.startContainer(found.Id, exchange.signal);
  return empty(204);
}

/**
 * A task runs once: when its container ends, the task does, and its service starts another. A restart of such a container is the end
 * of this one. Swarm starts it again all the same, beside the one that takes its place, and forgets it there.
 */
async function restart(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const found = await inspect(engine, exchange);
  refuseOver(found);
  const graceMs = graceOf(found, exchange);
  if (isOfTask(found) && found.State.Running) await engine.stopContainer(found.Id, graceMs, stopDeadline(graceMs));
  else await engine.restartContainer(found.Id, graceMs, stopDeadline(graceMs));
  return empty(204);
}

function isOfTask({ Config }: ContainerInspect): boolean {
  return Config.Labels?.[TASK_ID_LABEL] !== undefined;
}

function refuseOver(found: ContainerInspect): void {
  if (!isOfTask(found) || found.State.Status !== 'exited') return;
  const service = found.Config.Labels?.[SERVICE_NAME_LABEL] ?? '';
  throw apiError('container-task-over', { name: found.Name.replace(/^\//, ''), service });
}

/** As in Docker, who kills hears of it when the container has ended; other signals are only sent. */
async function kill(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const id = idOf(engine, exchange);
  const name = exchange.query.get('signal') || 'KILL';
  await engine.killContainer(id, name);
  if (['9', 'KILL', 'SIGKILL'].includes(name.toUpperCase()))
    await engine.waitContainer(id, 'not-running', exchange.signal);
  return empty(204);
}

/** False when it was stopped already. */
async function stop(engine: LocalEngine, exchange: Exchange): Promise<boolean> {
  const found = await inspect(engine, exchange);
  const graceMs = graceOf(found, exchange);
  if (!found.State.Running) return false;
  await engine.stopContainer(found.Id, graceMs, stopDeadline(graceMs));
  return true;
}

function graceOf({ Config }: ContainerInspect, { query }: Exchange): number {
  return graceMsOf(wholeNumber(query, 't') ?? Config.StopTimeout ?? DEFAULT_STOP_TIMEOUT_S);
}

/** Begun, a stop goes on to its end also when the client does not wait for it: the container has its signal already. */
function stopDeadline(graceMs: number): AbortSignal {
  return AbortSignal.timeout(Math.min(graceMs + STOP_TIMEOUT_MS, MAX_TIMER_MS));
}

/** A query value that is a whole number; `undefined` when it is not there. */
function wholeNumber(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name) ?? '';
  if (text === '') return undefined;
  if (!/^-?\d+$/.test(text)) throw apiError('api-invalid-number', { name, value: text });
  return Number(text);
}

/** Seconds as a client gives them; a negative number waits as long as it takes. */
function graceMsOf(seconds: number): number {
  return seconds < 0 ? UNLIMITED_GRACE_MS : seconds * 1000;
}

async function remove(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { Id, Name, State } = await inspect(engine, exchange);
  if (State.Running && !flag(exchange.query, 'force')) throw apiError('container-runs', { name: Name });
  if (!flag(exchange.query, 'v')) await engine.keepVolumes(Id);
  await engine.removeContainer(Id, exchange.signal);
  return empty(204);
}

async function wait(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const condition = exchange.query.get('condition') || 'not-running';
  if (condition !== 'not-running' && condition !== 'next-exit' && condition !== 'removed') {
    throw apiError('invalid-wait-condition', { condition });
  }
  const status = engine.waitContainer(idOf(engine, exchange), condition, exchange.signal);
  // The head goes out at once: a client that waits before it starts the container relies on it.
  return { kind: 'stream', status: 200, contentType: 'application/json', chunks: waitBody(status) };
}

async function* waitBody(status: Promise<number>): AsyncGenerator<string> {
  yield `${JSON.stringify({ StatusCode: await status })}\n`;
}

async function logs(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const request = parseLogRequest(exchange.query);
  const { Id, Config } = await inspect(engine, exchange);
  const isRaw = Config.Tty === true;
  const until = exchange.query.get('until') ?? '';
  const options = until === '' || until === '0' ? request.options : { ...request.options, until };
  return {
    kind: 'stream',
    status: 200,
    contentType: streamContentType(isRaw, exchange.apiMinor),
    chunks: containerLogFrames(engine.logs(Id, options, exchange.signal), { isRaw, timestamps: request.timestamps }),
  };
}

type Sample = Readonly<Record<string, unknown>>;

/**
 * One sample, or one a second as long as the client reads. Each carries the counters of the one before: clients take the use of
 * processors from the difference. A single one waits for that too, unless `one-shot` says not to.
 */
async function stats(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const { query, signal } = exchange;
  const id = idOf(engine, exchange);
  const isOn = (name: string, byDefault: boolean): boolean => (query.has(name) ? flag(query, name) : byDefault);
  if (isOn('stream', true))
    return { kind: 'stream', status: 200, contentType: 'application/json', chunks: samples(engine, id, signal) };
  const first = await engine.containerStats(id);
  if (isOn('one-shot', false)) return json(first);
  await everySecond(signal);
  return json(following(first, await engine.containerStats(id)));
}

function following(before: Sample | undefined, sample: Sample): Sample {
  return before === undefined ? sample : { ...sample, preread: before.read, precpu_stats: before.cpu_stats };
}

async function* samples(engine: LocalEngine, id: ContainerId, signal: AbortSignal): AsyncGenerator<string> {
  let before: Sample | undefined;
  while (!signal.aborted) {
    const sample = await engine.containerStats(id);
    yield `${encodeJson(following(before, sample))}\n`;
    before = sample;
    await everySecond(signal);
  }
}

/** Resolves after a second, or at once when the client goes away. */
function everySecond(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(end, 1000);
    signal.addEventListener('abort', end, { once: true });
    function end(): void {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    }
  });
}

/** `h` and `w` of a resize. */
export function terminalSize(query: URLSearchParams): { readonly rows: number; readonly columns: number } {
  const read = (name: 'h' | 'w'): number => {
    const text = query.get(name) ?? '';
    const value = Number(text);
    if (!/^[0-9]+$/.test(text) || value > 65_535) throw apiError('api-invalid-number', { name, value: text });
    return value;
  };
  return { rows: read('h'), columns: read('w') };
}

/** Records as the bytes of the answer: framed, or raw with a terminal. */
async function* containerLogFrames(
  records: AsyncIterable<ContainerLogRecord>,
  shown: { readonly isRaw: boolean; readonly timestamps: boolean },
): AsyncGenerator<Uint8Array> {
  for await (const record of records) {
    const time = shown.timestamps ? Buffer.from(`${fixedNanoseconds(record.at)} `) : undefined;
    const line = time === undefined ? record.bytes : Buffer.concat([time, record.bytes]);
    yield shown.isRaw ? line : frame(record.stream, line);
  }
}
