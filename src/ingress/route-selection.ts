import type { Clock } from '../base/index.ts';
import { findExcessRoutes, type Omission, withBackends } from './omitted-routes.ts';
import type { Backend, ProxyPlan, Routing } from './plan.ts';

/** A route that HAProxy has rejected is tried again after this time, or when it changes. The cause may have been the node's. */
const RETRY_REJECTED_MS = 600_000;

/** The search for rejected routes delays all other changes. After this time, it no longer tells the routes of one stack apart. */
const SEARCH_TIMEOUT_MS = 10_000;

/** Returns the reason if HAProxy rejects the configuration for a routing. */
export type RoutingCheck = (routing: Routing) => Promise<string | undefined>;

interface Rejection {
  /** The result of `contentOf`. */
  readonly content: string;
  readonly reason: string;
  readonly retryAt: number;
}

export interface Selection {
  /** It keeps its identity while the same routes are left out of the same routing. */
  readonly routing: Routing;
  readonly omissions: readonly Omission[];
}

/** Selects the routes that a proxy loads: those that HAProxy accepts, and that are within the limits. */
export class RouteSelection {
  readonly #clock: Clock;
  /** By the name of the backend. */
  readonly #rejections = new Map<string, Rejection>();
  #last: { readonly source: Routing; readonly omitted: string; readonly routing: Routing } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  select({ routing, servers }: Pick<ProxyPlan, 'routing' | 'servers'>): Selection {
    const rejected = this.#currentRejections(routing);
    const accepted = { ...routing, backends: remainingBackends(routing, rejected) };
    const omissions = [...rejected, ...findExcessRoutes({ routing: accepted, servers })];
    if (omissions.length === 0) return { routing, omissions };
    const omitted = omissions.map(({ backend }) => backend.name).join();
    if (this.#last?.source !== routing || this.#last.omitted !== omitted)
      this.#last = { source: routing, omitted, routing: withBackends(routing, remainingBackends(routing, omissions)) };
    return { routing: this.#last.routing, omissions };
  }

  /**
   * Finds the routes that make a configuration fail, by checking halves of it. `select` then leaves them out.
   *
   * @returns Whether it has found any. It finds none if the configuration also fails without routes.
   */
  async rejectFailing(routing: Routing, check: RoutingCheck): Promise<boolean> {
    const checkBackends = (backends: readonly Backend[]) => check(withBackends(routing, backends));
    if ((await checkBackends([])) !== undefined) return false;
    const deadline = this.#clock.now() + SEARCH_TIMEOUT_MS;
    const search = async (backends: readonly Backend[]): Promise<Omission[]> => {
      const reason = await checkBackends(backends);
      if (reason === undefined) return [];
      const stacks = [...Map.groupBy(backends, ({ stack }) => stack).values()];
      if (backends.length <= 1 || (stacks.length === 1 && this.#clock.now() >= deadline))
        return backends.map((backend) => ({ backend, cause: 'rejected', reason }));
      const parts = stacks.length > 1 ? stacks : backends.map((backend) => [backend]);
      const middle = Math.ceil(parts.length / 2);
      return [...(await search(parts.slice(0, middle).flat())), ...(await search(parts.slice(middle).flat()))];
    };
    const failing = await search(routing.backends);
    const retryAt = this.#clock.now() + RETRY_REJECTED_MS;
    for (const { backend, reason } of failing)
      this.#rejections.set(backend.name, { content: contentOf(backend, routing), reason, retryAt });
    return failing.length > 0;
  }

  #currentRejections(routing: Routing): Omission[] {
    for (const [name, { retryAt }] of this.#rejections) if (this.#clock.now() >= retryAt) this.#rejections.delete(name);
    return routing.backends.flatMap((backend): Omission[] => {
      const rejection = this.#rejections.get(backend.name);
      if (rejection === undefined || rejection.content !== contentOf(backend, routing)) return [];
      return [{ backend, cause: 'rejected', reason: `HAProxy cannot load the route: ${rejection.reason}` }];
    });
  }
}

function remainingBackends({ backends }: Routing, omissions: readonly Omission[]): readonly Backend[] {
  const omitted = new Set(omissions.map(({ backend }) => backend));
  return backends.filter((backend) => !omitted.has(backend));
}

/** Returns a text that changes with everything that a stack has put into a backend. */
function contentOf({ route }: Backend, { users }: Routing): string {
  return JSON.stringify([route, users?.get(route.BasicAuth ?? '')]);
}
