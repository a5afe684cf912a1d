import http, { type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import https from 'node:https';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import type { EngineAddress } from './address.ts';

/** A request that upgrades its connection to a raw stream, as attach, exec start and BuildKit do. */
export interface UpgradeRequest {
  readonly method: string;
  /** Includes the version prefix and the query string. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string | string[]>>;
  readonly body: Buffer;
  /** Aborts the request. After the upgrade, the caller owns the stream. */
  readonly signal: AbortSignal;
}

/** The engine's reply: either an upgraded connection or an ordinary HTTP response. */
export type UpgradeReply =
  | {
      readonly kind: 'upgraded';
      readonly status: number;
      readonly statusText: string;
      readonly headers: IncomingHttpHeaders;
      readonly socket: Duplex;
      /** The bytes that the engine sent after the response headers. */
      readonly head: Buffer;
    }
  | { readonly kind: 'response'; readonly response: IncomingMessage };

/**
 * Sends an upgrade request on a dedicated connection. This uses Node's HTTP client, because undici cannot send a body
 * with an upgrade and also return the body of an error response.
 */
export function upgradeConnection(
  target: EngineAddress,
  request: UpgradeRequest,
  connectTimeoutMs: number,
): Promise<UpgradeReply> {
  const { method, path, headers, body, signal } = request;
  const common = { method, path, headers: { ...headers, 'content-length': String(body.length) }, signal };
  return new Promise((resolve, reject) => {
    const httpRequest = createRequest(target, common);
    httpRequest.once('error', reject);
    httpRequest.once('socket', (socket) => {
      const timer = setTimeout(() => httpRequest.destroy(timedOut()), connectTimeoutMs);
      socket.once('connect', () => clearTimeout(timer)).once('close', () => clearTimeout(timer));
    });
    httpRequest.once('upgrade', (response, socket, head) => {
      // The caller now owns the socket. This handler prevents an unhandled error before the caller adds its own.
      socket.on('error', () => socket.destroy());
      const { statusCode = 101, statusMessage: statusText = '' } = response;
      resolve({ kind: 'upgraded', status: statusCode, statusText, headers: response.headers, socket, head });
    });
    httpRequest.once('response', (response) => resolve({ kind: 'response', response }));
    httpRequest.end(body);
  });
}

function createRequest(target: EngineAddress, options: http.RequestOptions): http.ClientRequest {
  // Allow half-open connections, because the engine may still read the client's input after it has finished writing.
  if (target.kind === 'unix') {
    const createConnection = () => connect({ path: target.path, allowHalfOpen: true });
    return http.request({ ...options, createConnection });
  }
  const { host, port, tls } = target;
  if (tls !== undefined) return https.request({ ...options, host, port, ...tls, agent: false });
  return http.request({ ...options, host, port, createConnection: () => connect({ host, port, allowHalfOpen: true }) });
}

const timedOut = () => Object.assign(new Error('connection timed out'), { code: 'ETIMEDOUT' });
