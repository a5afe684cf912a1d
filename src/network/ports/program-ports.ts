import { type Cancel, type Clock, type Instant, messageOf, Semaphore } from '../../base/index.ts';

/** How long a port stays with a program that has stopped listening. It covers a package upgrade or a slow recovery. */
export const PROGRAM_PORT_HOLD_MS = 3_600_000;
const SCAN_INTERVAL_MS = 10_000;

export interface ProgramPortsOptions {
  /** Returns the ports, such as `tcp/8080`, on which the host's programs listen. Published ports are not among them. */
  readonly scan: () => Promise<readonly string[]>;
  /** Keep the ports across a reboot, after which the daemon can start before the programs. */
  readonly load: () => Promise<readonly string[]>;
  readonly save: (ports: readonly string[]) => Promise<void>;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
}

/** Remembers the ports of the host's programs, so that a service that yields its ports cannot take one during a restart. */
export class ProgramPorts {
  readonly #options: ProgramPortsOptions;
  readonly #lastSeen = new Map<string, Instant>();
  readonly #scans = new Semaphore(1);
  /** The content of the file, or `undefined` until it has been read. */
  #saved: ReadonlySet<string> | undefined;
  #cancelScan: Cancel | undefined;
  #loggedError: string | undefined;

  constructor(options: ProgramPortsOptions) {
    this.#options = options;
  }

  /** Starts scanning periodically. Further calls have no effect. */
  start(): void {
    if (this.#cancelScan === undefined) this.#schedule(0);
  }

  stop(): void {
    this.#cancelScan?.();
    this.#cancelScan = undefined;
  }

  /** Records ports that a standalone container has used until now. */
  remember(ports: Iterable<string>): void {
    const now = this.#options.clock.now();
    for (const port of ports) this.#lastSeen.set(port, now);
  }

  /** Returns those of the ports that a program uses, or has used recently. */
  async among(ports: readonly string[]): Promise<readonly string[]> {
    if (ports.length > 0) await this.#refresh();
    return ports.filter((port) => this.#lastSeen.has(port));
  }

  /** Like `among` for one port, according to the last scan. */
  has(port: string): boolean {
    return this.#lastSeen.has(port);
  }

  #schedule(delayMs: number): void {
    this.#cancelScan = this.#options.clock.after(delayMs, () => {
      this.#schedule(SCAN_INTERVAL_MS);
      void this.#refresh();
    });
  }

  /** After a failure, the known ports still count, and binding still detects a program that is listening. */
  async #refresh(): Promise<void> {
    try {
      await this.#scans.run(() => this.#update());
      this.#loggedError = undefined;
    } catch (cause) {
      const error = messageOf(cause);
      if (error !== this.#loggedError)
        this.#options.log.warn({ error }, "failed to record the ports of the host's programs");
      this.#loggedError = error;
    }
  }

  async #update(): Promise<void> {
    const { scan, load, save, clock } = this.#options;
    if (this.#saved === undefined) {
      // An unreadable file is reported once, and then replaced.
      this.#saved = new Set();
      this.#saved = new Set(await load());
      this.remember(this.#saved);
    }
    this.remember(await scan());
    for (const [port, seenAt] of this.#lastSeen)
      if (clock.now() - seenAt >= PROGRAM_PORT_HOLD_MS) this.#lastSeen.delete(port);
    const ports = new Set(this.#lastSeen.keys());
    if (ports.symmetricDifference(this.#saved).size === 0) return;
    await save([...ports]);
    this.#saved = ports;
  }
}
