import { addAbortSignal, type Readable } from 'node:stream';
import { baseError, isRetryable } from '../../../base/index.ts';
import {
  defaultLivenessOptions,
  type EngineConnection,
  formatApiVersion,
  type LivenessOptions,
  MountGuard,
  type RawRequest,
  readText,
  withLivenessCheck,
} from '../../../engine/docker/index.ts';
import { engineError, type ResolveBindSource } from '../../../engine/index.ts';
import type { EngineBackend } from '../../engine-routes.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiResponse } from '../../http/response.ts';
import { failWith } from '../../http/route.ts';
import { hasBodyRules, translateBindSources, translateBody } from './body-rules.ts';
import { ClusterNetworkIds } from './cluster-network-ids.ts';
import { adaptContainerRead } from './containers.ts';
import { requestHeaders, responseHeaders, upgradeHeaders } from './headers.ts';
import { forwardNetworkRequest, type NameServerFor, withClusterDns } from './networks.ts';
import { rejectForm, translateQuery, unambiguousQuery, withBuildLimits } from './query-rules.ts';
import { relay } from './relay.ts';
import { hasResponseRules, translateResponse } from './response-rules.ts';
import { resize, resizeAfterStart, translatedStreamType } from './stream-rules.ts';
import { inspectStartedTask, stopPathFor } from './task-containers.ts';
import { engineMinorFor, type Translation } from './translation.ts';

/** The limit for a request body that must be read before it can be translated. Docker's own limit is 4 MiB of JSON. */
const MAX_OPTIONS_BYTES = 4 * 1024 * 1024;

/** The limit for the engine's response when it declines an upgrade. */
const MAX_DECLINED_BYTES = 1024 * 1024;

export interface ProxyOptions {
  readonly probing?: LivenessOptions;
  /** Creates the named cluster networks in the engine, and returns the DNS server for containers on them. */
  readonly nameServerFor?: NameServerFor | undefined;
  readonly resolveBindSource?: ResolveBindSource;
  /** The highest memory limit of a build step. */
  readonly buildMemoryBytes?: number;
}

interface Upstream {
  readonly connection: EngineConnection;
  readonly probing: LivenessOptions;
  readonly nameServerFor: NameServerFor | undefined;
  readonly resolveBindSource: ResolveBindSource;
  readonly buildMemoryBytes: number | undefined;
  readonly networkIds: ClusterNetworkIds;
  readonly mountGuard: MountGuard;
  /** The engine's side of each upgraded connection, with the container or exec that its request named. */
  readonly attachments: Map<Readable, string | undefined>;
}

/**
 * Proxies the container, image, exec, volume and build endpoints to a Docker Engine.
 *
 * The proxy uses the client's API version if the engine supports it, and otherwise translates to the nearest supported
 * version. A request that the engine is too old for is rejected with the name of the feature. Streams pass through with
 * backpressure.
 *
 * @param connection Should not be shared with the agent, so that long-lived client streams cannot use up the agent's
 * connections.
 */
export function createDockerProxy(
  connection: EngineConnection,
  {
    probing = defaultLivenessOptions,
    nameServerFor,
    resolveBindSource = async (source) => source,
    buildMemoryBytes,
  }: ProxyOptions = {},
): EngineBackend {
  const networkIds = new ClusterNetworkIds(connection);
  const upstream = {
    connection,
    probing,
    nameServerFor,
    resolveBindSource,
    buildMemoryBytes,
    networkIds,
    mountGuard: new MountGuard(connection),
    attachments: new Map(),
  };
  return {
    handlersFor(endpoint, { verb, response }) {
      if (verb === 'unknown') return undefined;
      if (endpoint === 'PUT /volumes/{name:.*}') {
        return { handle: failWith(() => baseError('not-implemented', { what: 'updating cluster volumes' })) };
      }
      const negotiate = async ({ apiMinor, signal }: Exchange): Promise<Translation> => {
        return { endpoint, client: apiMinor, engine: engineMinorFor(apiMinor, await connection.versions(signal)) };
      };
      const proxy = response === undefined ? proxyDocument : proxyStream;
      const handle = (exchange: Exchange) =>
        withVersionReset(connection, async () => proxy(upstream, await negotiate(exchange), exchange));
      const upgrade = (exchange: Exchange, body: Buffer) =>
        withVersionReset(connection, async () => proxyUpgrade(upstream, await negotiate(exchange), exchange, body));
      return response === 'upgrade' ? { handle, upgrade } : { handle };
    },
    requestNetworks: (request) =>
      withVersionReset(connection, () => forwardNetworkRequest(connection, request, networkIds, nameServerFor)),
  };
}

/** Drops the cached API versions when the engine is unavailable, because it may come back as a different version. */
async function withVersionReset<T>(connection: EngineConnection, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (isRetryable(error)) connection.invalidateVersions();
    throw error;
  }
}

/** Builds the request to the engine. `options` is the request body if it had to be read for translation. */
async function translateRequest(
  { nameServerFor, resolveBindSource, buildMemoryBytes }: Upstream,
  translation: Translation,
  exchange: Exchange,
  query = exchange.target.query,
): Promise<{ readonly request: Omit<RawRequest, 'signal'>; readonly options: Buffer | undefined }> {
  const isLimitedBuild = translation.endpoint === 'POST /build' && buildMemoryBytes !== undefined;
  const path = enginePath(translation, exchange, isLimitedBuild ? withBuildLimits(query, buildMemoryBytes) : query);
  const translated = hasBodyRules(translation)
    ? translateBody(translation, await exchange.readBody(MAX_OPTIONS_BYTES))
    : undefined;
  const resolved = translated && (await translateBindSources(translation, translated, resolveBindSource));
  const options = resolved && (await withClusterDns(translation, resolved, nameServerFor));
  const isStreamed = options === undefined && exchange.hasBody;
  const body = isStreamed ? exchange.bodyStream() : (options ?? null);
  const headers = requestHeaders(exchange.request, isStreamed);
  return { request: { method: exchange.route.method, path, headers, body }, options };
}

async function checkMounts(upstream: Upstream, { params, signal }: Exchange): Promise<void> {
  const { connection, probing, mountGuard, attachments } = upstream;
  try {
    await withLivenessCheck(connection, probing, signal, (alive) => mountGuard.check(params.id ?? '', alive));
  } catch (error) {
    // `docker run` reports a failed start only after its attached stream has ended.
    for (const [socket, id] of attachments) if (id === params.id) socket.destroy();
    throw error;
  }
}

/** Checks a request that starts a container or changes its files. Returns the path to send it to. */
async function guardRequest(
  upstream: Upstream,
  { endpoint }: Translation,
  exchange: Exchange,
  path: string,
): Promise<string> {
  const { connection, probing } = upstream;
  const isRestart = endpoint === 'POST /containers/{id}/restart';
  if (isRestart || endpoint === 'PUT /containers/{id}/archive') {
    const inspect = (alive: AbortSignal) => inspectStartedTask(connection, exchange.param('id'), alive);
    const task = await withLivenessCheck(connection, probing, exchange.signal, inspect);
    if (task !== undefined && isRestart) return stopPathFor(task, path);
  }
  if (isRestart || endpoint === 'POST /containers/{id}/start') await checkMounts(upstream, exchange);
  return path;
}

/** Buffers the whole response, so that the client gets a proper error if the engine hangs or exits midway. */
async function proxyDocument(upstream: Upstream, translation: Translation, exchange: Exchange): Promise<ApiResponse> {
  const { connection, probing, networkIds } = upstream;
  const read = await adaptContainerRead(translation, exchange.target.query, networkIds, exchange.signal);
  const { request } = await translateRequest(upstream, translation, exchange, read?.query);
  const path = await guardRequest(upstream, translation, exchange, request.path);
  const reply = await withLivenessCheck(connection, probing, exchange.signal, (signal) =>
    connection.forwardBuffered({ ...request, path, signal }),
  );
  const headers = responseHeaders(reply.headers);
  if (reply.statusCode !== 200 || (read === undefined && !hasResponseRules(translation))) {
    return { kind: 'bytes', status: reply.statusCode, headers, body: reply.body };
  }
  const text = reply.body.toString('utf8');
  const translated = hasResponseRules(translation) ? translateResponse(translation, text) : text;
  const body = Buffer.from((await read?.rewrite(translated)) ?? translated);
  return { kind: 'bytes', status: 200, headers: { ...headers, 'content-length': String(body.length) }, body };
}

/** Probes the engine only until the response starts, so that a pause of a few seconds does not abort a long build. */
async function proxyStream(upstream: Upstream, translation: Translation, exchange: Exchange): Promise<ApiResponse> {
  const { connection, probing } = upstream;
  const { request, options } = await translateRequest(upstream, translation, exchange);
  const { streamType, reply } = await withLivenessCheck(connection, probing, exchange.signal, async (signal) => ({
    streamType: await translatedStreamType(
      translation,
      { path: exchange.target.path, body: options, signal },
      connection,
    ),
    reply: await connection.forward({ ...request, signal }),
  }));
  const headers = responseHeaders(reply.headers);
  if (streamType !== undefined && reply.statusCode === 200) headers['content-type'] = streamType;
  return {
    kind: 'stream',
    status: reply.statusCode,
    headers,
    chunks: streamBody(connection, reply.body, exchange.signal),
  };
}

async function* streamBody(connection: EngineConnection, body: Readable, signal: AbortSignal): AsyncGenerator<Buffer> {
  try {
    yield* body;
  } catch (cause) {
    if (signal.aborted) throw cause;
    connection.invalidateVersions();
    throw engineError('engine-connection-lost', { address: connection.address, reason: 'during a response', cause });
  }
}

async function proxyUpgrade(
  { connection, probing, attachments }: Upstream,
  translation: Translation,
  exchange: Exchange,
  body: Buffer,
): Promise<ApiResponse> {
  const { route, target, signal } = exchange;
  const request = {
    method: route.method,
    path: enginePath(translation, exchange),
    headers: upgradeHeaders(exchange.request),
    body,
  };
  const { streamType, reply } = await withLivenessCheck(connection, probing, signal, async (attemptSignal) => ({
    streamType: await translatedStreamType(translation, { path: target.path, body, signal: attemptSignal }, connection),
    reply: await connection.upgrade({ ...request, signal: attemptSignal }),
  }));
  if (reply.kind === 'response') {
    // The engine did not take over the connection. It returned an error or started the process detached.
    const read = (attemptSignal: AbortSignal) =>
      readText(addAbortSignal(attemptSignal, reply.response), MAX_DECLINED_BYTES);
    const text = Buffer.from(await withLivenessCheck(connection, probing, signal, read));
    const headers = { ...responseHeaders(reply.response.headers), 'content-length': String(text.length) };
    return { kind: 'bytes', status: reply.response.statusCode ?? 500, headers, body: text };
  }
  // This also closes the engine's side if the connection is never handed to the client.
  addAbortSignal(
    signal,
    reply.socket.on('error', () => reply.socket.destroy()),
  );
  attachments.set(reply.socket, exchange.params.id);
  reply.socket.once('close', () => attachments.delete(reply.socket));
  const resizePath = resizeAfterStart(translation, target.path, body);
  if (resizePath !== undefined)
    await withLivenessCheck(connection, probing, signal, (attemptSignal) =>
      resize(connection, resizePath, attemptSignal),
    );
  return {
    kind: 'upgrade',
    status: reply.status,
    statusText: reply.statusText,
    headers: {
      ...responseHeaders(reply.headers),
      ...(streamType !== undefined && { 'content-type': streamType }),
      Connection: 'Upgrade',
      Upgrade: reply.headers.upgrade ?? 'tcp',
    },
    takeOver: (socket, head) => {
      if (reply.head.length > 0) socket.write(reply.head);
      if (head.length > 0) reply.socket.write(head);
      return relay(socket, reply.socket, signal);
    },
  };
}

function enginePath(translation: Translation, exchange: Exchange, requestedQuery = exchange.target.query): string {
  const { target } = exchange;
  rejectForm(exchange);
  const query = translateQuery(translation, unambiguousQuery(requestedQuery));
  return `/v${formatApiVersion(translation.engine)}${target.rawPath}${query === '' ? '' : `?${query}`}`;
}
