import { engineError } from '../../engine/index.ts';
import { encodeJson, execCreateSchema } from '../../model/index.ts';
import { isStreamingEndpoint } from '../engine-routes.ts';
import { apiError } from '../errors.ts';
import { MAX_SPEC_BYTES, readDocument, readObject } from '../http/body.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiResponse } from '../http/response.ts';
import { failWith, type Handler, type Route, unboundedRoute } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { findObject } from '../swarm/lookup.ts';
import { requireManager } from '../swarm/manager-access.ts';
import { bridge } from './bridge.ts';
import { forward } from './forward.ts';
import { type ContainerLocator, subjectOf } from './locator.ts';

/** Makes a route for containers, exec instances or volumes work for all nodes. Other routes are unchanged. */
export function withRemoteTasks(ports: ApiPorts, locator: ContainerLocator, route: Route): Route {
  if (route.resource === 'volume') return withNodeParameter(ports, route);
  const subject = subjectOf(route);
  if (subject === undefined) return route;
  const isStream = isStreamingEndpoint(route);

  const serve = async (exchange: Exchange, handleLocally: Handler, upgradeBody?: Buffer): Promise<ApiResponse> => {
    // An engine's decoder may read other values from the same text, so it gets those that were authorized and audited.
    if (route.path === '/containers/{id}/exec' && exchange.hasBody)
      exchange.replaceBody(encodeJson(await readDocument(exchange, execCreateSchema, MAX_SPEC_BYTES)));
    const location = await locator.locate(exchange);
    if (location === undefined) return handleLocally(exchange);
    // The docker CLI requests the exit code when the stream ends. It must not report success for truncated output.
    if (location.failure !== undefined) throw location.failure;
    if (subject === 'container') exchange.replaceParam('id', location.container);
    const onStreamEnd = (failure: Error | undefined) => {
      if (subject === 'exec') locator.rememberExec(exchange.param('id'), { ...location, ...(failure && { failure }) });
    };
    const response = await (location.remoteNode === undefined
      ? handleLocally(exchange)
      : forward(ports, location.remoteNode, exchange, { isStream, upgradeBody, onStreamEnd }));
    if (route.path === '/containers/{id}/exec' && response.status === 201) {
      const id = createdId(response);
      if (!/^[0-9a-f]{64}$/.test(id) || locator.hasExec(id)) throw apiError('exec-id-invalid');
      locator.rememberExec(id, { ...location, ...(exchange.identity && { userId: exchange.identity.user.ID }) });
    }
    return response;
  };

  const { handle, upgrade } = route;
  return {
    ...route,
    handle: (exchange) => serve(exchange, handle),
    ...(upgrade && { upgrade: (exchange, body) => serve(exchange, () => upgrade(exchange, body), body) }),
  };
}

/** Sends a request to the node that its `node` parameter names. */
function withNodeParameter(ports: ApiPorts, route: Route): Route {
  const handle: Handler = (exchange) => {
    const reference = exchange.query.get('node');
    if (reference === null || exchange.caller.kind === 'node') return route.handle(exchange);
    const { ID } = findObject(requireManager(ports.swarm).view(), 'node', reference);
    const membership = ports.swarm.membership();
    if ('nodeId' in membership && membership.nodeId === ID) return route.handle(exchange);
    return forward(ports, ID, exchange, { isStream: false, upgradeBody: undefined, onStreamEnd: () => undefined });
  };
  return { ...route, handle };
}

function createdId(response: ApiResponse): string {
  if (response.kind === 'bytes') return String(readObject(response.body).Id);
  return response.kind === 'json' ? (response.body as { readonly Id: string }).Id : ''; // The Engine API defines this shape.
}

/** Upgrades the connection to a raw stream to the TCP port of a container that the `port` parameter names. */
export function portForwardRoute({ containers }: ApiPorts): Route {
  const invalid = () => apiError('port-forward-invalid');
  return {
    ...unboundedRoute('POST /ruche/containers/{id}/port-forward', 'container', 'exec', failWith(invalid)),
    async upgrade(exchange) {
      const port = Number(exchange.query.get('port'));
      if (!Number.isInteger(port) || port < 1 || port > 65_535) throw invalid();
      const id = exchange.param('id');
      const container = await containers?.inspect(id, exchange.signal);
      if (containers === undefined || container === undefined) throw engineError('api-no-such-container', { id });
      return bridge(exchange, await containers.connect(container, port));
    },
  };
}
