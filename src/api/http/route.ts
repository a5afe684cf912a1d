import type { WritableTable } from '../../store/index.ts';
import type { Exchange } from './exchange.ts';
import type { ApiResponse } from './response.ts';

/** The type of object that a route operates on. Every stored kind is a resource, so a new kind needs no entry here. */
export type Resource =
  | WritableTable
  | 'container'
  | 'image'
  | 'plugin'
  | 'registry'
  /** A snapshot in the backup repository. */
  | 'snapshot'
  | 'event'
  | 'audit'
  | 'history'
  /** The caller's own login. */
  | 'session'
  /** The node and its engine as a whole: ping, version, info and disk usage. */
  | 'system'
  /** The request matches no endpoint. */
  | 'unknown';

/** What a route does to its resource. Two routes share a verb if the same permission should cover both. */
export type Verb =
  | 'list'
  | 'read'
  | 'logs'
  | 'create'
  | 'update'
  | 'delete'
  /** Runs or attaches to a process in a container, or accesses the container's files. */
  | 'exec'
  /** Releases confidential content: the files of an image, a backup, the join tokens or the unlock key. */
  | 'export'
  /** Builds an image. BuildKit sessions are tunnels whose content the daemon cannot inspect. */
  | 'build'
  /** The request matches no endpoint. Its handler changes nothing and returns no data. */
  | 'unknown';

export type Method = 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE' | 'PATCH';

/** A method and a path pattern. In the pattern, `{name}` matches one segment and `{name:.*}` matches any number. */
export type Endpoint = `${Method} /${string}`;

export type Handler = (exchange: Exchange) => ApiResponse | Promise<ApiResponse>;

export interface RouteHandlers {
  readonly handle: Handler;
  /** Handles a request with an `Upgrade` header. If it is absent, the header is ignored and `handle` is called. */
  readonly upgrade?: (exchange: Exchange, body: Buffer) => Promise<ApiResponse>;
}

/** The description of a route. Middleware sees only this, so it cannot call a handler directly. */
export interface RouteInfo {
  readonly method: string;
  /** The path pattern, without the version prefix. */
  readonly path: string;
  readonly resource: Resource;
  readonly verb: Verb;
  /** An `unbounded` route has no deadline and no latency metric. It is canceled when the API stops. */
  readonly deadline?: 'unbounded';
}

export type Route = RouteInfo & RouteHandlers;

/**
 * Declares a route that must respond within `ACTION_TIMEOUT_MS`.
 *
 * @example route('GET /nodes/{id}', 'node', 'read', (exchange) => inspectNode(ports, exchange))
 */
export function route(endpoint: Endpoint, resource: Resource, verb: Verb, handle: Handler): Route {
  const space = endpoint.indexOf(' ');
  return { method: endpoint.slice(0, space), path: endpoint.slice(space + 1), resource, verb, handle };
}

/** Declares a route without a deadline, such as one that follows logs or events. */
export function unboundedRoute(endpoint: Endpoint, resource: Resource, verb: Verb, handle: Handler): Route {
  return { ...route(endpoint, resource, verb, handle), deadline: 'unbounded' };
}

export function failWith(createError: () => unknown): () => never {
  return () => {
    throw createError();
  };
}
