import { createWriteStream } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { type ClientRequest, type IncomingMessage, type RequestOptions, request } from 'node:http';
import type { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import type { RucheError } from '../base/index.ts';
import { type DaemonAddress, formatAddress } from './address.ts';
import { connectionOptions } from './connect.ts';
import { clientError } from './errors.ts';
import type { StreamTransport } from './live/transport.ts';

/** Request timeout in milliseconds. A manager without a leader returns an error well before this. */
const TIMEOUT_MS = 30_000;

/** An API response: the parsed body, or the error status and message. */
export type ApiResponse =
  | { readonly ok: true; readonly body: unknown }
  | { readonly ok: false; readonly status: number; readonly message: string };

/** Request options. The method is `GET` unless there is a body. */
export interface ApiRequestOptions {
  /** Sent as JSON in a `POST` request. */
  readonly body?: unknown;
  readonly signal?: AbortSignal;
  readonly method?: 'POST' | 'PUT' | 'DELETE';
  /** The deadline for the whole request, or 0 for none. The default is 30 seconds. */
  readonly timeoutMs?: number;
  /**
   * The release that added the endpoint, such as `0.3`. `fetchApi` then reports status 404 as a daemon that is too old,
   * so the endpoint must not use that status itself.
   */
  readonly since?: string;
}

const postJson = { method: 'POST', headers: { 'content-type': 'application/json' } };

/** Calls the API and parses the JSON response. Rejects if the daemon is unreachable or the response is not JSON. */
export async function callApi(
  daemon: DaemonAddress,
  path: string,
  { body, signal, method, timeoutMs = TIMEOUT_MS }: ApiRequestOptions = {},
): Promise<ApiResponse> {
  const options = { path, ...(signal && { signal }), ...(body !== undefined && postJson), ...(method && { method }) };
  const response = await send(daemon, options, (req) => {
    const expire = () => req.destroy(clientError('daemon-request-timeout', { timeoutMs }));
    const timer = timeoutMs > 0 ? setTimeout(expire, timeoutMs).unref() : undefined;
    req.once('close', () => clearTimeout(timer));
    req.end(body === undefined ? undefined : JSON.stringify(body));
  });
  const status = response.statusCode ?? 0;
  try {
    const received = await text(response);
    if (status < 200 || status >= 300) return { ok: false, status, message: errorMessage(received) };
    return { ok: true, body: received === '' ? undefined : JSON.parse(received) };
  } catch (cause) {
    throw unreachable(daemon, cause);
  }
}

/** Like `callApi`, but returns only the body, unvalidated, and rejects with the daemon's message on an error status. */
export async function fetchApi<T>(daemon: DaemonAddress, path: string, options?: ApiRequestOptions): Promise<T> {
  const response = await callApi(daemon, path, options);
  if (response.ok) return response.body as T;
  if (response.status === 404 && options?.since !== undefined)
    throw clientError('daemon-too-old', { address: formatAddress(daemon), release: options.since });
  throw responseError(response);
}

/** Returns the transport for the feed and for logs. Its requests have no deadline, and they reject like `fetchApi`. */
export function streamTransport(daemon: DaemonAddress): StreamTransport {
  return {
    async open(path, signal) {
      const response = await send(daemon, { path, signal }, (req) => void req.end());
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

/** Posts `body` as JSON and returns the raw stream that the connection switches to. Rejects like `fetchApi`. */
export function upgradeApi(daemon: DaemonAddress, path: string, body: object = {}): Promise<Duplex> {
  const headers = { ...postJson.headers, connection: 'Upgrade', upgrade: 'tcp' };
  return new Promise((resolve, reject) => {
    const onUpgrade = (_response: IncomingMessage, socket: Duplex, head: Buffer) => {
      socket.allowHalfOpen = true;
      if (head.length > 0) socket.unshift(head);
      resolve(socket);
    };
    send(
      daemon,
      { path, method: 'POST', headers },
      (req) => void req.on('upgrade', onUpgrade).end(JSON.stringify(body)),
    )
      .then(async (declined) => reject(rejectionOf(declined, await text(declined))))
      .catch(reject);
  });
}

/** Posts `body` as JSON and writes the response to `file` with mode 0600. The file appears only when complete. */
export async function downloadTo(file: string, daemon: DaemonAddress, path: string, body: unknown): Promise<void> {
  const response = await send(daemon, { path, ...postJson }, (req) => void req.end(JSON.stringify(body)));
  if (response.statusCode !== 200) throw rejectionOf(response, await text(response));
  const partial = `${file}.part`;
  try {
    await pipeline(response, createWriteStream(partial, { flags: 'wx', mode: 0o600, flush: true }));
    await rename(partial, file);
  } catch (error) {
    // An existing partial file belongs to another download.
    const existed = error instanceof Error && 'code' in error && error.code === 'EEXIST';
    if (!existed) await rm(partial, { force: true });
    throw error;
  }
}

/** One line of Docker's JSON progress stream. */
interface ProgressLine {
  readonly stream?: string;
  readonly errorDetail?: { readonly message: string };
}

/** Posts a tar archive and returns the daemon's progress output. Rejects if that output reports an error. */
export async function uploadTo(daemon: DaemonAddress, path: string, archive: AsyncIterable<Buffer>): Promise<string> {
  const options = { path, method: 'POST', headers: { 'content-type': 'application/x-tar' } };
  const response = await send(daemon, options, (req) => pipeline(archive, req));
  const received = await text(response);
  if (response.statusCode !== 200) throw rejectionOf(response, received);
  const lines = received
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => JSON.parse(line) as ProgressLine);
  const failure = lines.find(({ errorDetail }) => errorDetail !== undefined)?.errorDetail;
  if (failure !== undefined) throw clientError('daemon-stream-failed', { text: failure.message });
  return lines.map(({ stream = '' }) => stream).join('');
}

/** Sends bytes as the body of a `PUT` request without a deadline. An early error response stops the transfer. */
export async function putBytes(
  daemon: DaemonAddress,
  path: string,
  chunks: AsyncIterable<Buffer>,
  signal: AbortSignal,
): Promise<void> {
  const options = { path, method: 'PUT', signal, headers: { 'content-type': 'application/octet-stream' } };
  const finished = new AbortController();
  const response = await send(daemon, options, (req) => pipeline(chunks, req, { signal: finished.signal }));
  const received = await text(response).finally(() => finished.abort());
  if (response.statusCode !== 200) throw rejectionOf(response, received);
}

/** Resolves when the response headers arrive. A later `writeBody` failure is ignored, as the response explains it. */
function send(
  daemon: DaemonAddress,
  options: RequestOptions,
  writeBody: (req: ClientRequest) => Promise<void> | undefined,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const req = request({ ...connectionOptions(daemon), ...options }, resolve);
    req.on('error', (cause) => reject(unreachable(daemon, cause)));
    writeBody(req)?.catch(reject);
  });
}

function unreachable(daemon: DaemonAddress, cause: unknown): RucheError {
  const isUnknownCa = cause instanceof Error && 'code' in cause && /^UNABLE_TO_|^SELF_SIGNED_/.test(String(cause.code));
  return clientError(isUnknownCa ? 'daemon-ca-unknown' : 'daemon-unreachable', {
    address: formatAddress(daemon),
    cause,
  });
}

/** Returns the `daemon-rejected` error for an error response. It has the daemon's message, and `params.status`. */
export function responseError({ status, message }: { readonly status: number; readonly message: string }): RucheError {
  return clientError('daemon-rejected', { status, text: message });
}

function rejectionOf({ statusCode = 0 }: IncomingMessage, body: string): RucheError {
  return responseError({ status: statusCode, message: errorMessage(body) });
}

function errorMessage(received: string): string {
  const body: unknown = received === '' ? undefined : JSON.parse(received);
  return typeof body === 'object' && body !== null && 'message' in body ? String(body.message) : received;
}
