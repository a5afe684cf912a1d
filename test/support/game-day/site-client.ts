import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { buffer } from 'node:stream/consumers';
import { messageOf } from '../../../src/base/index.ts';
import { errorCode } from '../../../src/os/index.ts';
import type { FailedRequest } from './verdicts.ts';

/** It is longer than the shop's own timeout for queries, so that a slow database is reported as such. */
const REQUEST_TIMEOUT_MS = 10_000;

interface Content {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
}

/** Sends HTTPS requests to a site on connections that it keeps open. It repeats no request. */
export class SiteClient {
  readonly failures: FailedRequest[] = [];
  readonly #domain: string;
  readonly #agent: Agent;
  readonly #timeoutMs: number;

  constructor(domain: string, ca: string, timeoutMs = REQUEST_TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.#domain = domain;
    this.#agent = new Agent({ ca, keepAlive: true });
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Returns the result of a request. If it fails, it is added to `failures`, and the result is `undefined`. */
  protected async attempt<T>(send: () => Promise<T>): Promise<T | undefined> {
    const startedAt = Date.now();
    try {
      return await send();
    } catch (error) {
      const code = String(errorCode(error) ?? messageOf(error));
      this.failures.push({ cause: code === 'ABORT_ERR' ? 'timeout' : code, startedAt, endedAt: Date.now() });
      return undefined;
    }
  }

  /** Returns the body of the response. Rejects unless the status is 201 for a POST, or 200 for a GET. */
  protected async request(
    address: string,
    method: 'GET' | 'POST',
    path: string,
    content: Content = {},
  ): Promise<Buffer> {
    const signal = AbortSignal.timeout(this.#timeoutMs);
    const headers = { ...content.headers, host: this.#domain };
    const call = request({ host: address, method, path, signal, agent: this.#agent, headers }).end(content.body);
    const [response] = (await once(call, 'response')) as [IncomingMessage];
    // A connection can still fail after the response has started, such as in an upload that the proxy has refused.
    call.on('error', (error) => response.destroy(error));
    const body = await buffer(response);
    if (response.statusCode === (method === 'POST' ? 201 : 200)) return body;
    const isJson = response.headers['content-type']?.startsWith('application/json');
    throw new Error(`${response.statusCode} from ${isJson ? 'the application' : 'the proxy'}`);
  }

  protected async requestJson<T>(address: string, method: 'GET' | 'POST', path: string, content?: Content): Promise<T> {
    const body = await this.request(address, method, path, content);
    return JSON.parse(body.toString()) as T;
  }
}
