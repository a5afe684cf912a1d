import { engineError } from '../../../engine/index.ts';
import { encodeJson, execCreateSchema } from '../../../model/index.ts';
import { principalOf } from '../../access/identity.ts';
import { checkPreviewEnabled } from '../../access/preview-rules.ts';
import { isStreamingEndpoint } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument, readObject } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiResponse } from '../../http/response.ts';
import { failWith, type Handler, type Route, unboundedRoute } from '../../http/route.ts';
import type { ExecRegistry } from '../../lookup/execs.ts';
import type { ContainerLocation } from '../../lookup/location.ts';
import { type ContainerLocator, subjectOf } from '../../lookup/locator.ts';
import { findObject } from '../../lookup/objects.ts';
import { requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { bridge } from './bridge.ts';
import { forward } from './forward.ts';

/** The routes that start an exec instance: Docker's raw stream, and the WebSocket of the dashboard's terminal. */
const EXEC_START_PATHS: ReadonlySet<string> = new Set(['/exec/{id}/start', '/exec/{id}/ws']);

/** The requests through which a client can run its own code in a container. */
const INPUT_ENDPOINTS: ReadonlySet<string> = new Set([
  'POST /containers/{id}/exec',
  'POST /containers/{id}/attach',
  'GET /containers/{id}/attach/ws',
  'PUT /containers/{id}/archive',
]);

function checkTaskAcceptsInput({ swarm }: ApiPorts, location: ContainerLocation | undefined): void {
  const view = swarm.manager()?.view();
  const service = view?.get('service', location?.task?.serviceId ?? '');
  if (view !== undefined && service !== undefined) checkPreviewEnabled(view, service);
}

/** Makes a route for containers, exec instances or volumes work for all nodes. Other routes are unchanged. */
export function withRemoteTasks(ports: ApiPorts, locator: ContainerLocator, route: Route): Route {
  if (route.resource === 'volume') return withNodeParameter(ports, route);
  const subject = subjectOf(route);
  if (subject === undefined) return route;
  const isStream = isStreamingEndpoint(route);
  const { execs } = locator;

  const serve = async (exchange: Exchange, handleLocally: Handler, upgradeBody?: Buffer): Promise<ApiResponse> => {
    // An engine's decoder may read other values from the same text, so it gets those that were authorized and audited.
    if (route.path === '/containers/{id}/exec' && exchange.hasBody)
      exchange.replaceBody(encodeJson(await readDocument(exchange, execCreateSchema, MAX_SPEC_BYTES)));
    const location = await locator.locate(exchange);
    if (INPUT_ENDPOINTS.has(`${route.method} ${route.path}`)) checkTaskAcceptsInput(ports, location);
    const id = exchange.param('id');
    // The docker CLI requests the exit code when the stream ends. It must not report success for truncated output.
    const failure = location && subject === 'exec' ? execs.failureOf(id) : undefined;
    if (failure !== undefined) throw failure;
    if (location !== undefined && subject === 'container') exchange.replaceParam('id', location.container);
    const onStreamEnd = (error: Error | undefined) => {
      if (subject === 'exec' && error !== undefined) execs.recordFailure(id, error);
    };
    const response = await (location?.remoteNode === undefined
      ? handleLocally(exchange)
      : forward(ports, location.remoteNode, exchange, { isStream, upgradeBody, onStreamEnd }));
    return response.status < 300 ? trackExec(execs, exchange, location, response) : response;
  };

  const { handle, upgrade } = route;
  return {
    ...route,
    handle: (exchange) => serve(exchange, handle),
    ...(upgrade && { upgrade: (exchange, body) => serve(exchange, () => upgrade(exchange, body), body) }),
  };
}

/** Follows an exec instance through the successful responses that create, start and inspect it. */
async function trackExec(
  execs: ExecRegistry,
  exchange: Exchange,
  location: ContainerLocation | undefined,
  response: ApiResponse,
): Promise<ApiResponse> {
  const { route, identity, caller } = exchange;
  const id = exchange.param('id');
  if (caller.kind === 'node') return response;
  if (route.path === '/exec/{id}/json' && !execs.isStartedHere(id)) {
    const { Running, ExitCode } = documentOf(response);
    const isUnstarted = Running === false && ExitCode === null;
    if (!isUnstarted) await execs.confirmOutput(id, exchange.signal);
  }
  if (route.path === '/containers/{id}/exec' && location !== undefined)
    execs.add(String(documentOf(response).Id), { ...location, ...(identity && { principal: principalOf(identity) }) });
  return EXEC_START_PATHS.has(route.path) ? execs.recordStart(id, response) : response;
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

function documentOf(response: ApiResponse): Readonly<Record<string, unknown>> {
  if (response.kind === 'bytes') return readObject(response.body);
  return response.kind === 'json' ? { ...(response.body as object) } : {}; // The Engine API responds with objects.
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
