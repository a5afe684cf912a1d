import { Agent, request } from 'node:http';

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

/** An Engine API client on a Unix socket. Every daemon under test is measured through this client. */
export class Client {
  readonly #socket: string;
  readonly #signal: AbortSignal | undefined;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 64 });

  /** Aborting `signal` ends all waits. Requests still work, so that cleanup can run. */
  constructor(socket: string, signal?: AbortSignal) {
    this.#socket = socket;
    this.#signal = signal;
  }

  close(): void {
    this.#agent.destroy();
  }

  async call<T = Json>(method: string, path: string, body?: unknown): Promise<T> {
    const { status, text } = await this.#exchange(method, path, body === undefined ? undefined : JSON.stringify(body));
    if (status >= 400) throw new Error(`${method} ${path}: ${status} ${text.trim()}`);
    return (text === '' ? undefined : JSON.parse(text)) as T; // The caller supplies the documented response type.
  }

  /** Like `call`, but returns the HTTP status and does not throw on an error status. */
  async status(method: string, path: string, body?: unknown): Promise<number> {
    return (await this.#exchange(method, path, body === undefined ? undefined : JSON.stringify(body))).status;
  }

  send(method: string, path: string, body: Uint8Array, contentType: string): Promise<{ status: number; text: string }> {
    return this.#exchange(method, path, body, contentType);
  }

  #exchange(
    method: string,
    path: string,
    body: string | Uint8Array | undefined,
    contentType = 'application/json',
  ): Promise<{ status: number; text: string }> {
    return new Promise((resolve, reject) => {
      const length = body === undefined ? 0 : Buffer.byteLength(body);
      const headers = { 'Content-Type': contentType, 'Content-Length': String(length) };
      const outgoing = request(
        { socketPath: this.#socket, agent: this.#agent, method, path: `/v1.41${path}`, headers },
        (response) => {
          const chunks: Buffer[] = [];
          response.on('data', (chunk: Buffer) => chunks.push(chunk));
          response.on('error', reject);
          response.on('end', () =>
            resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() }),
          );
        },
      );
      outgoing.on('error', reject);
      outgoing.end(body);
    });
  }

  /** Polls until `probe` returns true. Throws after `timeoutMs` or when the signal is aborted. */
  async waitFor(description: string, probe: () => Promise<boolean>, timeoutMs = 120_000): Promise<void> {
    const startedAt = performance.now();
    const deadline = startedAt + timeoutMs;
    for (;;) {
      const polledAt = performance.now();
      if (await probe()) return;
      this.#signal?.throwIfAborted();
      const now = performance.now();
      if (now > deadline) throw new Error(`timed out after ${timeoutMs} ms waiting until ${description}`);
      const delayMs = Math.max(
        POLL_MS,
        POLL_DURATION_FACTOR * (now - polledAt),
        POLL_ELAPSED_FRACTION * (now - startedAt),
      );
      await new Promise((resolve) => setTimeout(resolve, delayMs));
    }
  }
}
