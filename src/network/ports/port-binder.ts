import { createSocket, Socket as Datagrams } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { Clock } from '../../base/index.ts';
import { readIfThere } from '../../os/index.ts';
import type { Duty, Held } from '../netd/handoff.ts';
import { isIn, isIpv4 } from '../plan/names.ts';
import { type Place, placesFor, type Relay } from './backends.ts';
import { DatagramRelay, relayStream } from './relay.ts';

/** Where the kernel leads a published port to a task. */
const LED = '127.0.0.1';
/** Of one port at a time; each takes two sockets. */
const MOST_STREAMS = 10_000;

/** What the kernel says of a port that a program has, or that it gives to nobody. */
const TAKEN: readonly unknown[] = ['EADDRINUSE', 'EACCES'];
/** And where it has no IPv6. */
const NO_IPV6: readonly unknown[] = ['EAFNOSUPPORT', 'EADDRNOTAVAIL'];

interface Holder {
  readonly socket: Held;
  /** What it passes on goes to none but these any more. */
  keepTo?(places: readonly Place[]): void;
  close(): void;
}

/**
 * Holds ports of the machine, each by a socket on all its addresses: no program gets one that is published, and none is published that a program
 * has. Whom the kernel can't lead to a task is served here: clients over IPv6, which reach the port as one of 127.0.0.1 does, and all clients where
 * it was told of a `Relay`.
 */
export class PortHolder implements Duty {
  readonly #clock: Clock;
  readonly #sctpEndpointsPath: string;
  /** By names such as `tcp/8080`, which are the same in every version. */
  readonly #held = new Map<string, Holder>();
  #addresses: readonly string[] = [];
  #relay: Relay | undefined;
  #nodes: ReadonlySet<string> = new Set();
  #turn = 0;

  /** @param sctpEndpointsPath The kernel's list of SCTP endpoints. It does not exist unless the SCTP module is loaded. */
  constructor(clock: Clock, sctpEndpointsPath = '/proc/net/sctp/eps') {
    this.#sctpEndpointsPath = sctpEndpointsPath;
    this.#clock = clock;
  }

  /** How connections are passed on from now on, where the kernel does not lead them. */
  lead(relay: Relay | undefined): void {
    this.#relay = relay;
    this.#nodes = new Set(relay?.nodes);
    for (const [name, holder] of this.#held) {
      const { own = [], others = [] } = relay?.ports[name] ?? {};
      if (relay !== undefined) holder.keepTo?.([...own, ...others]);
    }
  }

  /** Holds these ports from now on, and no others, and serves them at these addresses, or at all. Gives those that programs have. */
  async keep(ports: readonly string[], addresses: readonly string[] = []): Promise<readonly string[]> {
    this.#addresses = addresses;
    const wanted = new Set(ports.filter((name) => !isSctp(name)));
    for (const [name, holder] of this.#held)
      if (!wanted.has(name)) {
        holder.close();
        this.#held.delete(name);
      }
    const taken: string[] = [];
    for (const name of wanted) if (!this.#held.has(name) && !(await this.#open(name))) taken.push(name);
    // Node.js has no SCTP sockets, so SCTP ports cannot be reserved. A process that already listens on one still keeps it.
    const sctp = ports.filter(isSctp);
    const inUse = sctp.length === 0 ? [] : await sctpPortsInUse(this.#sctpEndpointsPath);
    return [...taken, ...sctp.filter((name) => inUse.includes(portOf(name)))];
  }

  /** Nothing: which ports it holds it is told by `keep`. */
  hold(): Promise<void> {
    return Promise.resolve();
  }

  *held(): Iterable<readonly [string, Held]> {
    for (const [name, { socket }] of this.#held) yield [name, socket];
  }

  adopt(name: string, socket: Held): void {
    // A client that breaks off is nobody's trouble but its own.
    socket.on('error', () => undefined);
    if (socket instanceof Datagrams) {
      // At which address a datagram came nobody says.
      const isServed = (client: string) => this.#addresses.length === 0 || isLoopback(plain(client));
      const relay = new DatagramRelay(socket, this.#clock, (client) =>
        isServed(client) ? this.#placesFor(name, client)[0] : undefined,
      );
      this.#held.set(name, { socket, keepTo: (places) => relay.keepTo(places), close: () => relay.close() });
    } else {
      socket.maxConnections = MOST_STREAMS;
      socket.on('connection', (stream) => {
        const isServed = this.#isServed(plain(stream.localAddress ?? ''));
        void relayStream(stream, isServed ? this.#placesFor(name, stream.remoteAddress ?? '') : []);
      });
      this.#held.set(name, { socket, close: () => socket.close() });
    }
  }

  /** Connections go on until their clients have what they asked for. */
  close(): void {
    for (const holder of this.#held.values()) holder.close();
    this.#held.clear();
  }

  finish(): void {
    // Nothing is handed over but sockets.
  }

  #isServed(address: string): boolean {
    if (this.#addresses.length === 0 || isLoopback(address)) return true;
    return this.#addresses.some((one) => isIn(one.includes('/') ? one : `${one}/${isIpv4(one) ? 32 : 128}`, address));
  }

  /** A client over IPv4 should have been led by the kernel, unless this is told how: it would come here for ever. */
  #placesFor(name: string, client: string): readonly Place[] {
    const address = plain(client);
    if (this.#relay === undefined) return isIpv4(address) ? [] : [{ host: LED, port: portOf(name) }];
    const ways = this.#relay.ports[name];
    return ways === undefined ? [] : placesFor(ways, this.#nodes.has(address), this.#turn++);
  }

  /** False where a program has the port. */
  async #open(name: string): Promise<boolean> {
    try {
      this.adopt(name, await (name.startsWith('udp/') ? openDatagrams(portOf(name)) : openStreams(portOf(name))));
      return true;
    } catch (cause) {
      if (TAKEN.includes(codeOf(cause))) return false;
      throw cause;
    }
  }
}

/** A port that is free now, as the machine chooses it. */
export async function freePort(protocol: string): Promise<number> {
  const socket = await (protocol === 'udp' ? openDatagrams(0) : openStreams(0));
  const address = socket.address();
  socket.close();
  return typeof address === 'object' && address !== null ? address.port : 0;
}

async function openStreams(port: number): Promise<Held> {
  const server = createServer({ allowHalfOpen: true });
  await once(server.listen(port), 'listening');
  return server;
}

async function openDatagrams(port: number, type: 'udp6' | 'udp4' = 'udp6'): Promise<Held> {
  const socket = createSocket(type);
  try {
    await once(socket.bind({ port, exclusive: true }), 'listening');
    return socket;
  } catch (cause) {
    // Node.js leaves it open.
    socket.close();
    if (type === 'udp4' || !NO_IPV6.includes(codeOf(cause))) throw cause;
    return openDatagrams(port, 'udp4');
  }
}

/** As one of its own family: a socket for both shows IPv4 within IPv6. */
function plain(address: string): string {
  return address.replace(/^::ffff:/, '');
}

function isLoopback(address: string): boolean {
  return address === '::1' || address.startsWith('127.');
}

async function sctpPortsInUse(endpointsPath: string): Promise<readonly number[]> {
  const lines = ((await readIfThere(endpointsPath)) ?? '').trim().split('\n');
  const [header = [], ...rows] = lines.map((line) => line.trim().split(/\s+/));
  return rows.map((row) => Number(row[header.indexOf('LPORT')]));
}

function isSctp(name: string): boolean {
  return name.startsWith('sctp/');
}

function portOf(name: string): number {
  return Number(name.slice(name.indexOf('/') + 1));
}

function codeOf(cause: unknown): unknown {
  return cause instanceof Error && 'code' in cause ? cause.code : undefined;
}
