import { createSocket, type RemoteInfo, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Cancel, Clock } from '../../base/index.ts';
import type { Place } from './backends.ts';

/** One that does not answer for so long is passed over, ms. */
const CONNECT_TIMEOUT_MS = 3_000;
/** Where nothing is said for so long it is asked whether the other side is still there, ms. */
const KEEP_ALIVE_MS = 30_000;

/**
 * Passes a connection on to the first of these places that takes it, both ways until both have ended; each side waits for the other where that
 * reads slowly. It ends when there is none, and when either side breaks off.
 */
export async function relayStream(stream: Socket, places: readonly Place[]): Promise<void> {
  stream.on('error', () => stream.destroy());
  const onward = await firstOf(places, stream);
  if (onward === undefined || stream.destroyed) {
    stream.destroy();
    onward?.destroy();
    return;
  }
  onward.on('error', () => stream.destroy());
  stream.on('close', () => onward.destroy());
  stream.pipe(onward).pipe(stream);
}

async function firstOf(places: readonly Place[], stream: Socket): Promise<Socket | undefined> {
  for (const place of places) {
    if (stream.destroyed) return undefined;
    const onward = connect({ ...place, allowHalfOpen: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
    try {
      await once(onward, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
      return onward;
    } catch {
      // Its task has ended, and this node will hear of it.
      onward.on('error', () => undefined).destroy();
    }
  }
  return undefined;
}

/** Clients at a time; what others send is dropped, as a full queue does. */
const MOST_CLIENTS = 1_000;
/** A client that nothing is said to or by is forgotten, ms. */
const IDLE_MS = 30_000;

interface Client {
  readonly onward: UdpSocket;
  readonly place: Place;
  cancelEnd: Cancel;
}

/** Passes datagrams on, those of one client to one place, and the answers back. */
export class DatagramRelay {
  readonly #socket: UdpSocket;
  readonly #clock: Clock;
  readonly #clients = new Map<string, Client>();
  readonly #placeFor: (address: string) => Place | undefined;

  /** `placeFor`: where what a client sends from its address goes; nothing where it is dropped. */
  constructor(socket: UdpSocket, clock: Clock, placeFor: (address: string) => Place | undefined) {
    this.#placeFor = placeFor;
    this.#socket = socket.on('message', (message, from) => this.#pass(message, from));
    this.#clock = clock;
  }

  /** Clients of other places begin anew with what they send next. */
  keepTo(places: readonly Place[]): void {
    const isThere = ({ host, port }: Place) => places.some((one) => one.host === host && one.port === port);
    for (const [name, client] of this.#clients) if (!isThere(client.place)) this.#forget(name, client);
  }

  close(): void {
    this.#socket.close();
    for (const [name, client] of this.#clients) this.#forget(name, client);
  }

  #forget(name: string, { onward, cancelEnd }: Client): void {
    cancelEnd();
    onward.close();
    this.#clients.delete(name);
  }

  #pass(message: Buffer, from: RemoteInfo): void {
    const name = `${from.address} ${from.port}`;
    const client = this.#clients.get(name) ?? this.#meet(name, from);
    if (client === undefined) return;
    this.#touch(name, client);
    client.onward.send(message, client.place.port, client.place.host);
  }

  #meet(name: string, { address, port }: RemoteInfo): Client | undefined {
    const place = this.#clients.size >= MOST_CLIENTS ? undefined : this.#placeFor(address);
    if (place === undefined) return undefined;
    const onward = createSocket(place.host.includes(':') ? 'udp6' : 'udp4');
    const client: Client = { onward, place, cancelEnd: () => undefined };
    onward.on('error', () => undefined);
    onward.on('message', (answer) => {
      this.#touch(name, client);
      this.#socket.send(answer, port, address);
    });
    this.#clients.set(name, client);
    return client;
  }

  #touch(name: string, client: Client): void {
    client.cancelEnd();
    client.cancelEnd = this.#clock.after(IDLE_MS, () => this.#forget(name, client));
  }
}
