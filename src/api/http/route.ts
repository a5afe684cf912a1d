import { V1_PREFIX } from '../../contract/index.ts';
import type { Exchange } from './exchange.ts';
import type { ApiResponse } from './response.ts';
import type { Resource, RouteInfo, Verb } from './route-info.ts';

export type Method = 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE' | 'PATCH';

/** A method and a path pattern. In the pattern, `{name}` matches one segment and `{name:.*}` matches any number. */
export type Endpoint = `${Method} /${string}`;

export type Handler = (exchange: Exchange) => ApiResponse | Promise<ApiResponse>;

export interface RouteHandlers {
  readonly handle: Handler;
  /** Handles a request with an `Upgrade` header. If it is absent, the header is ignored and `handle` is called. */
  readonly upgrade?: (exchange: Exchange, body: Buffer) => Promise<ApiResponse>;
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

/** Turns the keys of a table from those of the contract, such as `GET /status`, into full endpoints. */
export function withV1Prefix<Table extends object>(table: Table): Record<string, Required<Table>[keyof Table]> {
  return Object.fromEntries(Object.entries(table).map(([key, value]) => [key.replace(' ', ` ${V1_PREFIX}`), value]));
}
