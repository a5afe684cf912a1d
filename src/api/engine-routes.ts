import { baseError } from '../base/index.ts';
import { type Endpoint, failWith, type Handler, type Route, type RouteHandlers, unboundedRoute } from './http/route.ts';
import type { Resource, RouteInfo, Verb } from './http/route-info.ts';

export interface EngineEndpointInfo {
  readonly resource: Resource;
  readonly verb: Verb;
  /**
   * A `stream` response can be of any size and can be idle for hours. An `upgrade` endpoint also streams, and switches
   * to a raw connection if the client requests it. All other endpoints respond with one document.
   */
  readonly response?: 'stream' | 'upgrade';
}

/** The container engine's endpoints. Both backends use this table, so they agree on each resource and verb. */
const endpoints = {
  'GET /containers/json': { resource: 'container', verb: 'list' },
  'POST /containers/create': { resource: 'container', verb: 'create' },
  'POST /containers/prune': { resource: 'container', verb: 'delete' },
  'GET /containers/{id}/json': { resource: 'container', verb: 'read' },
  'GET /containers/{id}/top': { resource: 'container', verb: 'read' },
  'GET /containers/{id}/logs': { resource: 'container', verb: 'logs', response: 'stream' },
  'GET /containers/{id}/changes': { resource: 'container', verb: 'exec', response: 'stream' },
  'GET /containers/{id}/export': { resource: 'container', verb: 'exec', response: 'stream' },
  'GET /containers/{id}/stats': { resource: 'container', verb: 'read', response: 'stream' },
  'POST /containers/{id}/resize': { resource: 'container', verb: 'exec' },
  'POST /containers/{id}/start': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/stop': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/restart': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/kill': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/update': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/rename': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/pause': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/unpause': { resource: 'container', verb: 'update' },
  'POST /containers/{id}/attach': { resource: 'container', verb: 'exec', response: 'upgrade' },
  'GET /containers/{id}/attach/ws': { resource: 'container', verb: 'exec', response: 'upgrade' },
  'POST /containers/{id}/wait': { resource: 'container', verb: 'read', response: 'stream' },
  'POST /containers/{id}/exec': { resource: 'container', verb: 'exec' },
  'DELETE /containers/{id}': { resource: 'container', verb: 'delete' },
  'HEAD /containers/{id}/archive': { resource: 'container', verb: 'exec' },
  'GET /containers/{id}/archive': { resource: 'container', verb: 'exec', response: 'stream' },
  'PUT /containers/{id}/archive': { resource: 'container', verb: 'exec' },
  'POST /exec/{id}/start': { resource: 'container', verb: 'exec', response: 'upgrade' },
  'POST /exec/{id}/resize': { resource: 'container', verb: 'exec' },
  'GET /exec/{id}/json': { resource: 'container', verb: 'exec' },
  'GET /images/json': { resource: 'image', verb: 'list' },
  'GET /images/search': { resource: 'registry', verb: 'list' },
  'GET /images/get': { resource: 'image', verb: 'export', response: 'stream' },
  'POST /images/create': { resource: 'image', verb: 'create', response: 'stream' },
  'POST /images/load': { resource: 'image', verb: 'create', response: 'stream' },
  'POST /images/prune': { resource: 'image', verb: 'delete' },
  'GET /images/{name:.*}/get': { resource: 'image', verb: 'export', response: 'stream' },
  'GET /images/{name:.*}/json': { resource: 'image', verb: 'read' },
  'GET /images/{name:.*}/history': { resource: 'image', verb: 'read' },
  'POST /images/{name:.*}/push': { resource: 'image', verb: 'export', response: 'stream' },
  'POST /images/{name:.*}/tag': { resource: 'image', verb: 'update' },
  'DELETE /images/{name:.*}': { resource: 'image', verb: 'delete' },
  'GET /distribution/{name:.*}/json': { resource: 'registry', verb: 'read' },
  'POST /commit': { resource: 'image', verb: 'create' },
  'POST /build': { resource: 'image', verb: 'build', response: 'stream' },
  // This endpoint is Ruche's own. A Docker Engine responds with 404.
  'POST /build/chunks': { resource: 'image', verb: 'build' },
  'POST /build/prune': { resource: 'image', verb: 'delete' },
  'POST /build/cancel': { resource: 'image', verb: 'build' },
  'POST /session': { resource: 'image', verb: 'build', response: 'upgrade' },
  'POST /grpc': { resource: 'image', verb: 'build', response: 'upgrade' },
  'GET /volumes': { resource: 'volume', verb: 'list' },
  'GET /volumes/{name:.*}': { resource: 'volume', verb: 'read' },
  'POST /volumes/create': { resource: 'volume', verb: 'create' },
  'POST /volumes/prune': { resource: 'volume', verb: 'delete' },
  'PUT /volumes/{name:.*}': { resource: 'volume', verb: 'update' },
  'DELETE /volumes/{name:.*}': { resource: 'volume', verb: 'delete' },
  'GET /system/df': { resource: 'system', verb: 'read' },
  'POST /auth': { resource: 'registry', verb: 'read' },
  // The remaining paths under these prefixes are never passed to an engine.
  'GET /containers/{path:.*}': { resource: 'container', verb: 'unknown' },
  'POST /containers/{path:.*}': { resource: 'container', verb: 'unknown' },
  'DELETE /containers/{path:.*}': { resource: 'container', verb: 'unknown' },
  'GET /images/{path:.*}': { resource: 'image', verb: 'unknown' },
  'POST /images/{path:.*}': { resource: 'image', verb: 'unknown' },
  'GET /exec/{path:.*}': { resource: 'container', verb: 'unknown' },
  'POST /exec/{path:.*}': { resource: 'container', verb: 'unknown' },
} as const satisfies Readonly<Record<Endpoint, EngineEndpointInfo>>;

export type EngineEndpoint = keyof typeof endpoints;

/** Implements the container, image and volume endpoints: either the embedded engine or a proxy to a Docker Engine. */
export interface EngineBackend {
  /** The `Builder-Version` of the ping: 1 for the classic build API, or 2 for BuildKit. The default is 2. */
  readonly builderVersion?: '1' | '2';
  /** Called once per endpoint when the route table is built. An endpoint without handlers responds with 501. */
  handlersFor(endpoint: EngineEndpoint, info: EngineEndpointInfo): RouteHandlers | undefined;
  /** Serves the engine's local networks. Resolves with the response body, or rejects with the engine's error. */
  requestNetworks?(request: LocalNetworkRequest): Promise<unknown>;
}

/** A request for networks with local scope. */
export interface LocalNetworkRequest {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** The URL-encoded path below `/networks`. */
  readonly path: string;
  /** The query string including its `?`, or an empty string. */
  readonly query: string;
  /** The JSON request body. */
  readonly body: string | undefined;
  readonly apiMinor: number;
  readonly signal: AbortSignal;
}

export type EngineHandlers = Readonly<Partial<Record<EngineEndpoint, Handler>>>;

/** Binds the engine endpoints to a backend. They have no deadline, because a pull or a stop can take very long. */
export function engineRoutes(backend: EngineBackend | undefined): readonly Route[] {
  return (Object.entries(endpoints) as Array<[EngineEndpoint, EngineEndpointInfo]>).map(([endpoint, info]) => {
    const what = `the ${endpoint.includes(' /exec/') ? 'exec' : info.resource} API on this engine`;
    const unsupported = failWith(() => baseError('not-implemented', { what }));
    return {
      ...unboundedRoute(endpoint, info.resource, info.verb, unsupported),
      ...backend?.handlersFor(endpoint, info),
    };
  });
}

/** Reports whether a route is an engine endpoint whose response is not a single document. */
export function isStreamingEndpoint({ method, path }: RouteInfo): boolean {
  const table: Readonly<Record<string, EngineEndpointInfo>> = endpoints;
  return table[`${method} ${path}`]?.response !== undefined;
}
