import { assert } from '../../base/index.ts';
import type { Route } from './route.ts';

export interface RouteMatch {
  readonly route: Route;
  readonly params: Readonly<Record<string, string>>;
}

interface CompiledRoute {
  readonly route: Route;
  readonly pattern: RegExp;
  readonly names: readonly string[];
}

/**
 * Matches a request to a route. Routes are indexed by method and first path segment, so a lookup tries only a few
 * patterns. As in Go's mux, the first match in the table wins: `GET /services/create` inspects the service named
 * `create`.
 */
export class Router {
  readonly #routes = new Map<string, CompiledRoute[]>();

  constructor(routes: readonly Route[]) {
    for (const route of routes) {
      const key = bucketKey(route.method, route.path);
      const bucket = this.#routes.get(key) ?? [];
      bucket.push(compile(route));
      this.#routes.set(key, bucket);
    }
  }

  find(method: string, path: string): RouteMatch | undefined {
    // This is the only path that Docker also serves with a trailing slash.
    if (path === '/networks/') return this.find(method, '/networks');
    for (const { route, pattern, names } of this.#routes.get(bucketKey(method, path)) ?? []) {
      const match = pattern.exec(path);
      if (match === null) continue;
      if (names.length === 0) return { route, params: noParams };
      return { route, params: Object.fromEntries(names.map((name, index) => [name, match[index + 1] ?? ''])) };
    }
    return undefined;
  }
}

const noParams: Readonly<Record<string, string>> = Object.freeze({});

function bucketKey(method: string, path: string): string {
  const end = path.indexOf('/', 1);
  return `${method} ${end < 0 ? path : path.slice(0, end)}`;
}

function compile(route: Route): CompiledRoute {
  assert(!route.path.startsWith('/{'), 'a route must start with a literal segment', { path: route.path });
  const names: string[] = [];
  const source = route.path.replace(
    /\{(\w+)(:\.\*)?\}|[.*+?^${}()|[\]\\]/g,
    (token, name?: string, wildcard?: string) => {
      if (name === undefined) return `\\${token}`;
      names.push(name);
      return wildcard === undefined ? '([^/]+)' : '(.*)';
    },
  );
  return { route, pattern: new RegExp(`^${source}$`, 's'), names };
}
