import { createSocket, type RemoteInfo, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Cancel, Clock } from '../../base/index.ts';
import type { Backend } from './backends.ts';

/** How long to wait for a backend to accept a connection before trying the next one. */
const CONNECT_TIMEOUT_MS = 3_000;
/** The idle time after which TCP keepalive probes start. */
const KEEP_ALIVE_MS = 30_000;

/**
 * Relays a TCP connection to the first backend that accepts it, with backpressure, until both directions have ended.
 * The connection is destroyed if no backend accepts it or if either side fails.
 */
export async function relayStream(stream: Socket, backends: readonly Backend[]): Promise<void> {
  stream.on('error', () => stream.destroy());
  const upstream = await connectToFirst(backends, stream);
  if (upstream === undefined || stream.destroyed) {
    stream.destroy();
    upstream?.destroy();
    return;
  }
  upstream.on('error', () => stream.destroy());
  stream.on('close', () => upstream.destroy());
  stream.pipe(upstream).pipe(stream);
}

async function connectToFirst(backends: readonly Backend[], stream: Socket): Promise<Socket | undefined> {
  for (const backend of backends) {
    if (stream.destroyed) return undefined;
    const upstream = connect({
      ...backend,
      allowHalfOpen: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_MS,
    });
    try {
      await once(upstream, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
      return upstream;
    } catch {
      // The task has probably exited, and an endpoint update will remove it. Try the next backend.
      upstream.on('error', () => undefined).destroy();
    }
  }
  return undefined;
}

/** The limit on concurrent UDP clients. Datagrams from further clients are dropped. */
const MAX_UDP_CLIENTS = 1_000;
/** A UDP session expires after this long without traffic in either direction. */
const UDP_IDLE_TIMEOUT_MS = 30_000;

interface Client {
  readonly upstream: UdpSocket;
  readonly backend: Backend;
  cancelIdleTimer: Cancel;
}

/** Relays UDP datagrams and their replies. All datagrams from one client go to the same backend. */
export class DatagramRelay {
  readonly #socket: UdpSocket;
  readonly #clock: Clock;
  readonly #clients = new Map<string, Client>();
  readonly #backendFor: (address: string) => Backend | undefined;

  /** @param backendFor Chooses the backend for a client address. If it returns `undefined`, the datagram is dropped. */
  constructor(socket: UdpSocket, clock: Clock, backendFor: (address: string) => Backend | undefined) {
    this.#backendFor = backendFor;
    this.#socket = socket.on('message', (message, from) => this.#forward(message, from));
    this.#clock = clock;
  }

  /** Closes the sessions whose backend is not in this list. The client's next datagram opens a new session. */
  retainBackends(backends: readonly Backend[]): void {
    const isListed = ({ host, port }: Backend) =>
      backends.some((listed) => listed.host === host && listed.port === port);
    for (const [name, client] of this.#clients) if (!isListed(client.backend)) this.#closeSession(name, client);
  }

  close(): void {
    this.#socket.close();
    for (const [name, client] of this.#clients) this.#closeSession(name, client);
  }

  #closeSession(name: string, { upstream, cancelIdleTimer }: Client): void {
    cancelIdleTimer();
    upstream.close();
    this.#clients.delete(name);
  }

  #forward(message: Buffer, from: RemoteInfo): void {
    const name = `${from.address} ${from.port}`;
    const client = this.#clients.get(name) ?? this.#openSession(name, from);
    if (client === undefined) return;
    this.#touch(name, client);
    client.upstream.send(message, client.backend.port, client.backend.host);
  }

  #openSession(name: string, { address, port }: RemoteInfo): Client | undefined {
    const backend = this.#clients.size >= MAX_UDP_CLIENTS ? undefined : this.#backendFor(address);
    if (backend === undefined) return undefined;
    const upstream = createSocket(backend.host.includes(':') ? 'udp6' : 'udp4');
    const client: Client = { upstream, backend, cancelIdleTimer: () => undefined };
    upstream.on('error', () => undefined);
    upstream.on('message', (reply) => {
      this.#touch(name, client);
      this.#socket.send(reply, port, address);
    });
    this.#clients.set(name, client);
    return client;
  }

  #touch(name: string, client: Client): void {
    client.cancelIdleTimer();
    client.cancelIdleTimer = this.#clock.after(UDP_IDLE_TIMEOUT_MS, () => this.#closeSession(name, client));
  }
}
