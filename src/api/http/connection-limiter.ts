/** The subset of `Socket` that the limiter uses. */
export interface Connection {
  once(event: 'close', listener: () => void): unknown;
  destroy(): unknown;
}

/**
 * Limits the open connections of a listener without letting idle connections lock out new clients.
 *
 * When the limit is exceeded, the connection that has been idle longest is closed. Idle connections include keep-alive
 * and unused ones, and those still sending headers. Go clients reconnect in that case. If all connections are busy, the
 * new one is closed.
 */
export class ConnectionLimiter {
  readonly #limit: number;
  readonly #all = new Set<Connection>();
  /** Connections with no request in flight, longest idle first. */
  readonly #idle = new Set<Connection>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    return this.#all.size;
  }

  admit(connection: Connection): void {
    this.#all.add(connection);
    this.#idle.add(connection);
    connection.once('close', () => this.#remove(connection));
    if (this.#all.size <= this.#limit) return;
    for (const oldest of this.#idle) {
      this.#remove(oldest);
      oldest.destroy();
      return;
    }
  }

  /** Marks a connection as busy, which protects it from eviction until `markIdle`. */
  markBusy(connection: Connection): void {
    this.#idle.delete(connection);
  }

  /** Marks a connection as idle after its response has been sent. */
  markIdle(connection: Connection): void {
    if (this.#all.has(connection)) this.#idle.add(connection);
  }

  #remove(connection: Connection): void {
    this.#all.delete(connection);
    this.#idle.delete(connection);
  }
}

/**
 * Limits the sockets of each client address, so that one client cannot occupy a whole listener. Unlike
 * `ConnectionLimiter`, it also counts sockets that have not completed a TLS handshake.
 */
export class AddressLimiter {
  readonly #limit: number;
  readonly #counts = new Map<string, number>();

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Closes the connection if its address has reached the limit. */
  admit(connection: Connection, address: string): void {
    const count = this.#counts.get(address) ?? 0;
    if (count >= this.#limit) {
      connection.destroy();
      return;
    }
    this.#counts.set(address, count + 1);
    connection.once('close', () => {
      const remaining = (this.#counts.get(address) ?? 1) - 1;
      if (remaining > 0) this.#counts.set(address, remaining);
      else this.#counts.delete(address);
    });
  }
}
