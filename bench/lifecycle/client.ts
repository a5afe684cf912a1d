import { Agent, request } from 'node:http';
import { connect, type Socket } from 'node:net';

/** A JSON object in an API request or response. */
export type Json = Record<string, unknown>;

/**
 * Minimum polling interval, in milliseconds. The Docker CLI polls every 200 ms, but polling delay inflates the measured
 * time, so the interval starts short.
 */
const POLL_MS = 4;
/**
 * The polling interval grows to this fraction of the elapsed time. That adds at most 1% to a measurement, and 0.5% on
 * average.
 */
const POLL_ELAPSED_FRACTION = 0.01;
/**
 * The polling interval is at least this multiple of the last poll's duration, so that listing many tasks does not take
 * CPU time from starting them.
 */
const POLL_DURATION_FACTOR = 4;
/** Limits the delay after a slow poll, so that one request that waited for a lock does not inflate the measurement. */
const MAX_SLOW_POLL_DELAY_MS = 200;
const DEFAULT_TIMEOUT_MS = 120_000;

/** An HTTP API other than the Engine API on a Unix socket. */
export interface Endpoint {
  readonly connect: () => Promise<Socket>;
  /** The prefix of all request paths, such as `/v1`. */
  readonly basePath: string;
}

interface Response {
  readonly status: number;
  readonly body: Buffer;
}

/** An HTTP client with keep-alive connections. Every daemon under test is measured through this client. */
export class Client {
  readonly #basePath: string;
  readonly #signal: AbortSignal | undefined;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 64 });

  /**
   * @param target The path of an Engine API socket, or another endpoint.
   * @param signal Ends all waits. Requests still work after it is aborted, so that cleanup can run.
   */
  constructor(target: string | Endpoint, signal?: AbortSignal) {
    this.#basePath = typeof target === 'string' ? '/v1.41' : target.basePath;
    this.#signal = signal;
    this.#agent.createConnection = (_options, callback) => {
      if (typeof target === 'string') return connect(target);
      // Node.js ignores the socket argument if there is an error, but the type of the callback requires one.
      const done = callback as (error: Error | null, socket?: Socket) => void;
      target.connect().then((socket) => done(null, socket), done);
      return undefined;
    };
  }

  close(): void {
    this.#agent.destroy();
  }

  async call<T = Json>(method: string, path: string, body?: unknown): Promise<T> {
    const text = (await this.read(method, path, body)).toString();
    return (text === '' ? undefined : JSON.parse(text)) as T; // The caller supplies the documented response type.
  }

  /** Like `call`, but does not parse the response. Aborting `signal` cancels the request. */
  async read(method: string, path: string, body?: unknown, signal?: AbortSignal): Promise<Buffer> {
    const response = await this.#exchange(method, path, JSON.stringify(body), 'application/json', signal);
    if (response.status >= 400)
      throw new Error(`${method} ${path}: ${response.status} ${response.body.toString().trim()}`);
    return response.body;
  }

  /** Like `call`, but returns the HTTP status and does not throw on an error status. */
  async status(method: string, path: string, body?: unknown): Promise<number> {
    return (await this.#exchange(method, path, JSON.stringify(body), 'application/json')).status;
  }

  async send(
    method: string,
    path: string,
    body: Uint8Array,
    contentType: string,
  ): Promise<{ status: number; text: string }> {
    const response = await this.#exchange(method, path, body, contentType);
    return { status: response.status, text: response.body.toString() };
  }

  #exchange(
    method: string,
    path: string,
    body: string | Uint8Array | undefined,
    contentType: string,
    signal?: AbortSignal,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const length = body === undefined ? 0 : Buffer.byteLength(body);
      const headers = { 'Content-Type': contentType, 'Content-Length': String(length) };
      const outgoing = request(
        { agent: this.#agent, method, path: `${this.#basePath}${path}`, headers, signal },
        (response) => {
          const chunks: Buffer[] = [];
          response.on('data', (chunk: Buffer) => chunks.push(chunk));
          response.on('error', reject);
          response.on('end', () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks) }));
        },
      );
      outgoing.on('error', reject);
      outgoing.end(body);
    });
  }

  /** Polls until `probe` returns true. Throws after `timeoutMs` or when the client's signal is aborted. */
  waitFor(description: string, probe: () => Promise<boolean>, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<void> {
    return poll(description, probe, { signal: this.#signal, timeoutMs });
  }
}

/** Polls until `probe` returns true. Throws after `timeoutMs` or when the signal is aborted. */
export async function poll(
  description: string,
  probe: () => Promise<boolean>,
  { signal, timeoutMs = DEFAULT_TIMEOUT_MS }: { readonly signal: AbortSignal | undefined; readonly timeoutMs?: number },
): Promise<void> {
  const startedAt = performance.now();
  const deadline = startedAt + timeoutMs;
  for (;;) {
    const polledAt = performance.now();
    if (await probe()) return;
    signal?.throwIfAborted();
    const now = performance.now();
    if (now > deadline) throw new Error(`timed out after ${timeoutMs} ms waiting until ${description}`);
    const delayMs = Math.max(
      POLL_MS,
      Math.min(MAX_SLOW_POLL_DELAY_MS, POLL_DURATION_FACTOR * (now - polledAt)),
      POLL_ELAPSED_FRACTION * (now - startedAt),
    );
    await new Promise((resolve) => setTimeout(resolve, delayMs));
  }
}
