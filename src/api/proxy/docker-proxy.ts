import { addAbortSignal, type Readable } from 'node:stream';
import { baseError, isRetryable } from '../../base/index.ts';
import {
  defaultProbing,
  type EngineConnection,
  type Probing,
  type RawRequest,
  readWhole,
  versionText,
  whileAlive,
} from '../../engine/docker/index.ts';
import { engineError } from '../../engine/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiResponse } from '../http/response.ts';
import { failWith } from '../http/route.ts';
import type { EngineBackend } from '../ports.ts';
import { crossBody, hasBodyRules } from './body-rules.ts';
import { answerHeaders, requestHeaders, upgradeHeaders } from './headers.ts';
import { askNetworks, type NameServerFor, onNetworks } from './networks.ts';
import { crossQuery } from './query-rules.ts';
import { relay } from './relay.ts';
import { crossAnswer, hasAnswerRules } from './response-rules.ts';
import { bridgedStreamType, resize, resizeAfterStart } from './stream-rules.ts';
import { type Crossing, engineMinorFor } from './translation.ts';

/** The limit for a request body that must be read before it can be translated. Docker's own limit is 4 MiB of JSON. */
const MAX_OPTIONS_BYTES = 4 * 1024 * 1024;

/** The limit for the engine's response when it declines an upgrade. */
const MAX_DECLINED_BYTES = 1024 * 1024;

export interface ProxyOptions {
  readonly probing?: Probing;
  /** Creates the given cluster networks in the engine, and returns the DNS server for containers on them. */
  readonly nameServerFor?: NameServerFor | undefined;
}

interface Upstream {
  readonly connection: EngineConnection;
  readonly probing: Probing;
  readonly nameServerFor: NameServerFor | undefined;
}

/**
 * Proxies the container, image, exec, volume and build endpoints to a Docker Engine.
 *
 * The proxy uses the client's API version if the engine supports it, and otherwise translates to the nearest supported version. A
 * request that the engine is too old for is rejected with the name of the feature. Streams pass through with backpressure.
 *
 * @param connection Should not be shared with the agent, so that long-lived client streams cannot use up the agent's connections.
 */
export function createDockerProxy(
  connection: EngineConnection,
  { probing = defaultProbing, nameServerFor }: ProxyOptions = {},
): EngineBackend {
  const upstream = { connection, probing, nameServerFor };
  return {
    handlersFor(endpoint, { verb, response }) {
      if (verb === 'unknown') return undefined;
      if (endpoint === 'PUT /volumes/{name:.*}') {
        return { handle: failWith(() => baseError('not-built-yet', { what: 'updating cluster volumes' })) };
      }
      const negotiate = async ({ apiMinor, signal }: Exchange): Promise<Crossing> => {
        return { endpoint, client: apiMinor, engine: engineMinorFor(apiMinor, await connection.versions(signal)) };
      };
      const proxy = response === undefined ? proxyDocument : proxyStream;
      const handle = (exchange: Exchange) =>
        forgettingVersions(connection, async () => proxy(upstream, await negotiate(exchange), exchange));
      const upgrade = (exchange: Exchange, body: Buffer) =>
        forgettingVersions(connection, async () => proxyUpgrade(upstream, await negotiate(exchange), exchange, body));
      return response === 'upgrade' ? { handle, upgrade } : { handle };
    },
    askNetworks: (question) => forgettingVersions(connection, () => askNetworks(connection, question, nameServerFor)),
  };
}

/** Drops the cached API versions when the engine is unavailable, because it may come back as a different version. */
async function forgettingVersions<T>(connection: EngineConnection, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (isRetryable(error)) connection.forgetVersions();
    throw error;
  }
}

/** Builds the request to the engine. `options` is the request body if it had to be read for translation. */
async function translateRequest(
  { nameServerFor }: Upstream,
  crossing: Crossing,
  exchange: Exchange,
): Promise<{ readonly request: Omit<RawRequest, 'signal'>; readonly options: Buffer | undefined }> {
  const path = enginePath(crossing, exchange);
  const translated = hasBodyRules(crossing)
    ? crossBody(crossing, await exchange.readBody(MAX_OPTIONS_BYTES))
    : undefined;
  const options = translated && (await onNetworks(crossing, translated, nameServerFor));
  const isStreamed = options === undefined && exchange.hasBody;
  const body = isStreamed ? exchange.bodyStream() : (options ?? null);
  const headers = requestHeaders(exchange.request.headers, isStreamed);
  return { request: { method: exchange.route.method, path, headers, body }, options };
}

/** Buffers the whole response, so that the client gets a proper error if the engine hangs or exits in the middle of it. */
async function proxyDocument(upstream: Upstream, crossing: Crossing, exchange: Exchange): Promise<ApiResponse> {
  const { connection, probing } = upstream;
  const { request } = await translateRequest(upstream, crossing, exchange);
  const reply = await whileAlive(connection, probing, exchange.signal, (signal) =>
    connection.forwardWhole({ ...request, signal }),
  );
  const headers = answerHeaders(reply.headers);
  if (reply.statusCode !== 200 || !hasAnswerRules(crossing)) {
    return { kind: 'bytes', status: reply.statusCode, headers, body: reply.body };
  }
  const body = Buffer.from(crossAnswer(crossing, reply.body.toString('utf8')));
  return { kind: 'bytes', status: 200, headers: { ...headers, 'content-length': String(body.length) }, body };
}

/** Probes the engine only until the response starts, so that a pause of a few seconds does not abort a long build. */
async function proxyStream(upstream: Upstream, crossing: Crossing, exchange: Exchange): Promise<ApiResponse> {
  const { connection, probing } = upstream;
  const { request, options } = await translateRequest(upstream, crossing, exchange);
  const { streamType, reply } = await whileAlive(connection, probing, exchange.signal, async (signal) => ({
    streamType: await bridgedStreamType(crossing, { path: exchange.target.path, body: options, signal }, connection),
    reply: await connection.forward({ ...request, signal }),
  }));
  const headers = answerHeaders(reply.headers);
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
    connection.forgetVersions();
    throw engineError('engine-connection-lost', { address: connection.address, why: 'within an answer', cause });
  }
}

async function proxyUpgrade(
  { connection, probing }: Upstream,
  crossing: Crossing,
  exchange: Exchange,
  body: Buffer,
): Promise<ApiResponse> {
  const { route, target, signal } = exchange;
  const request = {
    method: route.method,
    path: enginePath(crossing, exchange),
    headers: upgradeHeaders(exchange.request.headers),
    body,
  };
  const { streamType, reply } = await whileAlive(connection, probing, signal, async (until) => ({
    streamType: await bridgedStreamType(crossing, { path: target.path, body, signal: until }, connection),
    reply: await connection.upgrade({ ...request, signal: until }),
  }));
  if (reply.kind === 'answered') {
    // The engine did not take over the connection. It returned an error or started the process detached.
    const read = (until: AbortSignal) => readWhole(addAbortSignal(until, reply.response), MAX_DECLINED_BYTES);
    const text = Buffer.from(await whileAlive(connection, probing, signal, read));
    const headers = { ...answerHeaders(reply.response.headers), 'content-length': String(text.length) };
    return { kind: 'bytes', status: reply.response.statusCode ?? 500, headers, body: text };
  }
  // This also closes the engine's side if the connection is never handed to the client.
  addAbortSignal(
    signal,
    reply.socket.on('error', () => reply.socket.destroy()),
  );
  const resizePath = resizeAfterStart(crossing, target.path, body);
  if (resizePath !== undefined)
    await whileAlive(connection, probing, signal, (until) => resize(connection, resizePath, until));
  return {
    kind: 'upgrade',
    status: reply.status,
    statusText: reply.statusText,
    headers: {
      ...answerHeaders(reply.headers),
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

function enginePath(crossing: Crossing, { target }: Exchange): string {
  const query = crossQuery(crossing, target.query);
  return `/v${versionText(crossing.engine)}${target.rawPath}${query === '' ? '' : `?${query}`}`;
}
