import { operations, parseV1Endpoint, type V1Endpoint } from '../../contract/index.ts';
import type { EndpointListener } from '../access/endpoint-listener.ts';
import { readRequest } from '../access/requests.ts';
import type { ChangeHistory } from '../docker/swarm/events/history.ts';
import type { Exchange } from '../http/exchange.ts';
import { json } from '../http/response.ts';
import type { Handler, Route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { credentialHandlers } from './access/credentials.ts';
import { endpointHandlers } from './access/endpoint.ts';
import { loginHandlers } from './access/login.ts';
import { userHandlers } from './access/users.ts';
import { auditHandlers } from './audit/routes.ts';
import { cloneHandlers } from './clones/routes.ts';
import { feedHandlers } from './feed/routes.ts';
import type { Handlers } from './handlers.ts';
import { historyHandlers } from './history/routes.ts';
import { imageHandlers } from './images/routes.ts';
import { ingressHandlers } from './ingress/operations.ts';
import { logSearchHandlers } from './logs/routes.ts';
import { notificationHandlers } from './notifications/routes.ts';
import { openApiDocument } from './openapi.ts';
import { stackOperationHandlers } from './operations/routes.ts';
import { rebalanceHandlers } from './rebalance/routes.ts';
import { registryHandlers } from './registries/routes.ts';
import { rotationHandlers } from './rotation/routes.ts';
import { runHandlers } from './runs/routes.ts';
import { autoscaleHandlers } from './services/autoscale.ts';
import { cronHandlers } from './services/cron.ts';
import { explainHandlers } from './services/explain.ts';
import { placementHandlers } from './services/placement.ts';
import { rolloutHandlers } from './services/rollout.ts';
import { stackHandlers } from './stacks/routes.ts';
import { statusHandlers } from './status/routes.ts';
import { usageHandlers } from './usage/routes.ts';
import { volumeHandlers } from './volumes/routes.ts';
import { whatIfHandlers } from './what-if/routes.ts';

/** Returns the routes of Ruche's own API. */
export function v1Routes(ports: ApiPorts, history: ChangeHistory, endpoint: EndpointListener): readonly Route[] {
  const handlers: Required<Handlers> = {
    'GET /openapi.json': () => json(openApiDocument()),
    ...feedHandlers(ports, history),
    ...statusHandlers(ports),
    ...ingressHandlers(ports),
    ...auditHandlers(ports),
    ...historyHandlers(ports),
    ...stackHandlers(ports),
    ...rotationHandlers(ports),
    ...stackOperationHandlers(ports),
    ...runHandlers(ports),
    ...cloneHandlers(ports),
    ...imageHandlers(ports),
    ...registryHandlers(ports),
    ...notificationHandlers(ports),
    ...volumeHandlers(ports),
    ...explainHandlers(ports),
    ...placementHandlers(ports),
    ...logSearchHandlers(ports),
    ...whatIfHandlers(ports),
    ...rebalanceHandlers(ports),
    ...rolloutHandlers(ports),
    ...cronHandlers(ports),
    ...autoscaleHandlers(ports),
    ...usageHandlers(ports),
    ...endpointHandlers(ports, endpoint),
    ...userHandlers(ports),
    ...credentialHandlers(ports),
    ...loginHandlers(ports),
  };
  return (Object.keys(operations) as V1Endpoint[]).map((endpoint) => {
    const operation = operations[endpoint];
    const [resource, verb] = operation.permission;
    // TypeScript cannot see that the handler and the body belong to the same endpoint.
    const handler = handlers[endpoint] as (exchange: Exchange, body?: unknown) => ReturnType<Handler>;
    const handleWithBody: Handler = async (exchange) => handler(exchange, await readRequest(exchange, endpoint));
    return {
      ...parseV1Endpoint(endpoint),
      resource,
      verb,
      ...('deadline' in operation && { deadline: operation.deadline }),
      handle: 'request' in operation ? handleWithBody : handler,
    };
  });
}
