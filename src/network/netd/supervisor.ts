import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { Backoff, type Cancel, type Clock, messageOf, Semaphore, sleep } from '../../base/index.ts';
import type { EndpointRecord, NodeId } from '../../model/index.ts';
import { findHelperProcesses, helperProgram, killNow, releaseHelper, waitUntilReady } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import type { RelayConfig } from '../ports/backends.ts';
import { NetdConnection } from './connection.ts';
import { startNetd } from './protocol.ts';

/** The minimum time between two starts, so that a crash loop cannot saturate a CPU. */
const MIN_START_INTERVAL_MS = 1_000;
/** The backoff after a failed attempt to start or configure netd. */
const RETRY_BACKOFF = { initialMs: MIN_START_INTERVAL_MS, maxMs: 30_000 };
/** The kernel reports only the exit of a child, so other processes are polled at this interval. */
const EXIT_POLL_MS = 10;
const MAX_EXIT_POLLS = 500;

/** The desired configuration of netd. */
export interface NetdConfig {
  /** The endpoint records by key. */
  readonly records: ReadonlyMap<string, EndpointRecord>;
  readonly nodeId: NodeId;
  /** The keys are ports such as `tcp/8080`. */
  readonly ports: ReadonlyMap<string, unknown>;
  /** The addresses on which the ports are published. Empty means all addresses. */
  readonly addresses: readonly string[];
  /** Whether the host has a link with the DNS server's address. Defaults to true. */
  readonly isLinked?: boolean;
  /** Set only if the kernel does not forward the ports. Such a node does not serve DNS either. */
  readonly relay?: RelayConfig | undefined;
}

export interface NetdSupervisorOptions {
  /** The path of netd's socket. It stays the same across daemon restarts. */
  readonly path: string;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
}

/**
 * Keeps a netd of this daemon's version running while the node has networks. The supervisor reconnects to the netd of
 * an earlier daemon, upgrades one of another version, and restarts one that exits.
 */
export class NetdSupervisor {
  readonly #options: NetdSupervisorOptions;
  readonly #program = helperProgram('netd');
  #config: NetdConfig | undefined;
  #connection: NetdConnection | undefined;
  /** The records that were sent over the current connection. */
  #sent: Pick<NetdConfig, 'records' | 'nodeId'> | undefined;
  /** The connection over which `listen` has succeeded. */
  #listening: NetdConnection | undefined;
  #startedAt = Number.NEGATIVE_INFINITY;
  readonly #backoff = new Backoff(RETRY_BACKOFF);
  #cancelRetry: Cancel | undefined;
  /** The error of the last `configure`, if it failed. */
  #failure: unknown;
  readonly #mutex = new Semaphore(1);

  constructor(options: NetdSupervisorOptions) {
    this.#options = options;
  }

  /** Whether a netd may be running: this daemon or an earlier one started it and has not stopped it. */
  get mayBeRunning(): boolean {
    return existsSync(this.#options.path);
  }

  /**
   * Sends the configuration to netd and resolves when it is applied. Only changed records are sent. After a failure,
   * the call rejects and the supervisor keeps retrying until `close`.
   */
  async configure(config: NetdConfig): Promise<void> {
    this.#config = config;
    try {
      await this.#mutex.run(() => this.#configure());
      this.#backoff.reset();
      this.#failure = undefined;
    } catch (error) {
      this.#failure = error;
      this.#cancelRetry?.();
      const delayMs = this.#backoff.next();
      if (this.#config !== undefined) this.#cancelRetry = this.#options.clock.after(delayMs, () => this.#reconfigure());
      throw error;
    }
  }

  /**
   * Rejects if netd is needed and cannot be configured or does not respond. A netd that does not respond loses its
   * connection and is then replaced.
   */
  async check(): Promise<void> {
    if (this.#config === undefined) return;
    if (this.#failure !== undefined) throw this.#failure;
    await this.#mutex.run(async () => await this.#connection?.request({ kind: 'ping' }));
  }

  /** Like `configure`, but does not start DNS, whose address may not exist yet. Returns the ports that are in use. */
  bindPorts(config: NetdConfig): Promise<readonly string[]> {
    this.#config = config;
    return this.#mutex.run(async () => (await this.#sendConfig())?.portsInUse ?? []);
  }

  /** Stops netd. Call this when the node no longer has networks. */
  stop(): Promise<void> {
    this.close();
    return this.#mutex.run(async () => {
      const { clock, path } = this.#options;
      await killNetd(path, clock);
      await rm(path, { force: true });
    });
  }

  /** Disconnects from netd and leaves it running. */
  close(): void {
    this.#config = undefined;
    this.#failure = undefined;
    this.#cancelRetry?.();
    const connection = this.#connection;
    this.#connection = undefined;
    connection?.close();
  }

  async #configure(): Promise<void> {
    const connection = (await this.#sendConfig())?.connection;
    if (connection === undefined || connection === this.#listening || this.#config?.relay !== undefined) return;
    if (this.#config?.isLinked === false) return;
    await connection.request({ kind: 'listen' });
    this.#listening = connection;
  }

  /** Sends the records and ports. Returns `undefined` if the supervisor was closed in the meantime. */
  async #sendConfig(): Promise<
    { readonly connection: NetdConnection; readonly portsInUse: readonly string[] } | undefined
  > {
    this.#connection ??= await this.#connect();
    const connection = this.#connection;
    if (this.#config === undefined) {
      connection.close();
      return undefined;
    }
    const { records, nodeId, ports, addresses, relay } = this.#config;
    // The node ID may be unknown until the first records arrive. A new ID requires a full update.
    const before = this.#sent?.nodeId === nodeId ? this.#sent.records : undefined;
    const changed = [...records].flatMap(([key, record]) => (before?.get(key) === record ? [] : [record]));
    const removed = [...(before?.keys() ?? [])].filter((key) => !records.has(key));
    this.#sent = { nodeId, records: new Map(records) };
    if (before === undefined || changed.length + removed.length > 0)
      await connection.request({ kind: 'update-records', nodeId, isFull: before === undefined, changed, removed });
    return {
      connection,
      portsInUse: await connection.request({ kind: 'bind-ports', ports: [...ports.keys()], addresses, relay }),
    };
  }

  async #connect(): Promise<NetdConnection> {
    const found = (await this.#connectToExisting()) ?? (await this.#start());
    this.#sent = undefined;
    return found;
  }

  /** Connects to an earlier daemon's netd and upgrades it if necessary. Returns `undefined` if none is usable. */
  async #connectToExisting(): Promise<NetdConnection | undefined> {
    try {
      const existing = await this.#open();
      if (existing === undefined || existing.program === this.#program.id) return existing;
      await existing.request({ kind: 'start-successor', program: this.#program });
      existing.close();
      return await this.#open();
    } catch (error) {
      this.#options.log.warn({ error: messageOf(error) }, 'failed to reuse the running netd; replacing it');
      return undefined;
    }
  }

  async #start(): Promise<NetdConnection> {
    const { clock, path } = this.#options;
    const delayMs = this.#startedAt + MIN_START_INTERVAL_MS - clock.now();
    if (delayMs > 0) await sleep(clock, delayMs);
    this.#startedAt = clock.now();
    await killNetd(path, clock);
    const child = startNetd(this.#program, path);
    try {
      await waitUntilReady('netd', child);
    } catch (cause) {
      throw networkError('netd-failed', { reason: messageOf(cause), cause });
    }
    releaseHelper(child);
    const connection = await this.#open();
    if (connection === undefined) throw networkError('netd-failed', { reason: 'the process exited' });
    return connection;
  }

  #open(): Promise<NetdConnection | undefined> {
    const { clock, log, path } = this.#options;
    return NetdConnection.open(path, {
      clock,
      onLog: ({ fields, message }) => log.warn(fields, message),
      onClose: (connection) => this.#handleDisconnect(connection),
    });
  }

  /** Restarts netd immediately, to keep the outage for tasks short. */
  #handleDisconnect(connection: NetdConnection): void {
    if (connection !== this.#connection) return;
    this.#connection = undefined;
    if (this.#config === undefined) return;
    this.#options.log.warn({}, 'netd exited; restarting it');
    this.#reconfigure();
  }

  #reconfigure(): void {
    if (this.#config === undefined) return;
    const { log } = this.#options;
    this.configure(this.#config).catch((error: unknown) =>
      log.warn({ error: messageOf(error) }, 'failed to configure netd'),
    );
  }
}

/** Kills every netd for `path`, even one that hangs or has lost its socket. Resolves when its ports are free. */
async function killNetd(path: string, clock: Clock): Promise<void> {
  for (let polls = 0; ; polls++) {
    const pids = await findHelperProcesses('netd', path);
    if (pids[0] === undefined) return;
    if (polls === MAX_EXIT_POLLS) throw networkError('netd-stop-failed', { pid: pids[0] });
    for (const pid of pids) killNow(pid);
    await sleep(clock, EXIT_POLL_MS);
  }
}
