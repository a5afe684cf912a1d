import { createWriteStream } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { type ClientRequest, type IncomingMessage, type RequestOptions, request } from 'node:http';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { RucheError } from '../base/index.ts';
import { COMMAND, parseV1Endpoint, quoteCommand, type V1Endpoint, type V1Request, v1 } from '../contract/index.ts';
import { errorCode } from '../os/index.ts';
import { type DaemonAddress, type Failover, formatAddress, type RemoteAddress } from './address.ts';
import { connectionOptions } from './connect.ts';
import { clientError } from './errors.ts';
import { linesOf, type StreamTransport } from './live/transport.ts';
import { groupOfSocket } from './socket-group.ts';

/** Request timeout in milliseconds. A manager without a leader returns an error well before this. */
const TIMEOUT_MS = 30_000;

/** How often a read is sent at most, if its manager keeps failing while another one responds. */
const MAX_READ_ATTEMPTS = 3;
/** The status of a manager that has no leader or is stopping. */
const UNAVAILABLE = 503;

/** Matches the codes of OpenSSL for a certificate that no trusted CA has issued to a server. */
const UNVERIFIED_ISSUER = /^UNABLE_TO_|SELF_SIGNED_|^INVALID_PURPOSE$/;

/** An API response: the parsed body, or the error status and message. */
export type ApiResponse<Body = unknown> =
  | { readonly ok: true; readonly body: Body }
  | { readonly ok: false; readonly status: number; readonly message: string };

/** A request from `v1`, or a path of the Docker API. */
export type ApiTarget<Response> = V1Request<Response> | string;

/** Request options. `body` and `method` are for the Docker API, and the method is `GET` unless there is a body. */
export interface ApiRequestOptions {
  /** Sent as JSON in a `POST` request. */
  readonly body?: unknown;
  /** Further headers of a request without a body. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
  readonly method?: V1Request<unknown>['method'];
  /** The deadline for the whole request, or 0 for none. The default is 30 seconds. */
  readonly timeoutMs?: number;
  /** The default is no limit. */
  readonly maxResponseBytes?: number;
  /** Marks a `POST` that changes nothing, such as a dry run, so that it is repeated on another manager like a read. */
  readonly isRepeatable?: boolean;
}

/** Prepares a request so that it fails if its manager stops responding. */
type RequestGuard = (req: ClientRequest) => void;

const postJson = { method: 'POST', headers: { 'content-type': 'application/json' } };

/**
 * Calls the API and parses the JSON response. Rejects if the daemon is unreachable or the response is not JSON.
 *
 * With failover, a read is repeated on another manager. Any other request is sent once.
 */
export function callApi<T>(
  daemon: DaemonAddress,
  target: ApiTarget<T>,
  options?: ApiRequestOptions,
): Promise<ApiResponse<T>>;
export async function callApi(
  daemon: DaemonAddress,
  target: ApiTarget<unknown>,
  options: ApiRequestOptions = {},
): Promise<ApiResponse> {
  if (typeof target !== 'string')
    return callApi(daemon, target.path, { ...options, method: target.method, body: target.body });
  const { body, method = 'GET', signal, isRepeatable = body === undefined && method === 'GET' } = options;
  const failover = failoverOf(daemon);
  if (failover === undefined) return callOnce(daemon, target, options);
  if (!isRepeatable) return write(daemon, (manager, guard) => callOnce(manager, target, options, guard));
  const call = async (manager: DaemonAddress) => {
    const watch = watchManager(failover, manager, signal);
    return callOnce(manager, target, { ...options, signal: watch.signal }).finally(watch.stop);
  };
  return read(failover, signal, call, (response) => !response.ok && response.status === UNAVAILABLE);
}

async function callOnce(
  daemon: DaemonAddress,
  path: string,
  {
    body,
    headers,
    signal,
    method,
    timeoutMs = TIMEOUT_MS,
    maxResponseBytes = Number.POSITIVE_INFINITY,
  }: ApiRequestOptions,
  guard?: RequestGuard,
): Promise<ApiResponse> {
  const options = {
    path,
    ...(signal && { signal }),
    ...(headers && { headers }),
    ...(body !== undefined && postJson),
    ...(method && { method }),
  };
  const response = await send(daemon, options, (req) => {
    guard?.(req);
    const expire = () => req.destroy(clientError('daemon-request-timeout', { timeoutMs }));
    const timer = timeoutMs > 0 ? setTimeout(expire, timeoutMs).unref() : undefined;
    req.once('close', () => clearTimeout(timer));
    req.end(body === undefined ? undefined : JSON.stringify(body));
  });
  const status = response.statusCode ?? 0;
  try {
    const received = await text(limited(response, maxResponseBytes));
    if (status < 200 || status >= 300) return { ok: false, status, message: errorMessage(received) };
    return { ok: true, body: received === '' ? undefined : JSON.parse(received) };
  } catch (cause) {
    throw unreachable(daemon, cause);
  }
}

async function* limited(chunks: AsyncIterable<Buffer>, maxBytes: number): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw clientError('response-too-large', { maxBytes });
    yield chunk;
  }
}

/** Like `callApi`, but returns only the body, unvalidated, and rejects with the daemon's message on an error status. */
export async function fetchApi<T>(
  daemon: DaemonAddress,
  target: ApiTarget<T>,
  options?: ApiRequestOptions,
): Promise<T> {
  const response = await callApi(daemon, target, options);
  if (response.ok) return response.body;
  if (response.status === 404 && typeof target !== 'string') await requireEndpoint(daemon, target.endpoint);
  throw responseError(response);
}

/**
 * Finds out whether a status 404 was about the endpoint itself, by looking it up in the daemon's OpenAPI document.
 *
 * @throws {RucheError} `daemon-too-old` if the daemon does not have the endpoint.
 */
async function requireEndpoint(daemon: DaemonAddress, endpoint: V1Endpoint): Promise<void> {
  const { method, path } = parseV1Endpoint(endpoint);
  // If the lookup fails, the caller reports the original error.
  const document = await callApi(daemon, v1('GET /openapi.json')).catch(() => undefined);
  const isMissing = document?.ok ? !document.body.paths[path]?.[method.toLowerCase()] : document?.status === 404;
  if (isMissing) throw clientError('daemon-too-old', { address: formatAddress(daemon) });
}

/** Returns the transport for the feed and for logs. Its requests have no deadline, and they reject like `fetchApi`. */
export function streamTransport(daemon: DaemonAddress): StreamTransport {
  return {
    async open(path, signal) {
      const response = await openStream(daemon, path, signal);
      if (response.statusCode !== 200) throw rejectionOf(response, await text(response));
      return { contentType: response.headers['content-type'], chunks: response };
    },
    async whileActive(signal, read) {
      try {
        await read(signal);
      } catch (error) {
        if (!signal.aborted) throw error;
      }
    },
  };
}

/** With failover, the response fails when the client moves to another manager, so that its reader can resume there. */
function openStream(daemon: DaemonAddress, path: string, signal: AbortSignal): Promise<IncomingMessage> {
  const failover = failoverOf(daemon);
  if (failover === undefined) return send(daemon, { path, signal }, (req) => void req.end());
  const open = (manager: DaemonAddress) => {
    const watch = watchManager(failover, manager, signal);
    return send(manager, { path, signal: watch.signal }, (req) => void req.once('close', watch.stop).end());
  };
  return read(failover, signal, open, () => false);
}

/** Posts an empty request without a deadline, and resolves when the response starts. Its body follows later. */
export async function openPost(daemon: DaemonAddress, path: string): Promise<{ readonly body: Promise<string> }> {
  const response = await sendWrite(daemon, { path, method: 'POST' }, (req) => void req.end());
  if (response.statusCode !== 200) throw rejectionOf(response, await text(response));
  return { body: text(response) };
}

/** Returns the address of one manager that responds, for requests that must all reach the same one. */
export async function singleManager(daemon: DaemonAddress): Promise<DaemonAddress> {
  return (await failoverOf(daemon)?.choose()) ?? daemon;
}

/** Posts `body` as JSON and returns the raw stream that the connection switches to. Rejects like `fetchApi`. */
export function upgradeApi(daemon: DaemonAddress, path: string, body: object = {}): Promise<Duplex> {
  const headers = { ...postJson.headers, connection: 'Upgrade', upgrade: 'tcp' };
  return new Promise((resolve, reject) => {
    const onUpgrade = (_response: IncomingMessage, socket: Duplex, head: Buffer) => {
      socket.allowHalfOpen = true;
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    };
    sendWrite(
      daemon,
      { path, method: 'POST', headers },
      (req) => void req.on('upgrade', onUpgrade).end(JSON.stringify(body)),
    )
      .then(async (declined) => reject(rejectionOf(declined, await text(declined))))
      .catch(reject);
  });
}

/** Posts `body` as JSON, and returns the body of the response. Reading it throws `ECONNRESET` if it is cut off. */
export async function openDownload(
  daemon: DaemonAddress,
  path: string,
  body: unknown,
  signal?: AbortSignal,
): Promise<AsyncIterable<Buffer>> {
  const options = { path, ...postJson, ...(signal && { signal }) };
  const response = await sendWrite(daemon, options, (req) => void req.end(JSON.stringify(body)));
  if (response.statusCode !== 200) throw rejectionOf(response, await text(response));
  return response;
}

/** Posts `body` as JSON and writes the response to `file` with mode 0600. The file appears only when complete. */
export async function downloadTo(file: string, daemon: DaemonAddress, path: string, body: unknown): Promise<void> {
  const response = await openDownload(daemon, path, body);
  const partial = `${file}.part`;
  try {
    await pipeline(response, createWriteStream(partial, { flags: 'wx', mode: 0o600, flush: true }));
    await rename(partial, file);
  } catch (error) {
    // An existing partial file belongs to another download.
    const existed = error instanceof Error && 'code' in error && error.code === 'EEXIST';
    if (!existed) await rm(partial, { force: true });
    throw errorCode(error) === 'ECONNRESET' ? clientError('download-incomplete', { file, cause: error }) : error;
  }
}

/** One line of Docker's JSON progress stream. */
interface ProgressLine {
  readonly stream?: string;
  readonly id?: string;
  readonly status?: string;
  readonly aux?: { readonly ID?: string; readonly HasMissingChunks?: boolean };
  readonly errorDetail?: { readonly message: string };
}

/** Posts a tar archive and returns the daemon's progress output. Rejects if that output reports an error. */
export async function uploadTo(daemon: DaemonAddress, path: string, archive: AsyncIterable<Buffer>): Promise<string> {
  const lines = await Array.fromAsync(streamUpload(daemon, path, archive));
  return lines.map(({ stream = '' }) => stream).join('');
}

/** Like `uploadTo`, but yields each line when it arrives. It has no deadline, and the end of the response stops the transfer. */
export async function* streamUpload(
  daemon: DaemonAddress,
  path: string,
  archive: AsyncIterable<Buffer>,
  extra: { readonly headers?: Readonly<Record<string, string>>; readonly signal?: AbortSignal } = {},
): AsyncGenerator<ProgressLine> {
  const options = {
    ...extra,
    path,
    method: 'POST',
    headers: { ...extra.headers, 'content-type': 'application/x-tar' },
  };
  const finished = new AbortController();
  // An archive that cannot be read also breaks the connection, but its own error is the one to report.
  let readError: unknown;
  async function* source(): AsyncGenerator<Buffer> {
    try {
      yield* archive;
    } catch (error) {
      readError = error;
      throw error;
    }
  }
  try {
    const response = await sendWrite(daemon, options, (req) => pipeline(source, req, { signal: finished.signal }));
    if (response.statusCode !== 200) throw rejectionOf(response, await text(response));
    for await (const lines of linesOf(response)) {
      for (const line of lines.filter((each) => each.trim() !== '')) {
        const parsed = JSON.parse(line) as ProgressLine;
        if (parsed.errorDetail !== undefined)
          throw clientError('daemon-stream-failed', { text: parsed.errorDetail.message });
        yield parsed;
      }
    }
  } catch (cause) {
    if (readError !== undefined) throw readError;
    if (cause instanceof RucheError) throw cause;
    throw clientError('daemon-unreachable', { address: formatAddress(daemon), cause, mayHaveRun: true });
  } finally {
    finished.abort();
  }
}

/** Sends bytes as the body of a `PUT` request without a deadline. An early error response stops the transfer. Returns the response's body. */
export async function putBytes<T>(
  daemon: DaemonAddress,
  { path }: V1Request<T>,
  chunks: AsyncIterable<Buffer>,
  signal: AbortSignal,
): Promise<T> {
  const options = { path, method: 'PUT', signal, headers: { 'content-type': 'application/octet-stream' } };
  const finished = new AbortController();
  const response = await sendWrite(daemon, options, (req) => pipeline(chunks, req, { signal: finished.signal }));
  const received = await text(response).finally(() => finished.abort());
  if (response.statusCode !== 200) throw rejectionOf(response, received);
  return JSON.parse(received);
}

const failoverOf = (daemon: DaemonAddress) => (typeof daemon === 'string' ? undefined : daemon.failover);

const isConnectionFailure = (error: unknown): error is RucheError =>
  error instanceof RucheError && error.code === 'daemon-unreachable';

/** Returns whether `callApi` has failed because its deadline passed. */
export const isTimeout = (error: unknown): boolean =>
  isConnectionFailure(error) && error.cause instanceof RucheError && error.cause.code === 'daemon-request-timeout';

/**
 * Runs a request that is safe to repeat, and moves to another manager if it fails.
 *
 * @param isUnavailable Recognizes a response that another manager might improve on.
 */
async function read<T>(
  failover: Failover,
  signal: AbortSignal | undefined,
  attempt: (manager: DaemonAddress) => Promise<T>,
  isUnavailable: (result: T) => boolean,
): Promise<T> {
  let manager = failover.current ?? (await failover.choose());
  for (let count = 1; count < MAX_READ_ATTEMPTS; count++) {
    const tried = manager;
    try {
      const result = await attempt(tried);
      if (!isUnavailable(result)) return result;
      manager = await failover.choose();
      if (manager === tried) return result;
    } catch (error) {
      if (signal?.aborted || !isConnectionFailure(error)) throw error;
      manager = await failover.choose();
      // A broken connection deserves another attempt on the same manager, but a slow request does not.
      if (manager === tried && isTimeout(error)) throw error;
    }
  }
  return attempt(manager);
}

/** Runs a request once. With failover, it first finds a manager that responds, so that an unknown outcome is rare. */
async function write<T>(
  daemon: DaemonAddress,
  attempt: (manager: DaemonAddress, guard?: RequestGuard) => Promise<T>,
): Promise<T> {
  const failover = failoverOf(daemon);
  if (failover === undefined) return attempt(daemon);
  const manager = await failover.choose();
  return attempt(manager, (req) => failOnSilence(failover, manager, req)).catch((error: unknown) => {
    if (!isConnectionFailure(error)) throw error;
    throw clientError('daemon-unreachable', { address: formatAddress(manager), cause: error.cause, mayHaveRun: true });
  });
}

/** Covers the request, the body of its response, and the stream that an upgrade leaves open. */
function failOnSilence(failover: Failover, manager: RemoteAddress, req: ClientRequest): void {
  let connection: ClientRequest | Duplex = req;
  const stop = failover.watch(manager, () => connection.destroy(clientError('manager-silent')));
  req.once('upgrade', (_response, socket) => {
    connection = socket;
    req.off('close', stop);
    socket.once('close', stop);
  });
  req.once('close', stop);
}

/** Returns a signal that also aborts when another manager is chosen. A frozen manager would not end a request itself. */
function watchManager(failover: Failover, manager: DaemonAddress, outer: AbortSignal | undefined) {
  const replaced = new AbortController();
  const check = async () => {
    // If no manager responds, the request is left to its own deadline.
    const chosen = await failover.choose().catch(() => manager);
    if (chosen !== manager) replaced.abort(clientError('manager-unusable'));
  };
  const timer = setInterval(check, failover.checkIntervalMs).unref();
  const signal = outer === undefined ? replaced.signal : AbortSignal.any([outer, replaced.signal]);
  return { signal, stop: () => clearInterval(timer) };
}

export const sendWrite: typeof send = (daemon, options, writeBody) =>
  write(daemon, (manager, guard) =>
    send(manager, options, (req) => {
      guard?.(req);
      return writeBody(req);
    }),
  );

/** Resolves when the response headers arrive. A later `writeBody` failure is ignored, as the response explains it. */
function send(
  daemon: DaemonAddress,
  options: RequestOptions,
  writeBody: (req: ClientRequest) => Promise<void> | undefined,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const connection = connectionOptions(daemon);
    const headers = { ...connection.headers, ...options.headers };
    const req = request({ ...connection, ...options, headers }, resolve);
    req.on('error', (cause) => reject(unreachable(daemon, cause)));
    writeBody(req)?.catch(reject);
  });
}

function unreachable(daemon: DaemonAddress, cause: unknown): RucheError {
  if (typeof daemon === 'string' && errorCode(cause) === 'EACCES')
    return clientError('socket-denied', { path: daemon, group: groupOfSocket(daemon), cause });
  const isUnknownCa = cause instanceof Error && 'code' in cause && UNVERIFIED_ISSUER.test(String(cause.code));
  const details = { address: formatAddress(daemon), cause };
  if (!isUnknownCa) return clientError('daemon-unreachable', details);
  const hasToken = typeof daemon !== 'string' && daemon.token !== undefined;
  return clientError(hasToken ? 'token-server-unverified' : 'daemon-ca-unknown', details);
}

/** Returns the `daemon-rejected` error for an error response. It has the daemon's message, and `params.status`. */
export function responseError({ status, message }: { readonly status: number; readonly message: string }): RucheError {
  return clientError('daemon-rejected', { status, text: withRucheAdvice(message) });
}

/** The daemon repeats these sentences of Docker word for word. A user of this client may not have the docker CLI. */
function withRucheAdvice(message: string): string {
  return message
    .replace(
      `Use "${COMMAND.dockerSwarmInit}" or "${COMMAND.dockerSwarmJoin}" to connect`,
      `Use ${quoteCommand({ Kind: 'create-cluster' })} or "${COMMAND.join}" to connect`,
    )
    .replace(
      `Use "${COMMAND.dockerSwarmLeave}" to leave this swarm`,
      `Use ${quoteCommand({ Kind: 'leave-cluster' })} to leave this swarm`,
    );
}

export function rejectionOf({ statusCode = 0 }: IncomingMessage, body: string): RucheError {
  return responseError({ status: statusCode, message: errorMessage(body) });
}

function errorMessage(received: string): string {
  const body: unknown = received === '' ? undefined : JSON.parse(received);
  return typeof body === 'object' && body !== null && 'message' in body ? String(body.message) : received;
}
