/** Decides which routes a proxy leaves out, so that no stack can keep it from loading the others. */
import { compareText } from '../base/index.ts';
import {
  MAX_HASHES_PER_STACK,
  MAX_OMITTED_ROUTES,
  MAX_PROXY_LOAD_MS,
  type OmittedRoutes,
  ProxyLoad,
  passwordSecretNames,
} from '../model/index.ts';
import { type Backend, CLOSED_BACKEND, type ProxyPlan, type Routing } from './plan.ts';

export interface Omission {
  readonly backend: Backend;
  readonly cause: 'hashes' | 'load-time' | 'rejected';
  readonly reason: string;
}

const REASONS = {
  hashes: `the stack has more than ${MAX_HASHES_PER_STACK} hashed passwords: use plain passwords, or let routes share a secret`,
  'load-time':
    'all routes together take too long to load, and this stack needs the most time: use fewer host names with certificates, or fewer hashed passwords',
} as const;

/**
 * Returns the routes that exceed the limits of `ProxyLoad`. If all stacks together take too long, only those that need more than an equal
 * share lose routes. The result depends only on the plan, so all nodes agree on it.
 */
export function findExcessRoutes({ routing, servers }: Pick<ProxyPlan, 'routing' | 'servers'>): Omission[] {
  const newLoad = () => new ProxyLoad((secret) => routing.users?.get(secret) ?? []);

  function admit(backends: readonly Backend[], limitMs: number) {
    const load = newLoad();
    const omissions: Omission[] = [];
    for (const backend of backends) {
      const tasks = servers.get(backend.serviceId)?.length ?? 0;
      const { ms, hashes } = load.totalWith(backend.route, tasks);
      if (hashes > MAX_HASHES_PER_STACK) omissions.push({ backend, cause: 'hashes', reason: REASONS.hashes });
      else if (ms > limitMs) omissions.push({ backend, cause: 'load-time', reason: REASONS['load-time'] });
      else load.add(backend.route, tasks);
    }
    return { ms: load.total.ms, omissions };
  }

  /** Tasks do not count here, so that the order stays the same while they come and go. */
  function cheapestFirst(backends: readonly Backend[]): Backend[] {
    const empty = newLoad();
    const costs = backends.map((backend) => ({ backend, ms: empty.totalWith(backend.route, 0).ms }));
    return costs.sort((a, b) => a.ms - b.ms).map(({ backend }) => backend);
  }

  const stacks = Array.from(
    Map.groupBy(routing.backends, ({ stack }) => stack),
    ([name, backends]) => ({ name, backends, ...admit(backends, Number.POSITIVE_INFINITY) }),
  );
  stacks.sort((a, b) => a.ms - b.ms || compareText(a.name, b.name));
  let remainingMs = MAX_PROXY_LOAD_MS;
  // The smallest stack comes first, and what it does not need of its share goes to the larger ones.
  return stacks.flatMap((stack, index) => {
    const shareMs = remainingMs / (stacks.length - index);
    const { ms, omissions } = stack.ms <= shareMs ? stack : admit(cheapestFirst(stack.backends), shareMs);
    remainingMs -= ms;
    return omissions;
  });
}

/**
 * Returns the routing with only some of its backends. The host names and paths of the others stay, and lead to `CLOSED_BACKEND`. Their
 * requests would otherwise reach a shorter path without their password or allowlist, or the wildcard of another stack.
 */
export function withBackends(routing: Routing, backends: readonly Backend[]): Routing {
  const names = new Set(backends.map(({ name }) => name));
  const close = (byPath: ReadonlyMap<string, string>) =>
    new Map(Array.from(byPath, ([path, name]) => [path, names.has(name) ? name : CLOSED_BACKEND]));
  const hosts = new Map(Array.from(routing.hosts, ([host, byPath]) => [host, close(byPath)]));
  const secrets = new Set(passwordSecretNames(backends.map(({ route }) => route)));
  const users = new Map([...(routing.users ?? [])].filter(([secret]) => secrets.has(secret)));
  return { ...routing, backends, hosts, users };
}

/** Returns one entry for each stack and cause, so that the routes of one stack cannot fill a report. */
export function summarizeOmissions(omissions: readonly Omission[]): OmittedRoutes[] {
  const groups = Map.groupBy(omissions, ({ backend, cause }) => `${cause} ${backend.stack}`);
  return Array.from(groups.values(), (group) => ({
    Reason: group[0]?.reason ?? '',
    Count: group.length,
    Routes: group
      .slice(0, MAX_OMITTED_ROUTES)
      .map(({ backend }) => ({ ServiceID: backend.serviceId, Name: backend.route.Name })),
  }));
}
