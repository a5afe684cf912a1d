import type { IncomingMessage, ServerResponse } from 'node:http';
import { addAbortSignal, type Duplex, type Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { isRetryable } from '../../base/index.ts';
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
import { apiError } from '../errors.ts';
import { Exchange } from '../http/exchange.ts';
import type { EnginePassage, PassageRequest } from '../ports.ts';
import { crossBody, hasBodyRules } from './body-rules.ts';
import { resize, resizeAfterStart } from './console-size.ts';
import { type NameServerFor, onNetworks } from './container-dns.ts';
import { answerHeaders, headText, requestHeaders, upgradeHeaders } from './headers.ts';
import { askNetworks } from './networks.ts';
import { crossQuery } from './query-rules.ts';
import { relay } from './relay.ts';
import { crossAnswer, hasAnswerRules } from './response-rules.ts';
import { findHandedRoute, isHandedOver } from './routes.ts';
import { bridgedStreamType } from './stream-type.ts';
import { type Crossing, engineMinorFor } from './translation.ts';

/** A container's or commit's options, which must be read whole before they can cross; Docker's own bound is 4 MiB of JSON. */
const MAX_OPTIONS_BYTES = 4 * 1024 * 1024;

/** An error's text in answer to a request for a raw stream. */
const MAX_REFUSAL_BYTES = 1024 * 1024;

/**
 * Hands containers, images, exec, volumes and builds over to a Docker Engine. The engine is asked in the client's version where it
 * speaks that, else in its nearest; what the two see differently is bridged, and what the engine is too old for is refused by name.
 * Requests' bodies and all streams pass without being held. `connection` should be the API's own, so that clients that follow
 * streams don't take the agent's place.
 */
export function createDockerPassage(
  connection: EngineConnection,
  { probing = defaultProbing, nameServerFor }: PassageOptions = {},
): EnginePassage {
  const engine = { connection, probing, nameServerFor };
  return {
    takes: isHandedOver,
    upgrades: (method, path) => findHandedRoute(method, path)?.upgrades === true,
    serve: (passed, response) => forgettingVersions(connection, () => serve(engine, passed, response)),
    serveUpgrade: (passed, body, socket, head) =>
      forgettingVersions(connection, () => serveUpgrade(engine, passed, { body, socket, head })),
    askNetworks: (question) => forgettingVersions(connection, () => askNetworks(connection, question, nameServerFor)),
  };
}

/** An engine that went away may come back as another one. */
async function forgettingVersions<T>(connection: EngineConnection, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (isRetryable(error)) connection.forgetVersions();
    throw error;
  }
}

export interface PassageOptions {
  readonly probing?: Probing;
  /** Makes the cluster's networks among these known to the engine; gives where containers on them ask for names. */
  readonly nameServerFor?: NameServerFor | undefined;
}

interface EngineBelow {
  readonly connection: EngineConnection;
  readonly probing: Probing;
  readonly nameServerFor: NameServerFor | undefined;
}

async function serve(engine: EngineBelow, passed: PassageRequest, response: ServerResponse): Promise<void> {
  const crossing = await crossingOf(engine.connection, passed);
  const { request, method, signal } = passed;
  const path = enginePath(crossing, passed);
  const sent = hasBodyRules(crossing) ? crossBody(crossing, await readOptions(passed, response)) : undefined;
  const options = sent && (await onNetworks(crossing, sent, engine.nameServerFor));
  const body = options ?? (hasBody(request) ? request : null);
  const headers = requestHeaders(request.headers, body === request);
  const handed = { crossing, passed, options, sent: { method, path, headers, body, signal } };
  const { streams, upgrades } = crossing.route;
  await (streams || upgrades ? serveStream : serveDocument)(engine, handed, response);
}

interface Handed {
  readonly crossing: Crossing;
  readonly passed: PassageRequest;
  /** The body, where it was read to cross. */
  readonly options: Buffer | undefined;
  readonly sent: RawRequest;
}

/** Says nothing before the document is whole, so that an engine that hangs or ends in the middle of it can still be told of. */
async function serveDocument(
  { connection, probing }: EngineBelow,
  { crossing, sent }: Handed,
  response: ServerResponse,
): Promise<void> {
  const ask = (signal: AbortSignal) => connection.forwardWhole({ ...sent, signal });
  const { statusCode, headers, body } = await whileAlive(connection, probing, sent.signal, ask);
  if (statusCode !== 200 || !hasAnswerRules(crossing)) {
    response.writeHead(statusCode, answerHeaders(headers)).end(body);
    return;
  }
  const text = Buffer.from(crossAnswer(crossing, body.toString('utf8')));
  response.writeHead(200, { ...answerHeaders(headers), 'content-length': String(text.length) }).end(text);
}

/** A stream that has begun waits for an engine that hangs: a build of an hour is not given up for a pause of seconds. */
async function serveStream(
  { connection, probing }: EngineBelow,
  { crossing, passed, options, sent }: Handed,
  response: ServerResponse,
): Promise<void> {
  const { streamType, reply } = await whileAlive(connection, probing, sent.signal, async (signal) => ({
    streamType: await bridgedStreamType(crossing, { path: passed.path, body: options, signal }, connection),
    reply: await connection.forward({ ...sent, signal }),
  }));
  const headers = answerHeaders(reply.headers);
  if (streamType !== undefined && reply.statusCode === 200) headers['content-type'] = streamType;
  response.writeHead(reply.statusCode, headers);
  // Who follows a stream waits for its head, long before the first byte.
  response.flushHeaders();
  await passOn(connection, reply.body, response, sent.signal);
}

async function passOn(
  connection: EngineConnection,
  body: Readable,
  response: ServerResponse,
  signal: AbortSignal,
): Promise<void> {
  try {
    await pipeline(body, response);
  } catch (cause) {
    // The client gave up: nobody is left to be told.
    if (signal.aborted || (cause instanceof Error && 'code' in cause && cause.code === 'ERR_STREAM_PREMATURE_CLOSE'))
      return;
    throw engineError('engine-connection-lost', { address: connection.address, why: 'within an answer', cause });
  }
}

interface Taken {
  readonly body: Buffer;
  readonly socket: Duplex;
  readonly head: Buffer;
}

async function serveUpgrade({ connection, probing }: EngineBelow, passed: PassageRequest, taken: Taken): Promise<void> {
  const crossing = await crossingOf(connection, passed);
  const { method, signal } = passed;
  const { body, socket } = taken;
  const path = enginePath(crossing, passed);
  const headers = upgradeHeaders(passed.request.headers);
  const { streamType, reply } = await whileAlive(connection, probing, signal, async (until) => ({
    streamType: await bridgedStreamType(crossing, { path: passed.path, body, signal: until }, connection),
    reply: await connection.upgrade({ method, path, headers, body, signal: until }),
  }));
  if (reply.kind === 'answered') {
    const read = (until: AbortSignal) => readWhole(addAbortSignal(until, reply.response), MAX_REFUSAL_BYTES);
    return answerPlainly(reply.response, await whileAlive(connection, probing, signal, read), socket);
  }
  try {
    const later = resizeAfterStart(crossing, passed.path, body);
    if (later !== undefined) await whileAlive(connection, probing, signal, (until) => resize(connection, later, until));
    const sent = { ...answerHeaders(reply.headers), ...(streamType !== undefined && { 'content-type': streamType }) };
    const upgraded = { Connection: 'Upgrade', Upgrade: reply.headers.upgrade ?? 'tcp' };
    socket.write(headText(reply.status, reply.statusText, { ...sent, ...upgraded }));
    if (reply.head.length > 0) socket.write(reply.head);
    if (taken.head.length > 0) reply.socket.write(taken.head);
    await relay(socket, reply.socket, signal);
  } finally {
    reply.socket.destroy();
  }
}

/** The engine did not take the connection over: a refusal, or a start in the background. */
function answerPlainly(response: IncomingMessage, text: string, socket: Duplex): void {
  const body = Buffer.from(text);
  const headers = { ...answerHeaders(response.headers), 'content-length': String(body.length), Connection: 'close' };
  socket.write(headText(response.statusCode ?? 500, response.statusMessage ?? '', headers));
  socket.end(body);
}

async function crossingOf(connection: EngineConnection, passed: PassageRequest): Promise<Crossing> {
  const route = findHandedRoute(passed.method, passed.path);
  if (route === undefined) throw apiError('page-not-found');
  const versions = await connection.versions(passed.signal);
  return { route, client: passed.apiMinor, engine: engineMinorFor(passed.apiMinor, versions) };
}

function enginePath(crossing: Crossing, { rawPath }: PassageRequest): string {
  const mark = rawPath.indexOf('?');
  const path = mark < 0 ? rawPath : rawPath.slice(0, mark);
  const query = crossQuery(crossing, mark < 0 ? '' : rawPath.slice(mark + 1));
  return `/v${versionText(crossing.engine)}${path}${query === '' ? '' : `?${query}`}`;
}

function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
}

async function readOptions(passed: PassageRequest, response: ServerResponse): Promise<Buffer> {
  const target = { path: passed.path, query: '', apiMinor: passed.apiMinor, params: {} };
  return Buffer.from(await new Exchange(passed.request, response, target).readBody(MAX_OPTIONS_BYTES));
}
