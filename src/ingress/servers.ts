import type { Clock, Instant } from '../base/index.ts';
import { serverOptions } from './configuration.ts';
import { ingressError } from './errors.ts';
import type { Haproxy } from './haproxy.ts';
import type { Backend, ProxyPlan, Server } from './plan.ts';
import { parseBusyServers, parseServerStates } from './runtime-api.ts';

/**
 * How long a stopping task waits for its requests in progress, in milliseconds. An acknowledgment can wait for two such
 * periods in a row, and managers wait 10 seconds for it. Longer requests and streams get the task's stop grace period.
 */
const REQUEST_DRAIN_MS = 4_000;

/** The servers of one HAProxy worker, which are changed through the runtime API. */
export class WorkerServers {
  readonly #haproxy: Haproxy;
  /** Whether each server receives requests, by backend and server. */
  readonly #backends: ReadonlyMap<string, Map<string, boolean>>;

  private constructor(haproxy: Haproxy, backends: ReadonlyMap<string, Map<string, boolean>>) {
    this.#haproxy = haproxy;
    this.#backends = backends;
  }

  /** Reads the servers of the current worker. */
  static async read(haproxy: Haproxy): Promise<WorkerServers> {
    // Only the backends of routes have a dot in their names.
    const names = (await haproxy.command('show backend')).split('\n').filter((name) => name.includes('.'));
    const backends = new Map(names.map((name) => [name, new Map<string, boolean>()]));
    for (const { backend, server, isEnabled } of parseServerStates(await haproxy.command('show servers state')))
      backends.get(backend)?.set(server, isEnabled);
    return new WorkerServers(haproxy, backends);
  }

  /**
   * Adds the plan's servers to the backends that the worker has, and disables all others. After an error, the state of
   * the worker is unknown and must be read again.
   *
   * @param onDisabled Called for each server that will get no further requests.
   */
  async apply({ routing, servers }: ProxyPlan, onDisabled: (backend: string, server: string) => void): Promise<void> {
    // Additions come first, so that a backend is never empty in between.
    for (const backend of routing.backends) {
      const current = this.#backends.get(backend.name);
      if (current === undefined) continue;
      for (const server of servers.get(backend.serviceId) ?? []) {
        if (current.get(server.name) === true) continue;
        if (!current.has(server.name)) await this.#add(backend, server);
        await this.#change(`set server ${backend.name}/${server.name} state ready`);
        current.set(server.name, true);
      }
    }
    // This also covers the backends that the next reload will remove.
    const serving = new Set([...servers.values()].flat().map(({ name }) => name));
    for (const [backend, current] of this.#backends)
      for (const [server, isEnabled] of current) {
        if (!isEnabled || serving.has(server)) continue;
        // Unlike `drain`, this state also redirects the clients that have a cookie for the server.
        await this.#change(`set server ${backend}/${server} state maint`);
        current.set(server, false);
        onDisabled(backend, server);
      }
  }

  /** Deletes the disabled servers. HAProxy refuses that while a server has connections, so call this repeatedly. */
  async deleteDisabled(): Promise<void> {
    for (const [backend, current] of this.#backends)
      for (const [server, isEnabled] of current) {
        if (isEnabled) continue;
        const response = await this.#haproxy.command(`del server ${backend}/${server}`);
        if (!response.includes('Server deleted')) continue;
        current.delete(server);
        await this.#haproxy.clearLog();
      }
  }

  async #add(backend: Backend, server: Server): Promise<void> {
    const command = `add server ${backend.name}/${server.name} ${serverOptions(backend, server)}`;
    await this.#change(command, 'New server registered.');
    // This command computes the cookie of the new server.
    if (backend.route.Sticky) await this.#change(`enable dynamic-cookie backend ${backend.name}`);
  }

  async #change(command: string, expected = ''): Promise<void> {
    const response = await this.#haproxy.command(command);
    if (response !== expected) throw ingressError('haproxy-failed', { action: 'change a server', reason: response });
  }
}

interface Drain {
  readonly backend: string;
  readonly server: string;
  readonly deadline: Instant;
  readonly ended: PromiseWithResolvers<void>;
}

/** Waits for the requests that disabled servers are still working on, in the current worker and in the old ones. */
export class RequestDrains {
  readonly #haproxy: Haproxy;
  readonly #clock: Clock;
  readonly #drains = new Set<Drain>();

  constructor(haproxy: Haproxy, clock: Clock) {
    this.#haproxy = haproxy;
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#drains.size === 0;
  }

  add(backend: string, server: string): void {
    const deadline = this.#clock.now() + REQUEST_DRAIN_MS;
    this.#drains.add({ backend, server, deadline, ended: Promise.withResolvers() });
  }

  /** Resolves when the drains that have started so far have ended. Only `check` and `clear` end them. */
  async ended(): Promise<void> {
    await Promise.all([...this.#drains].map(({ ended }) => ended.promise));
  }

  /** Ends the drains of the servers that are idle, and those that have reached their deadline. */
  async check(): Promise<void> {
    for (const drain of this.#drains) if (drain.deadline <= this.#clock.now()) this.#end(drain);
    if (this.isEmpty) return;
    const { oldWorkers } = await this.#haproxy.processes();
    for (const [backend, drains] of Map.groupBy(this.#drains, (drain) => drain.backend)) {
      // The numbers select all servers of the backend.
      const command = `show stat ${backend} 4 -1`;
      const busy = new Set(parseBusyServers(await this.#haproxy.command(command)));
      for (const pid of oldWorkers) {
        const [result] = await Promise.allSettled([this.#haproxy.commandOldWorker(pid, command)]);
        // An old worker can exit at any time. The next check no longer lists it.
        if (result.status === 'rejected') return;
        for (const server of parseBusyServers(result.value)) busy.add(server);
      }
      for (const drain of drains) if (!busy.has(drain.server)) this.#end(drain);
    }
  }

  clear(): void {
    for (const drain of this.#drains) this.#end(drain);
  }

  #end(drain: Drain): void {
    this.#drains.delete(drain);
    drain.ended.resolve();
  }
}
