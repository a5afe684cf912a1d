import type { Readable } from 'node:stream';
import type { Dispatcher, Pool } from 'undici';
import { baseError, formatBytes, messageOf, type RucheError } from '../../base/index.ts';
import { encodeJson } from '../../model/index.ts';
import { abortable } from '../abortable.ts';
import { engineError } from '../errors.ts';
import { type EngineAddress, formatEngineAddress } from './address.ts';
import { type ApiVersions, formatApiVersion, negotiate } from './api-version.ts';
import { errorFromResponse, toConnectionError, withinDeadline } from './connection-errors.ts';
import { parseExact } from './exact-json.ts';
import { type UpgradeReply, type UpgradeRequest, upgradeConnection } from './upgrade.ts';

/** The connect timeout matters only for remote engines. A local engine accepts immediately. */
const CONNECT_TIMEOUT_MS = 5_000;

/** The timeout for version and health requests. An engine that takes longer is considered hung. */
const PING_TIMEOUT_MS = 10_000;

/**
 * The limit on concurrent requests, including streams. Each one uses a file descriptor here and in the engine, whose
 * limit is usually at least 1024.
 */
export const MAX_REQUESTS_IN_FLIGHT = 1_000;

/** The largest response body to buffer. A list of 100,000 images or containers fits. */
export const MAX_DOCUMENT_BYTES = 256 * 1024 * 1024;

export type Query = Readonly<Record<string, string | undefined>>;

/** A request to the engine. `path` has no version prefix, and the caller must escape any user-supplied segments. */
export interface EngineCall {
  readonly method: 'GET' | 'POST' | 'DELETE' | 'HEAD' | 'PUT';
  readonly path: string;
  readonly query?: Query;
  readonly headers?: Readonly<Record<string, string>>;
  /** The request body, which is sent as JSON. */
  readonly body?: unknown;
  /** A raw request body, which is streamed instead of `body`. */
  readonly content?: Readable;
  /** The timeout for the complete response, or for the response headers of a stream. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** A request that is forwarded unchanged, including its version prefix. */
export interface RawRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string | string[]>>;
  readonly body: Readable | Buffer | null;
  readonly signal: AbortSignal;
}

export interface EngineStream {
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Readable;
}

export interface BufferedResponse {
  readonly statusCode: number;
  readonly headers: EngineStream['headers'];
  readonly body: Buffer;
}

/**
 * A client for one Docker Engine. It pools connections, negotiates the API version, and distinguishes connection
 * failures from errors that the engine returns.
 *
 * Callers that must not starve each other, such as the agent and the API proxy, each use their own instance.
 */
export class EngineConnection {
  readonly address: string;
  readonly #target: EngineAddress;
  readonly #pool: Promise<Pool>;
  #versions: Promise<ApiVersions> | undefined;
  #inFlight = 0;

  constructor(target: EngineAddress) {
    this.#target = target;
    this.address = formatEngineAddress(target);
    this.#pool = openPool(target);
  }

  /** Returns the negotiated API versions. The result is cached until `invalidateVersions` is called. */
  async versions(signal: AbortSignal): Promise<ApiVersions> {
    signal.throwIfAborted();
    if (this.#versions === undefined) {
      // Other callers may share this request, so it does not use this caller's signal. Its timeout still applies.
      const pending = this.#fetchVersions(new AbortController().signal);
      this.#versions = pending;
      // Do not cache a failure, because the engine may start later or be upgraded.
      pending.catch(() => this.invalidateVersions());
    }
    return abortable(this.#versions, signal);
  }

  /** Clears the cached versions. Call this after losing the connection, because the engine may have been replaced. */
  invalidateVersions(): void {
    this.#versions = undefined;
  }

  /** Pings the engine. Rejects with a retryable `RucheError` if it does not respond in time. */
  async ping(timeoutMs: number, signal: AbortSignal): Promise<void> {
    const call = { method: 'GET', path: '/_ping', timeoutMs, signal } as const;
    await withinDeadline({ ...call, address: this.address }, async (deadlineSignal) => {
      const reply = await this.#send(call.path, { ...call, signal: deadlineSignal }, deadlineSignal);
      await reply.body.dump();
    });
  }

  /** Sends a request and returns the parsed JSON, or `undefined` for an empty body. Throws for status 400 and above. */
  async call(request: EngineCall): Promise<unknown> {
    const { negotiated } = await this.versions(request.signal);
    return this.#callAt(`/v${formatApiVersion(negotiated)}${request.path}`, request);
  }

  /**
   * Sends a request and resolves when the response headers arrive. The caller must read or destroy `body`. The
   * request's signal aborts the stream.
   */
  async open(request: EngineCall): Promise<EngineStream> {
    const { negotiated } = await this.versions(request.signal);
    const path = `/v${formatApiVersion(negotiated)}${request.path}`;
    const response = await withinDeadline({ ...request, address: this.address }, async (signal) => {
      const reply = await this.#send(path, request, AbortSignal.any([signal, request.signal]));
      if (reply.statusCode < 400) return reply;
      throw errorFromResponse(reply.statusCode, await readText(reply.body));
    });
    return { headers: response.headers, body: response.body };
  }

  /** Forwards a request unchanged and resolves for any status. A connection failure is a retryable `RucheError`. */
  async forward(request: RawRequest): Promise<Dispatcher.ResponseData> {
    try {
      const { method, path, headers, body, signal } = request;
      // The method comes from the client. The engine rejects methods that it does not know.
      const options = { method: method as Dispatcher.HttpMethod, path, headers, body, signal };
      return await this.#withRequestLimit((pool) => pool.request(options));
    } catch (error) {
      throw request.signal.aborted ? request.signal.reason : toConnectionError(this.address, error);
    }
  }

  /** Like `forward`, but buffers the response. A truncated response rejects as a connection error. */
  async forwardBuffered(request: RawRequest): Promise<BufferedResponse> {
    const { statusCode, headers, body } = await this.forward(request);
    try {
      return { statusCode, headers, body: await readBytes(body, MAX_DOCUMENT_BYTES) };
    } catch (error) {
      throw request.signal.aborted ? request.signal.reason : toConnectionError(this.address, error);
    }
  }

  /** Sends a request that upgrades its connection to a raw stream. */
  async upgrade(request: UpgradeRequest): Promise<UpgradeReply> {
    const release = this.#acquire();
    try {
      const reply = await upgradeConnection(this.#target, request, CONNECT_TIMEOUT_MS);
      (reply.kind === 'upgraded' ? reply.socket : reply.response).once('close', release);
      return reply;
    } catch (error) {
      release();
      throw request.signal.aborted ? request.signal.reason : toConnectionError(this.address, error);
    }
  }

  /** Aborts all requests and streams. */
  async close(): Promise<void> {
    await (await this.#pool).destroy(engineError('engine-closed'));
  }

  async #fetchVersions(signal: AbortSignal): Promise<ApiVersions> {
    const request = { method: 'GET', timeoutMs: PING_TIMEOUT_MS, signal } as const;
    // Every engine accepts the path without a version prefix.
    const document = await this.#callAt('/version', { ...request, path: '/version' });
    if (typeof document !== 'object' || document === null)
      throw this.#malformed('GET /version', 'expected a JSON object');
    const { ApiVersion, MinAPIVersion } = document as {
      readonly ApiVersion?: unknown;
      readonly MinAPIVersion?: unknown;
    };
    return negotiate(this.address, String(ApiVersion ?? ''), String(MinAPIVersion ?? ''));
  }

  #callAt(path: string, request: EngineCall): Promise<unknown> {
    return withinDeadline({ ...request, address: this.address }, async (signal) => {
      const reply = await this.#send(path, request, signal);
      const text = await readText(reply.body);
      if (reply.statusCode >= 400) throw errorFromResponse(reply.statusCode, text);
      if (text.trim() === '') return undefined;
      try {
        return parseExact(text);
      } catch (error) {
        throw this.#malformed(describeCall(request), messageOf(error));
      }
    });
  }

  #send(path: string, request: EngineCall, signal: AbortSignal): Promise<Dispatcher.ResponseData> {
    const { method, query, headers, body, content } = request;
    const json = body === undefined ? null : encodeJson(body);
    return this.#withRequestLimit((pool) =>
      pool.request({
        method,
        path: path + formatQuery(query),
        headers: { ...(json !== null && { 'content-type': 'application/json' }), ...headers },
        body: content ?? json,
        signal,
      }),
    );
  }

  async #withRequestLimit(send: (pool: Pool) => Promise<Dispatcher.ResponseData>): Promise<Dispatcher.ResponseData> {
    const release = this.#acquire();
    try {
      const reply = await send(await this.#pool);
      reply.body.once('close', release);
      return reply;
    } catch (error) {
      release();
      throw error;
    }
  }

  /** Counts a request as in flight and returns an idempotent release function. Throws if the limit is reached. */
  #acquire(): () => void {
    if (this.#inFlight >= MAX_REQUESTS_IN_FLIGHT) {
      throw baseError('queue-full', { what: this.address, limit: MAX_REQUESTS_IN_FLIGHT });
    }
    this.#inFlight += 1;
    let isOpen = true;
    return () => {
      if (isOpen) this.#inFlight -= 1;
      isOpen = false;
    };
  }

  #malformed(request: string, reason: string): RucheError {
    return engineError('engine-response-malformed', { address: this.address, what: request, reason });
  }
}

/** Imports the HTTP client lazily, because most daemons do not use a Docker Engine and start faster without it. */
async function openPool(target: EngineAddress): Promise<Pool> {
  const { Pool } = await import('undici');
  const common = { connections: MAX_REQUESTS_IN_FLIGHT, pipelining: 1, headersTimeout: 0, bodyTimeout: 0 };
  if (target.kind === 'unix') {
    const connect = { socketPath: target.path, timeout: CONNECT_TIMEOUT_MS };
    return new Pool('http://docker', { ...common, connect });
  }
  const host = target.host.includes(':') ? `[${target.host}]` : target.host;
  const connect = { timeout: CONNECT_TIMEOUT_MS, ...target.tls };
  const scheme = target.tls === undefined ? 'http' : 'https';
  return new Pool(`${scheme}://${host}:${target.port}`, { ...common, connect });
}

/** Escapes a name, ID or image reference for use in a URL path. It keeps `/`, `:` and `@`. */
export function encodePathSegment(name: string): string {
  return encodeURIComponent(name).replaceAll('%2F', '/').replaceAll('%3A', ':').replaceAll('%40', '@');
}

const describeCall = (request: EngineCall) => `${request.method} ${request.path}`;

function formatQuery(query: Query = {}): string {
  const params = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value !== undefined) params.set(name, value);
  return params.size === 0 ? '' : `?${params}`;
}

/** Reads a body as UTF-8 text, up to a size limit. */
export async function readText(body: Readable, limitBytes = MAX_DOCUMENT_BYTES): Promise<string> {
  return (await readBytes(body, limitBytes)).toString('utf8');
}

async function readBytes(body: Readable, limitBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > limitBytes) throw new Error(`the response is larger than ${formatBytes(limitBytes)}`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, size);
}
