import { serverOptions } from './configuration.ts';
import { ingressError } from './errors.ts';
import type { Haproxy } from './haproxy.ts';
import { type Backend, type BackendServer, type ProxyPlan, serversOfBackend } from './plan.ts';
import { parseServerStates } from './runtime-api.ts';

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
        // If a record has no targets, the running server knows best which port its task has.
        return current !== undefined && target !== backend.route && current.port !== target.Port;
      }),
    );
  }

  /** Returns the port to which a server sends requests, if the worker has that server. */
  portOf(backend: string, server: string): number | undefined {
    return this.#backends.get(backend)?.get(server)?.port;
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
        // The checks of an added server start disabled.
        await this.#haproxy.command(`enable health ${backend.name}/${server.name}`);
        await this.#change(`set server ${backend.name}/${server.name} state ready`);
        // Otherwise, one failed check would suffice, and the first can come before the kernel knows the task.
        await this.#change(`set server ${backend.name}/${server.name} health up`);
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
    return [...this.#backends.keys()].flatMap((backend) => {
      const wanted = planned.get(backend) ?? serving;
      const enabled = this.enabledIn(backend);
      const unwanted = enabled.filter((server) => !wanted.has(server));
      return unwanted.map((server) => ({ backend, server, emptiesBackend: unwanted.length === enabled.length }));
    });
  }

  /** Returns the servers that a reload with the plan takes out of service. */
  droppedByReload(plan: ProxyPlan): Array<Pick<SurplusServer, 'backend' | 'server'>> {
    const planned = new Set(plan.routing.backends.map(({ name }) => name));
    const withoutBackend = [...this.#backends]
      .filter(([backend]) => !planned.has(backend))
      .flatMap(([backend, current]) => Array.from(current.keys(), (server) => ({ backend, server })));
    return [...this.surplus(plan), ...withoutBackend];
  }

  /** Returns the servers of a backend that receive requests. */
  enabledIn(backend: string): string[] {
    return [...(this.#backends.get(backend) ?? [])].flatMap(([server, { isEnabled }]) => (isEnabled ? server : []));
  }

  /** Reports whether a server receives requests. */
  isEnabled(backend: string, server: string): boolean {
    return this.#backends.get(backend)?.get(server)?.isEnabled === true;
  }

  /** Stops the requests to a server. After an error, the worker must be read again. */
  async disable({ backend, server }: SurplusServer): Promise<void> {
    // Unlike `drain`, this state also redirects the clients that have a cookie for the server.
    await this.#change(`set server ${backend}/${server} state maint`);
    const state = this.#backends.get(backend)?.get(server);
    if (state !== undefined) state.isEnabled = false;
  }

  /** Deletes the disabled servers. HAProxy refuses that while a server has connections, so call this repeatedly. */
  async deleteDisabled(isNeeded: (server: string) => boolean): Promise<void> {
    for (const [backend, current] of this.#backends)
      for (const [server, { isEnabled }] of current) {
        if (isEnabled || isNeeded(server)) continue;
        const response = await this.#haproxy.command(`del server ${backend}/${server}`);
        if (!response.includes('Server deleted')) continue;
        current.delete(server);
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
