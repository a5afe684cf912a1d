import { createSocket, Socket as Datagrams } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { Clock } from '../../base/index.ts';
import { errorCode, readIfExists } from '../../os/index.ts';
import type { HandoffSocket, NetdService } from '../netd/handoff.ts';
import { DNS_PORT } from '../plan/host-rules.ts';
import { isIpv4, subnetContains } from '../plan/names.ts';
import { type Backend, orderedBackends, type RelayConfig } from './backends.ts';
import { DatagramRelay, relayStream } from './relay.ts';

/** The kernel's list of SCTP endpoints. It does not exist unless the SCTP module is loaded. */
export const SCTP_ENDPOINTS_PATH = '/proc/net/sctp/eps';

/** The address at which the kernel forwards a published port to a task. */
const KERNEL_FORWARD_HOST = '127.0.0.1';
/** The limit on concurrent connections per port. Each connection uses two sockets. */
const MAX_CONNECTIONS_PER_PORT = 10_000;

/** The bind errors for a port that another process uses or that this process may not bind. */
const PORT_UNAVAILABLE_CODES: readonly unknown[] = ['EADDRINUSE', 'EACCES', 'EADDRNOTAVAIL'];
/** The bind errors on a host without IPv6. */
const NO_IPV6_CODES: readonly unknown[] = ['EAFNOSUPPORT', 'EADDRNOTAVAIL'];

interface Binding {
  readonly socket: HandoffSocket;
  /** Drops the UDP sessions whose backend is not in this list. */
  retainBackends?(backends: readonly Backend[]): void;
  close(): void;
}

/**
 * Reserves host ports by binding a socket to each one on all addresses. No other process can then take a published
 * port, and a port that another process uses is not published.
 *
 * The sockets also serve the clients that the kernel cannot forward to a task. IPv6 clients are relayed to the same
 * port on 127.0.0.1. If a `RelayConfig` is set, all clients are relayed to its backends.
 */
export class PortBinder implements NetdService {
  readonly #clock: Clock;
  readonly #sctpEndpointsPath: string;
  /** Keyed by port name, such as `tcp/8080`. netd hands off sockets by name, so the names must never change. */
  readonly #bindings = new Map<string, Binding>();
  #addresses: readonly string[] = [];
  #relay: RelayConfig | undefined;
  #nodes: ReadonlySet<string> = new Set();
  #rotation = 0;

  constructor(clock: Clock, sctpEndpointsPath = SCTP_ENDPOINTS_PATH) {
    this.#sctpEndpointsPath = sctpEndpointsPath;
    this.#clock = clock;
  }

  /** Sets the backends for the connections that the kernel does not forward. */
  setRelayConfig(relay: RelayConfig | undefined): void {
    this.#relay = relay;
    this.#nodes = new Set(relay?.nodes);
    for (const [name, binding] of this.#bindings) {
      const { local = [], remote = [] } = relay?.ports[name] ?? {};
      if (relay !== undefined) binding.retainBackends?.([...local, ...remote]);
    }
  }

  /**
   * Binds these ports and releases all others. A name such as `tcp/8080@127.0.0.1` binds only that IPv4 address.
   *
   * @param addresses The local addresses at which clients are served. An empty list means all addresses.
   * @returns The ports that other processes are using.
   */
  async bindPorts(ports: readonly string[], addresses: readonly string[] = []): Promise<readonly string[]> {
    this.#addresses = addresses;
    const desired = new Set(ports.filter((name) => !isSctp(name) && !this.#isDnsPort(name)));
    for (const [name, binding] of this.#bindings)
      if (!desired.has(name)) {
        binding.close();
        this.#bindings.delete(name);
      }
    const conflicts: string[] = [];
    for (const name of desired) if (!this.#bindings.has(name) && !(await this.#open(name))) conflicts.push(name);
    // Node.js has no SCTP sockets, so SCTP ports cannot be reserved. A process that already listens on one still keeps it.
    const sctp = ports.filter(isSctp);
    const inUse = sctp.length === 0 ? [] : await sctpPortsInUse(this.#sctpEndpointsPath);
    return [...conflicts, ...sctp.filter((name) => inUse.includes(portOf(name)))];
  }

  /** Does nothing, because `bindPorts` determines which ports are bound. */
  listen(): Promise<void> {
    return Promise.resolve();
  }

  *sockets(): Iterable<readonly [string, HandoffSocket]> {
    for (const [name, { socket }] of this.#bindings) yield [name, socket];
  }

  adopt(name: string, socket: HandoffSocket): void {
    // A socket error affects only one client and must not crash the process.
    socket.on('error', () => undefined);
    if (socket instanceof Datagrams) {
      // Node.js does not report a datagram's destination address, so only loopback clients are served if the addresses
      // are restricted.
      const isServed = (client: string) => this.#addresses.length === 0 || isLoopback(unmapIpv4(client));
      const relay = new DatagramRelay(socket, this.#clock, (client) =>
        isServed(client) ? this.#backendsFor(name, client)[0] : undefined,
      );
      this.#bindings.set(name, {
        socket,
        retainBackends: (backends) => relay.retainBackends(backends),
        close: () => relay.close(),
      });
    } else {
      socket.maxConnections = MAX_CONNECTIONS_PER_PORT;
      socket.on('connection', (stream) => {
        const isServed = this.#isServed(unmapIpv4(stream.localAddress ?? ''));
        void relayStream(stream, isServed ? this.#backendsFor(name, stream.remoteAddress ?? '') : []);
      });
      this.#bindings.set(name, { socket, close: () => socket.close() });
    }
  }

  /** Stops listening. Established TCP connections stay open until they finish. */
  close(): void {
    for (const binding of this.#bindings.values()) binding.close();
    this.#bindings.clear();
  }

  resume(): void {
    // The sockets are the only state to hand off.
  }

  /**
   * A socket on all addresses would compete with the DNS server for its port, which common ranges include. The kernel
   * forwards IPv4 clients without a socket, and it never translates DNS queries. A node that relays has no DNS server.
   */
  #isDnsPort(name: string): boolean {
    return this.#relay === undefined && portOf(name) === DNS_PORT && !name.includes('@');
  }

  #isServed(address: string): boolean {
    if (this.#addresses.length === 0 || isLoopback(address)) return true;
    return this.#addresses.some((allowed) =>
      subnetContains(allowed.includes('/') ? allowed : `${allowed}/${isIpv4(allowed) ? 32 : 128}`, address),
    );
  }

  /**
   * Without a relay configuration, IPv4 clients get no backend. The kernel should have forwarded them, and relaying
   * them to 127.0.0.1 would loop back to this socket.
   */
  #backendsFor(name: string, client: string): readonly Backend[] {
    const address = unmapIpv4(client);
    if (this.#relay === undefined) return isIpv4(address) ? [] : [{ host: KERNEL_FORWARD_HOST, port: portOf(name) }];
    const backends = this.#relay.ports[name];
    return backends === undefined ? [] : orderedBackends(backends, this.#nodes.has(address), this.#rotation++);
  }

  /** Returns false if the port is unavailable. */
  async #open(name: string): Promise<boolean> {
    const [port, address] = [portOf(name), name.split('@')[1]];
    try {
      this.adopt(name, await (name.startsWith('udp/') ? bindUdp(port, address) : listenTcp(port, address)));
      return true;
    } catch (cause) {
      if (PORT_UNAVAILABLE_CODES.includes(errorCode(cause))) return false;
      throw cause;
    }
  }
}

/** Returns a currently free port, chosen by the kernel. */
export async function freePort(protocol: string): Promise<number> {
  const socket = await (protocol === 'udp' ? bindUdp(0) : listenTcp(0));
  const address = socket.address();
  socket.close();
  return typeof address === 'object' && address !== null ? address.port : 0;
}

async function listenTcp(port: number, address?: string): Promise<HandoffSocket> {
  const server = createServer({ allowHalfOpen: true });
  await once(server.listen(port, address), 'listening');
  return server;
}

async function bindUdp(port: number, address?: string): Promise<HandoffSocket> {
  const type = address === undefined ? 'udp6' : 'udp4';
  const socket = createSocket(type);
  try {
    await once(socket.bind({ port, address, exclusive: true }), 'listening');
    return socket;
  } catch (cause) {
    // Node.js does not close the socket after a failed bind.
    socket.close();
    if (type === 'udp4' || !NO_IPV6_CODES.includes(errorCode(cause))) throw cause;
    return bindUdp(port, '0.0.0.0');
  }
}

/** Converts an IPv4-mapped IPv6 address, as a dual-stack socket reports it, to plain IPv4. */
function unmapIpv4(address: string): string {
  return address.replace(/^::ffff:/, '');
}

function isLoopback(address: string): boolean {
  return address === '::1' || address.startsWith('127.');
}

export async function sctpPortsInUse(endpointsPath: string): Promise<readonly number[]> {
  const lines = ((await readIfExists(endpointsPath)) ?? '').trim().split('\n');
  const [header = [], ...rows] = lines.map((line) => line.trim().split(/\s+/));
  return rows.map((row) => Number(row[header.indexOf('LPORT')]));
}

function isSctp(name: string): boolean {
  return name.startsWith('sctp/');
}

function portOf(name: string): number {
  return Number(name.split(/[/@]/)[1]);
}
