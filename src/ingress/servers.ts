import type { Clock, Instant } from '../base/index.ts';
import { serverOptions } from './configuration.ts';
import { ingressError } from './errors.ts';
import type { Haproxy } from './haproxy.ts';
import { type Backend, type BackendServer, type ProxyPlan, serversOfBackend } from './plan.ts';
import { parseBusyServers, parseServerStates } from './runtime-api.ts';

/**
 * How long a stopping task waits for its requests in progress, in milliseconds. An acknowledgment can wait for two such
 * periods in a row, and managers wait 10 seconds for it. Longer requests and streams get the task's stop grace period.
 */
const REQUEST_DRAIN_MS = 4_000;

interface ServerState {
  readonly port: number;
  /** Whether the server receives requests. */
  isEnabled: boolean;
}

interface SurplusServer {
  readonly backend: string;
  readonly server: string;
  /** Whether all other enabled servers of the backend are surplus too. */
  readonly emptiesBackend: boolean;
}

/** The servers of one HAProxy worker, which are changed through the runtime API. */
export class WorkerServers {
  readonly #haproxy: Haproxy;
  /** The state of each server, by backend and server. */
  readonly #backends: ReadonlyMap<string, Map<string, ServerState>>;

  private constructor(haproxy: Haproxy, backends: ReadonlyMap<string, Map<string, ServerState>>) {
    this.#haproxy = haproxy;
    this.#backends = backends;
  }

  /** Reads the servers of the current worker. */
  static async read(haproxy: Haproxy): Promise<WorkerServers> {
    // Only the backends of routes have a dot in their names.
    const names = (await haproxy.command('show backend')).split('\n').filter((name) => name.includes('.'));
    const backends = new Map(names.map((name) => [name, new Map<string, ServerState>()]));
    for (const { backend, server, ...state } of parseServerStates(await haproxy.command('show servers state')))
      backends.get(backend)?.set(server, state);
    return new WorkerServers(haproxy, backends);
  }

  /** Reports whether a server has another port than in the plan. Only a reload also ends its idle connections. */
  hasOutdatedPort({ routing, servers }: ProxyPlan): boolean {
    return routing.backends.some((backend) =>
      serversOfBackend(servers, backend).some(({ name, target }) => {
        const current = this.#backends.get(backend.name)?.get(name);
        // A record of version 0.3 has no targets. The running server then knows best which port its task has.
        return current !== undefined && target !== backend.route && current.port !== target.Port;
      }),
    );
  }

  /** Adds the plan's servers to the backends that the worker has. After an error, the worker must be read again. */
  async enable({ routing, servers }: ProxyPlan): Promise<void> {
    for (const backend of routing.backends) {
      const current = this.#backends.get(backend.name);
      if (current === undefined) continue;
      for (const server of serversOfBackend(servers, backend)) {
        const state = current.get(server.name);
        if (state?.isEnabled) continue;
        if (state === undefined) await this.#add(backend, server);
        await this.#change(`set server ${backend.name}/${server.name} state ready`);
        current.set(server.name, { port: state?.port ?? server.target.Port, isEnabled: true });
      }
    }
  }

  /** Returns the enabled servers that the plan does not have. */
  surplus({ routing, servers }: ProxyPlan): SurplusServer[] {
    const namesOf = (list: ReadonlyArray<{ readonly name: string }>) => new Set(list.map(({ name }) => name));
    const planned = new Map(routing.backends.map((each) => [each.name, namesOf(serversOfBackend(servers, each))]));
    // A backend that the next reload will remove keeps the tasks that still serve.
    const serving = namesOf([...servers.values()].flat());
    return [...this.#backends].flatMap(([backend, current]) => {
      const wanted = planned.get(backend) ?? serving;
      const enabled = [...current].flatMap(([server, { isEnabled }]) => (isEnabled ? server : []));
      const unwanted = enabled.filter((server) => !wanted.has(server));
      return unwanted.map((server) => ({ backend, server, emptiesBackend: unwanted.length === enabled.length }));
    });
  }

  /** Stops the requests to a server. After an error, the worker must be read again. */
  async disable({ backend, server }: SurplusServer): Promise<void> {
    // Unlike `drain`, this state also redirects the clients that have a cookie for the server.
    await this.#change(`set server ${backend}/${server} state maint`);
    const state = this.#backends.get(backend)?.get(server);
    if (state !== undefined) state.isEnabled = false;
  }

  /** Deletes the disabled servers. HAProxy refuses that while a server has connections, so call this repeatedly. */
  async deleteDisabled(): Promise<void> {
    for (const [backend, current] of this.#backends)
      for (const [server, { isEnabled }] of current) {
        if (isEnabled) continue;
        const response = await this.#haproxy.command(`del server ${backend}/${server}`);
        if (!response.includes('Server deleted')) continue;
        current.delete(server);
        await this.#haproxy.clearLog();
      }
  }

  async #add(backend: Backend, server: BackendServer): Promise<void> {
    const command = `add server ${backend.name}/${server.name} ${serverOptions(server)}`;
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
