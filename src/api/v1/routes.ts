import type { EndpointListener } from '../access/endpoint-listener.ts';
import type { ChangeHistory } from '../docker/swarm/events/history.ts';
import { json } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { credentialOperations } from './access/credentials.ts';
import { endpointOperations } from './access/endpoint.ts';
import { loginOperations } from './access/login.ts';
import { userOperations } from './access/users.ts';
import { auditOperation } from './audit/routes.ts';
import { feedOperation } from './feed/routes.ts';
import { historyOperation } from './history/routes.ts';
import { imageOperations } from './images/routes.ts';
import { certificateRenewalOperation, ingressOperation } from './ingress/operations.ts';
import { logSearchOperation } from './logs/routes.ts';
import { notificationOperations } from './notifications/routes.ts';
import { type Operation, openApiDocument } from './openapi.ts';
import { rebalanceOperations } from './rebalance/routes.ts';
import { registryOperations } from './registries/routes.ts';
import { rotationOperations } from './rotation/routes.ts';
import { runOperations } from './runs/routes.ts';
import { autoscaleOperation } from './services/autoscale.ts';
import { cronOperations } from './services/cron.ts';
import { explainOperations } from './services/explain.ts';
import { placementOperations } from './services/placement.ts';
import { rolloutOperations } from './services/rollout.ts';
import { stackOperations } from './stacks/routes.ts';
import { statusOperation } from './status/routes.ts';
import { usageOperations } from './usage/routes.ts';
import { volumeOperations } from './volumes/routes.ts';
import { whatIfOperations } from './what-if/routes.ts';

/** Returns the routes of Ruche's own API. */
export function v1Routes(ports: ApiPorts, history: ChangeHistory, endpoint: EndpointListener): readonly Route[] {
  const operations: readonly Operation[] = [
    {
      id: 'getOpenApi',
      summary: 'Get this description',
      route: route('GET /ruche/v1/openapi.json', 'system', 'read', () => json(openApiDocument(operations))),
      response: { type: 'object' },
    },
    feedOperation(ports, history),
    statusOperation(ports),
    ingressOperation(ports),
    certificateRenewalOperation(ports),
    auditOperation(ports),
    historyOperation(ports),
    ...stackOperations(ports),
    ...rotationOperations(ports),
    ...runOperations(ports),
    ...imageOperations(ports),
    ...registryOperations(ports),
    ...notificationOperations(ports),
    ...volumeOperations(ports),
    ...explainOperations(ports),
    ...placementOperations(ports),
    logSearchOperation(ports),
    ...whatIfOperations(ports),
    ...rebalanceOperations(ports),
    ...rolloutOperations(ports),
    ...cronOperations(ports),
    autoscaleOperation(ports),
    ...usageOperations(ports),
    ...endpointOperations(ports, endpoint),
    ...userOperations(ports),
    ...credentialOperations(ports),
    ...loginOperations(ports),
  ];
  return operations.map((operation) => operation.route);
}
