import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type SecureContextOptions } from 'node:tls';
import { type Clock, messageOf } from '../../../base/index.ts';
import { rateLimitKey } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { PeerLink } from '../peers/network.ts';
import type { Peers } from '../peers/peers.ts';
import {
  ConnectionLimiter,
  type ConnectionLimits,
  HandshakeQueue,
  keyOf,
  sourceAddressOf,
} from './connection-limiter.ts';
import { type CertificateReader, remoteOf, strictTlsOptions } from './credentials.ts';
import { TlsLink } from './link.ts';

/** Further connections are closed immediately. This allows for 12,000 agents with two 30 KB connections each. */
const MAX_CONNECTIONS = 25_000;
/** The length of the kernel's accept queue. */
const BACKLOG = 4096;

interface ConnectionHandler extends Pick<Peers, 'recordRejection'> {
  /** The connection counts as unauthenticated, and times out, unless `onAuthenticated` is called. */
  handleConnection(peerLink: PeerLink, onAuthenticated: () => void): void;
}

export interface ListenOptions {
  readonly host: string;
  /** Zero selects a free port. */
  readonly port: number;
  /** Certificate, key and trusted roots. */
  readonly options: SecureContextOptions;
  readonly readCertificate: CertificateReader;
  readonly clock: Clock;
  /** Receives connections by default. */
  readonly peers: ConnectionHandler;
  /** Receives the connections that negotiate one of these ALPN protocols. */
  readonly alpnHandlers?: ReadonlyMap<string, Pick<ConnectionHandler, 'handleConnection'>>;
  readonly limits?: ConnectionLimits;
}

export interface TlsListener {
  readonly port: number;
  /** Applies a renewed certificate or new roots to future connections. */
  renew(options: SecureContextOptions): void;
  /** Stops accepting connections and closes the unauthenticated ones. `Peers` closes the rest. */
  close(): Promise<void>;
}

/** Listens for other nodes and joining hosts. Rejects with `rpc-listen-failed`. */
export async function listenTls(options: ListenOptions): Promise<TlsListener> {
  const { host, port, peers, alpnHandlers = new Map(), clock, readCertificate } = options;
  const onRejected = (address: string, problem: string, cause?: Error): void =>
    peers.recordRejection(address, rpcError('handshake-failed', { problem, ...(cause && { cause }) }));
  const limiter = new ConnectionLimiter({ clock, onRejected, ...(options.limits && { limits: options.limits }) });
  const handshakes = new HandshakeQueue();
  const tlsServer = createTlsServer({
    ...strictTlsOptions(options.options),
    ...(alpnHandlers.size > 0 && { ALPNProtocols: [...alpnHandlers.keys()] }),
  });
  const startHandshake = (socket: Socket): boolean => {
    if (socket.destroyed) return false;
    limiter.markHandshakeStarted(keyOf(socket));
    tlsServer.emit('connection', socket);
    return true;
  };
  const server = createServer((socket) => {
    limiter.add(socket);
    onFirstBytes(socket, () => {
      limiter.markWaiting(keyOf(socket));
      handshakes.enqueue(rateLimitKey(sourceAddressOf(socket)), () => startHandshake(socket));
    });
  });
  server.maxConnections = MAX_CONNECTIONS;
  tlsServer.on('secureConnection', (socket) => {
    const remote = remoteOf(socket, sourceAddressOf(socket), readCertificate);
    const key = keyOf(socket);
    limiter.markHandshakeDone(key);
    // Another thread authorizes the peer and may be busy, so protect the connection from eviction.
    if (remote.certificate?.isTrusted === true) limiter.markWaiting(key);
    const host = alpnHandlers.get(String(socket.alpnProtocol)) ?? peers;
    host.handleConnection({ link: new TlsLink(socket), remote }, () => limiter.remove(key));
  });
  tlsServer.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
    // The limiter has already reported the connections that it evicted.
    if (limiter.has(keyOf(socket))) onRejected(sourceAddressOf(socket), messageOf(error), error);
  });
  server.on('drop', (dropped) =>
    onRejected(sourceAddressOf(dropped ?? {}), `the limit of ${MAX_CONNECTIONS} connections is reached`),
  );
  await listen(server, host, port);
  const bound = server.address();
  return {
    port: typeof bound === 'object' && bound !== null ? bound.port : port,
    renew: (renewed) => tlsServer.setSecureContext(strictTlsOptions(renewed)),
    close: () => {
      limiter.close();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
}

/** Calls `callback` when the client sends data, so that silent clients never enter the handshake queue. */
function onFirstBytes(socket: Socket, callback: () => void): void {
  // The socket closes after an error, and there is no request to report.
  socket.on('error', () => undefined);
  socket.once('readable', () => {
    if (socket.readableLength > 0) callback();
    else socket.destroy();
  });
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause) =>
      reject(rpcError('rpc-listen-failed', { address: `${host}:${port}`, reason: messageOf(cause), cause })),
    );
    server.listen({ host, port, backlog: BACKLOG }, () => {
      server.removeAllListeners('error');
      resolve();
    });
  });
}
