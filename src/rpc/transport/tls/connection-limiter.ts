import type { Socket } from 'node:net';
import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import { formatMs } from '../../../base/index.ts';
import { rateLimitKey } from '../../../model/index.ts';

/** The timeout for completing the TLS handshake, in milliseconds. */
export const HANDSHAKE_TIMEOUT_MS = 10_000;
/** How long an unauthenticated connection may stay open. It only needs time to join or to renew its certificate. */
export const UNAUTHENTICATED_TIMEOUT_MS = 60_000;
/**
 * How long a connection is protected from eviction after its handshake starts, in milliseconds. A node needs only a few
 * milliseconds, and evicting it would waste the work.
 */
const HANDSHAKE_PROTECTION_MS = 1_000;

export interface ConnectionLimits {
  /** Each unauthenticated connection uses 40 KB during its handshake, and thousands of nodes may reconnect together. */
  readonly maxUnauthenticated: number;
  /** The limit for one source address. It is high because many nodes may be behind one NAT. */
  readonly maxPerSource: number;
}

const defaultLimits: ConnectionLimits = { maxUnauthenticated: 4096, maxPerSource: 1024 };

export interface ConnectionLimiterOptions {
  readonly clock: Clock;
  readonly onRejected: (address: string, problem: string) => void;
  readonly limits?: ConnectionLimits;
}

interface TrackedConnection {
  readonly key: string;
  readonly socket: Socket;
  readonly address: string;
  /** The source address, or the prefix that counts as one address for the limit. */
  readonly peer: string;
  /** The connection is not evicted in favor of others before this time. */
  protectedUntil: Instant;
  cancel: Cancel;
}

/**
 * Limits the number and lifetime of unauthenticated connections.
 *
 * Above the limit, it evicts the oldest unprotected connection of the address that has the most. A real node
 * authenticates within milliseconds, so an attacker that floods the port loses its own connections first. Connections
 * that are waiting for this node are protected. Otherwise, during a mass reconnect, those at the front of the queue
 * would be evicted just before their handshake.
 */
export class ConnectionLimiter {
  readonly #clock: Clock;
  readonly #limits: ConnectionLimits;
  readonly #onRejected: ConnectionLimiterOptions['onRejected'];
  readonly #connections = new Map<string, TrackedConnection>();
  /** The same connections, grouped by source in order of arrival. */
  readonly #bySource = new Map<string, Set<TrackedConnection>>();

  constructor({ clock, onRejected, limits = defaultLimits }: ConnectionLimiterOptions) {
    this.#clock = clock;
    this.#onRejected = onRejected;
    this.#limits = limits;
  }

  has(key: string): boolean {
    return this.#connections.has(key);
  }

  add(socket: Socket): void {
    if (socket.remoteAddress === undefined) {
      // The socket closed before it was accepted.
      socket.destroy();
      return;
    }
    const address = sourceAddressOf(socket);
    const key = keyOf(socket);
    // A client can reset a connection and reuse its port before the old socket here has emitted `close`.
    this.#connections.get(key)?.socket.destroy();
    this.remove(key);
    const reason = `the peer did not complete the TLS handshake within ${formatMs(HANDSHAKE_TIMEOUT_MS)}`;
    const cancel = this.#clock.after(HANDSHAKE_TIMEOUT_MS, () => this.#evict(key, reason));
    const peer = rateLimitKey(address);
    const connection: TrackedConnection = { key, socket, address, peer, protectedUntil: 0, cancel };
    const group = this.#bySource.get(peer) ?? new Set();
    this.#connections.set(key, connection);
    this.#bySource.set(peer, group.add(connection));
    socket.once('close', () => {
      if (this.#connections.get(key) === connection) this.remove(key);
    });
    if (group.size > this.#limits.maxPerSource) this.#evictOne(group);
    else if (this.#connections.size > this.#limits.maxUnauthenticated) this.#evictOne(this.#largestGroup());
  }

  /** Protects a connection from eviction while it waits for this node. */
  markWaiting(key: string): void {
    const connection = this.#connections.get(key);
    if (connection !== undefined) connection.protectedUntil = Number.POSITIVE_INFINITY;
  }

  /** Protects a connection for a short time after its handshake starts. */
  markHandshakeStarted(key: string): void {
    const connection = this.#connections.get(key);
    if (connection !== undefined) connection.protectedUntil = this.#clock.now() + HANDSHAKE_PROTECTION_MS;
  }

  /** Replaces the handshake timeout with the longer timeout for unauthenticated peers. */
  markHandshakeDone(key: string): void {
    const connection = this.#connections.get(key);
    if (connection === undefined) return;
    connection.cancel();
    const reason = `the peer was still unauthenticated after ${formatMs(UNAUTHENTICATED_TIMEOUT_MS)}`;
    connection.cancel = this.#clock.after(UNAUTHENTICATED_TIMEOUT_MS, () => this.#evict(key, reason));
  }

  /** Stops tracking a connection that has authenticated or closed. */
  remove(key: string): void {
    const connection = this.#connections.get(key);
    if (connection === undefined) return;
    connection.cancel();
    this.#connections.delete(key);
    const group = this.#bySource.get(connection.peer);
    group?.delete(connection);
    if (group?.size === 0) this.#bySource.delete(connection.peer);
  }

  close(): void {
    for (const [key, { socket }] of [...this.#connections]) {
      this.remove(key);
      socket.destroy();
    }
  }

  /** Scans all sources and returns the connections of the one that has the most. The newest source wins a tie. */
  #largestGroup(): ReadonlySet<TrackedConnection> {
    let largestGroup: ReadonlySet<TrackedConnection> = new Set();
    for (const group of this.#bySource.values()) if (group.size >= largestGroup.size) largestGroup = group;
    return largestGroup;
  }

  /** Evicts the oldest unprotected connection, or the newest connection if all are protected. */
  #evictOne(group: ReadonlySet<TrackedConnection>): void {
    const now = this.#clock.now();
    let victim: TrackedConnection | undefined;
    for (const connection of group) {
      victim = connection;
      if (connection.protectedUntil <= now) break;
    }
    if (victim !== undefined) this.#evict(victim.key, 'too many unauthenticated connections');
  }

  #evict(key: string, problem: string): void {
    const connection = this.#connections.get(key);
    if (connection === undefined) return;
    this.remove(key);
    connection.socket.destroy();
    this.#onRejected(connection.address, problem);
  }
}

type SocketAddresses = Partial<Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress'>>;

/**
 * Returns a key that is the same for a TCP socket and the TLS socket on top of it. It includes the local address,
 * because one source port can connect to several addresses of this host.
 */
export function keyOf({ remoteAddress, remotePort, localAddress }: SocketAddresses): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

/** Returns the source address without a port. An IPv4-mapped address is converted to plain IPv4. */
export function sourceAddressOf({ remoteAddress = '' }: SocketAddresses): string {
  return remoteAddress.replace(/^::ffff:/, '');
}

/**
 * The maximum number of handshakes started in one event loop iteration. Each takes 0.5 ms here and costs the client
 * nothing, so thousands at once would block a leader's heartbeats for seconds.
 */
const MAX_HANDSHAKES_PER_TICK = 4;

/** Starts handshakes round-robin by source address, so that a client with many connections only delays itself. */
export class HandshakeQueue {
  readonly #waiting = new Map<string, (() => boolean)[]>();
  #isScheduled = false;

  /** Queues `start`. If it returns false because the client has disconnected, it does not count toward the limit. */
  enqueue(address: string, start: () => boolean): void {
    const queue = this.#waiting.get(address);
    if (queue === undefined) this.#waiting.set(address, [start]);
    else queue.push(start);
    if (!this.#isScheduled) this.#scheduleBatch();
  }

  #scheduleBatch(): void {
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      for (let started = 0; started < MAX_HANDSHAKES_PER_TICK && this.#waiting.size > 0;)
        if (this.#startNext()) started++;
      if (this.#waiting.size > 0) this.#scheduleBatch();
    });
  }

  #startNext(): boolean {
    const [first] = this.#waiting;
    if (first === undefined) return false;
    const [address, starts] = first;
    const start = starts.shift();
    this.#waiting.delete(address);
    // Move this address to the back of the queue.
    if (starts.length > 0) this.#waiting.set(address, starts);
    return start?.() === true;
  }
}
