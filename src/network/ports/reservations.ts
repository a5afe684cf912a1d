/** Holds ports such as `tcp/8080`, and no others; gives those that programs of the machine have. */
export type KeepPorts = (ports: ReadonlyMap<string, string>) => Promise<readonly string[]>;

/** Which ports of the machine are published for whom. Whoever keeps them holds them so that nobody else gets them. */
export class PortClaims {
  readonly #owners = new Map<string, string>();
  readonly #keep: KeepPorts;

  constructor(keep: KeepPorts) {
    this.#keep = keep;
  }

  /** By port, who has it; a live view. */
  get owners(): ReadonlyMap<string, string> {
    return this.#owners;
  }

  /** Claims what is free, and gives those that programs or other owners have. Rejects where nobody can tell, and claims nothing then. */
  async claim(owner: string, ports: readonly string[]): Promise<ReadonlySet<string>> {
    const fresh = ports.filter((port) => !this.#owners.has(port));
    for (const port of fresh) this.#owners.set(port, owner);
    const taken = new Set(ports.filter((port) => this.#owners.get(port) !== owner));
    if (fresh.length === 0) return taken;
    try {
      const kept = new Set(await this.#keep(this.#owners));
      for (const port of fresh) if (kept.has(port)) taken.add(port);
    } catch (error) {
      this.release(fresh);
      throw error;
    }
    this.release(fresh.filter((port) => taken.has(port)));
    return taken;
  }

  /** Of an earlier process, for a task that is still there: whoever keeps it is told with the next claim. */
  restore(owner: string, port: string): void {
    this.#owners.set(port, owner);
  }

  /** They are free for others as soon as whoever keeps them hears of it. */
  release(ports: readonly string[]): void {
    for (const port of ports) this.#owners.delete(port);
  }
}
