/** Binds these ports (such as `tcp/8080`) and releases all others. Returns the ports that host processes are using. */
export type BindPortsCallback = (ports: ReadonlyMap<string, string>) => Promise<readonly string[]>;

/** Tracks the owner of each published host port. The callback binds the ports to keep other processes off them. */
export class PortReservations {
  readonly #owners = new Map<string, string>();
  readonly #bind: BindPortsCallback;

  constructor(bind: BindPortsCallback) {
    this.#bind = bind;
  }

  /** A live map from port to owner. */
  get owners(): ReadonlyMap<string, string> {
    return this.#owners;
  }

  /**
   * Reserves the ports that are free, and returns those that host processes or other owners are using. If the bind
   * callback fails, this rejects and reserves nothing.
   */
  async reserve(owner: string, ports: readonly string[]): Promise<ReadonlySet<string>> {
    const added = ports.filter((port) => !this.#owners.has(port));
    for (const port of added) this.#owners.set(port, owner);
    const conflicts = new Set(ports.filter((port) => this.#owners.get(port) !== owner));
    if (added.length === 0) return conflicts;
    try {
      const inUse = new Set(await this.#bind(this.#owners));
      for (const port of added) if (inUse.has(port)) conflicts.add(port);
    } catch (error) {
      this.release(added);
      throw error;
    }
    this.release(added.filter((port) => conflicts.has(port)));
    return conflicts;
  }

  /** Restores an earlier daemon's reservation for a task. The port is bound with the next new reservation. */
  restore(owner: string, port: string): void {
    this.#owners.set(port, owner);
  }

  /** Removes the reservations. Other processes can use the ports once netd has received the new list. */
  release(ports: readonly string[]): void {
    for (const port of ports) this.#owners.delete(port);
  }
}
