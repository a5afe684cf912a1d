/** What is known of a connection here; a `Socket` is one. */
export interface Connection {
  once(event: 'close', listener: () => void): unknown;
  destroy(): unknown;
}

/**
 * Keeps the open connections of a listener within a limit without shutting anybody out: when there is one too many, the one that
 * has been without a request for longest gives way to the newcomer. That may be one that a client keeps for later, one that was
 * opened and never used, or one whose head is still on its way; Go's clients open another then. Where all are at work, the newcomer
 * is closed.
 */
export class Crowd {
  readonly #limit: number;
  readonly #all = new Set<Connection>();
  /** Those without a request under way; the one that has waited longest comes first. */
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
    connection.once('close', () => this.#forget(connection));
    if (this.#all.size <= this.#limit) return;
    for (const longest of this.#idle) {
      this.#forget(longest);
      longest.destroy();
      return;
    }
  }

  /** A request has begun: it is not closed for others until `free`. */
  engage(connection: Connection): void {
    this.#idle.delete(connection);
  }

  /** Its answer is out. */
  free(connection: Connection): void {
    if (this.#all.has(connection)) this.#idle.add(connection);
  }

  #forget(connection: Connection): void {
    this.#all.delete(connection);
    this.#idle.delete(connection);
  }
}
