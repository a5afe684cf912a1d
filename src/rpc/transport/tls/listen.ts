import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type SecureContextOptions } from 'node:tls';
import { type Clock, messageOf } from '../../../base/index.ts';
import { peerOf } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { Arrival } from '../peers/network.ts';
import type { Peers } from '../peers/peers.ts';
import { Gate, type GateLimits, HandshakeTurns, keyOf, placeNameOf } from './connection-limiter.ts';
import { type ReadShown, remoteOf, strict } from './credentials.ts';
import { TlsLink } from './link.ts';

/** Connections in all; beyond that the kernel's are closed at once. 12,000 agents with two each, 30 KB apiece. */
const MAX_CONNECTIONS = 25_000;
/** Connections that may wait to be accepted. */
const BACKLOG = 4096;

interface Host extends Pick<Peers, 'noteRefused'> {
  /** Until `known` is called it is a stranger's, and has to go in time. */
  take(arrival: Arrival, known: () => void): void;
}

export interface ListenOptions {
  readonly host: string;
  /** 0: any that is free. */
  readonly port: number;
  /** Certificate, key and trusted roots. */
  readonly options: SecureContextOptions;
  readonly shown: ReadShown;
  readonly clock: Clock;
  /** Whom it brings connections. */
  readonly peers: Host;
  /** Whom it brings those that ask for another protocol than the rest: by its name in the handshake (ALPN). */
  readonly others?: ReadonlyMap<string, Pick<Host, 'take'>>;
  readonly limits?: GateLimits;
}

export interface TlsListener {
  readonly port: number;
  /** For connections from now on: after a renewal, and when the cluster changes its root. */
  renew(options: SecureContextOptions): void;
  /** Accepts no more, and ends those that nobody knows. The others `Peers` closes. */
  close(): Promise<void>;
}

/** Serves other nodes, and machines that want to join. Rejects with `rpc-listen-failed`. */
export async function listenTls(options: ListenOptions): Promise<TlsListener> {
  const { host, port, peers, others = new Map(), clock, shown } = options;
  const refuse = (address: string, problem: string, cause?: Error): void =>
    peers.noteRefused(address, rpcError('handshake-failed', { problem, ...(cause && { cause }) }));
  const gate = new Gate({ clock, refuse, ...(options.limits && { limits: options.limits }) });
  const turns = new HandshakeTurns();
  const secured = createTlsServer({
    ...strict(options.options),
    ...(others.size > 0 && { ALPNProtocols: [...others.keys()] }),
  });
  const begin = (socket: Socket): boolean => {
    if (socket.destroyed) return false;
    gate.noteBegun(keyOf(socket));
    secured.emit('connection', socket);
    return true;
  };
  const server = createServer((socket) => {
    gate.enter(socket);
    onFirstBytes(socket, () => {
      gate.noteWaits(keyOf(socket));
      turns.wait(peerOf(placeNameOf(socket)), () => begin(socket));
    });
  });
  server.maxConnections = MAX_CONNECTIONS;
  secured.on('secureConnection', (socket) => {
    const remote = remoteOf(socket, placeNameOf(socket), shown);
    const key = keyOf(socket);
    gate.keepStranger(key);
    // Whether it is a node's is for another thread to say, which may be busy.
    if (remote.certificate?.isTrusted === true) gate.noteWaits(key);
    const host = others.get(String(socket.alpnProtocol)) ?? peers;
    host.take({ link: new TlsLink(socket), remote }, () => gate.leave(key));
  });
  secured.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
    // Who was shown out at the gate was told of there.
    if (gate.has(keyOf(socket))) refuse(placeNameOf(socket), messageOf(error), error);
  });
  server.on('drop', (dropped) =>
    refuse(placeNameOf(dropped ?? {}), `there are ${MAX_CONNECTIONS} connections already`),
  );
  await listen(server, host, port);
  const bound = server.address();
  return {
    port: typeof bound === 'object' && bound !== null ? bound.port : port,
    renew: (renewed) => secured.setSecureContext(strict(renewed)),
    close: () => {
      gate.close();
      return new Promise((resolve) => server.close(() => resolve()));
    },
  };
}

/** A handshake begins with the client: one that says nothing takes no turn. */
function onFirstBytes(socket: Socket, then: () => void): void {
  // It is closed then, and nothing was asked.
  socket.on('error', () => undefined);
  socket.once('readable', () => {
    if (socket.readableLength > 0) then();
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
