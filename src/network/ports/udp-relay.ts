import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import type { Cancel, Clock } from '../../base/index.ts';
import type { Place } from './backends.ts';

/** Clients at a time; what others send is dropped, as a full queue does. */
const MOST_CLIENTS = 1_000;
/** A client that nothing is said to or by is forgotten, ms. */
const IDLE_MS = 30_000;

interface Client {
  readonly onward: Socket;
  readonly place: Place;
  cancelEnd: Cancel;
}

/** Passes datagrams on, those of one client to one place, and the answers back. */
export class DatagramRelay {
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #clients = new Map<string, Client>();
  readonly #placeFor: (address: string) => Place | undefined;

  /** `placeFor`: where what a client sends from its address goes; nothing where it is dropped. */
  constructor(socket: Socket, clock: Clock, placeFor: (address: string) => Place | undefined) {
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
