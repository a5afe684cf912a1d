import http, { type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { addAbortSignal, type Duplex } from 'node:stream';
import type { TLSSocket, TlsOptions } from 'node:tls';
import { assert, RucheError } from '../../base/index.ts';
import { AddressLimiter, ConnectionLimiter } from './connection-limiter.ts';
import { type Caller, Exchange, type Incoming, type TunnelCaller } from './exchange.ts';
import { type Pipeline, resolveRequest, runPipeline } from './pipeline.ts';
import { RequestQueue } from './request-queue.ts';
import type { ApiResponse, ResponseHeaders } from './response.ts';
import { serialize, writeResponse } from './response-writer.ts';
import { destroyAfterLinger, endWithResponse, formatHead, handleClientError } from './socket-errors.ts';

/** Maximum open connections per listener, since each uses memory and a file descriptor. */
export const MAX_CONNECTIONS = 4096;

/** The hard limit on sockets. It also counts those that are closing or still in a TLS handshake. */
const MAX_SOCKETS = 2 * MAX_CONNECTIONS;

/** The limit for one address on the HTTPS endpoint. It is generous, because many users can share a load balancer. */
const MAX_SOCKETS_PER_ADDRESS = MAX_CONNECTIONS / 2;

/** A client that opens a connection must send its headers within this time. */
const HEADERS_TIMEOUT_MS = 10_000;

/** How often connections are checked against the headers timeout. */
const HEADERS_CHECK_MS = 5_000;

/** The idle time before TCP keepalive probes start, as in Go. They end the streams of clients that have vanished. */
const KEEPALIVE_DELAY_MS = 15_000;

const MAX_HEADER_BYTES = 64 * 1024;

/** How clients connect to a listener. It determines the `Caller` of their requests. */
export type Transport =
  | { readonly kind: 'unix' | 'mounted' | 'viewer' | 'tcp' | 'node' }
  | { readonly kind: 'tls' | 'https'; readonly tls: TlsOptions };

export interface HttpOptions extends Pipeline {
  readonly transport: Transport;
  /** The headers that every response carries. */
  readonly standard: ResponseHeaders;
}

/** Creates the HTTP server of one listener. It passes every request to the pipeline and writes the response. */
export function createHttpServer(options: HttpOptions): Server {
  const { transport, router } = options;
  const settings = {
    ...RequestQueue.serverOptions,
    maxHeaderSize: MAX_HEADER_BYTES,
    headersTimeout: HEADERS_TIMEOUT_MS,
    connectionsCheckingInterval: HEADERS_CHECK_MS,
    // Each handler limits its own body. Loading an image may take an hour.
    requestTimeout: 0,
    // Never close idle connections on a timer. Go clients fail a POST if the connection closes just as they reuse it.
    keepAliveTimeout: 0,
    keepAlive: true,
    keepAliveInitialDelay: KEEPALIVE_DELAY_MS,
    shouldUpgradeCallback: (request: IncomingMessage) => resolveRequest(router, request).route.upgrade !== undefined,
  };
  const limiter = new ConnectionLimiter(MAX_CONNECTIONS);
  const activeResponses = new WeakMap<Duplex, ServerResponse>();
  const listener = (request: IncomingMessage, response: ServerResponse) => {
    const { socket } = request;
    limiter.markBusy(socket);
    activeResponses.set(socket, response);
    response.once('close', () => {
      limiter.markIdle(socket);
      // The remainder of a rejected body is read and discarded, but only for a limited time.
      if (!request.complete && !socket.destroyed) request.once('close', destroyAfterLinger(socket));
    });
    void serve(options, request, response);
  };
  // A client without input half-closes a raw stream and then reads the output. Only plain HTTP allows that by default.
  const tlsSettings = { ...settings, handshakeTimeout: HEADERS_TIMEOUT_MS, allowHalfOpen: true };
  const server =
    'tls' in transport ? https.createServer({ ...tlsSettings, ...transport.tls }) : http.createServer(settings);
  const queue = new RequestQueue(server, listener);
  server.maxConnections = MAX_SOCKETS;
  if (transport.kind === 'https') {
    const addresses = new AddressLimiter(MAX_SOCKETS_PER_ADDRESS);
    server.on('connection', (socket: Socket) => addresses.admit(socket, socket.remoteAddress ?? ''));
  }
  server.on('tls' in transport ? 'secureConnection' : 'connection', (socket: Duplex) => limiter.admit(socket));
  // During a renegotiation, a socket reports a certificate before the client has proved that it has the key.
  server.on('secureConnection', (socket: TLSSocket) => {
    socket.disableRenegotiation();
    identifyCaller(transport, socket);
  });
  server.on('clientError', (error: Error, socket: Duplex) => {
    const response = activeResponses.get(socket);
    const isResponding = response?.headersSent === true && !response.writableFinished;
    handleClientError(error, socket, { isResponding, standard: options.standard });
  });
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // A raw stream cannot start before the responses to earlier requests.
    if (queue.hasWaiting(request.socket)) return void socket.destroy();
    // If the body is still arriving, `socket` is only a wrapper of the connection.
    limiter.markBusy(request.socket);
    void serveUpgrade(options, request, socket, head);
  });
  return server;
}

/** Callers are cached per connection, because reading the peer certificate is slow. */
const callers = new WeakMap<Duplex, Caller>();

/** Serves a connection from another node. The server's transport must be `node`. */
export function serveTunnel(server: Server, connection: Duplex, caller: TunnelCaller): void {
  callers.set(connection, caller);
  server.emit('connection', connection);
}

/**
 * Identifies the caller. The kind comes from the listener, because a closed TCP socket has no remote address and must
 * not be mistaken for a Unix socket.
 */
function identifyCaller({ kind }: Transport, socket: Socket): Caller {
  if (kind === 'unix' || kind === 'mounted' || kind === 'viewer') return { kind };
  let caller = callers.get(socket);
  if (caller === undefined) {
    assert(kind !== 'node', 'a tunnel must be served with serveTunnel');
    const address = socket.remoteAddress ?? '';
    if (kind === 'https')
      caller = { kind, address: address.replace(/^::ffff:/, ''), fingerprint: peerFingerprint(socket as TLSSocket) };
    else caller = kind === 'tcp' ? { kind, address } : { kind, address, subject: peerSubject(socket as TLSSocket) };
    callers.set(socket, caller);
  }
  return caller;
}

function peerFingerprint(socket: TLSSocket): string | undefined {
  return socket.getPeerX509Certificate()?.fingerprint256.replaceAll(':', '').toLowerCase();
}

function peerSubject(socket: TLSSocket): string {
  return socket.getPeerX509Certificate()?.subject?.replaceAll('\n', ', ') ?? '';
}

function handle(options: HttpOptions, incoming: Omit<Incoming, 'caller'>): Promise<ApiResponse> {
  const { request } = incoming;
  const resolved = resolveRequest(options.router, request);
  const exchange = new Exchange({ ...incoming, caller: identifyCaller(options.transport, request.socket) }, resolved);
  return runPipeline(options, resolved.route, exchange);
}

/** Serves an ordinary request. It never rejects. */
async function serve(options: HttpOptions, request: IncomingMessage, output: ServerResponse): Promise<void> {
  try {
    const response = await handle(options, { request, output });
    // Node would keep an unread body until the client has read the response. Only a stream may still consume one.
    if (response.kind !== 'stream' || request.method === 'GET') request.resume();
    await writeResponse(output, response, options.standard);
  } catch (error) {
    if (output.destroyed) return;
    // The status may have been sent. Closing the connection keeps the client from taking a partial body as complete.
    options.log.warn({ method: request.method, url: request.url, error }, 'API response aborted');
    output.destroy();
  }
}

/**
 * Each layer of an upgraded connection waits for its end: TLS, the limiters, the middleware and the route. A WebSocket
 * has more than the ten listeners above which Node warns of a leak.
 */
const MAX_UPGRADE_LISTENERS = 24;

/** Serves an upgrade request, whose socket Node has detached from the HTTP server. It never rejects. */
async function serveUpgrade(
  options: HttpOptions,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<void> {
  // A connection reset is a normal way for a raw stream to end. The `close` event that follows aborts the exchange.
  socket.on('error', () => socket.destroy());
  socket.setMaxListeners(MAX_UPGRADE_LISTENERS);
  try {
    const response = await handle(options, { request, output: socket, isUpgrade: true });
    if (response.kind === 'upgrade') {
      if (!response.writesHead)
        socket.write(formatHead(response.status, response.statusText, { ...options.standard, ...response.headers }));
      // The HTTP server cannot close an upgraded connection, but it waits for it when it stops.
      await response.takeOver(addAbortSignal(options.stopping, socket), head);
    } else if (!socket.destroyed) {
      // Unread input is discarded, so that the server notices when the client closes the connection.
      endWithResponse(socket.resume(), serialize(response, options.standard));
    }
  } catch (error) {
    if (!(error instanceof RucheError)) options.log.error({ url: request.url, error }, 'API stream failed');
    socket.destroy();
  }
}
