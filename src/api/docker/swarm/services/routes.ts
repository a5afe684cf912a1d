import { serviceRemoval } from '../../../../control/index.ts';
import { present, type Service, serviceModeKind, withDefaults } from '../../../../model/index.ts';
import { serviceStatus } from '../../../../status/index.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { allowKeys, anyValue, type Filters, labelsMatch, parseFilters } from '../../../http/filters.ts';
import { strictFlag } from '../../../http/query.ts';
import { type ApiResponse, empty, json, list } from '../../../http/response.ts';
import { type Route, route } from '../../../http/route.ts';
import { findObject, findSubject } from '../../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { findPortConflicts } from '../port-conflicts.ts';
import { createService } from './create.ts';
import { updateService } from './update.ts';

/** First API minor version that includes `ServiceStatus`. */
const STATUS_SINCE_MINOR = 41;

/** Routes for `docker service`, except logs. */
export function serviceRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /services', 'service', 'list', (exchange) => listServices(ports, exchange)),
    route('POST /services/create', 'service', 'create', (exchange) => createService(ports, exchange)),
    route('GET /services/{id}', 'service', 'read', (exchange) => inspectService(ports, exchange)),
    route('POST /services/{id}/update', 'service', 'update', (exchange) => updateService(ports, exchange)),
    route('DELETE /services/{id}', 'service', 'delete', (exchange) => deleteService(ports, exchange)),
  ];
}

async function listServices(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = parseFilters(exchange.query, 'malformed-service-filters');
  const withStatus = strictFlag(exchange.query, 'status') && exchange.apiMinor >= STATUS_SINCE_MINOR;
  const view = await consistentView(ports.swarm, exchange.signal);
  const matches = serviceFilter(filters);
  const manager = requireManager(ports.swarm);
  return list(view.list('service'), (service) => {
    if (!matches(service)) return undefined;
    const apiService = present('service', service, exchange.apiMinor);
    // Get a new view for each service, because a long list may yield to other work between items.
    return withStatus ? { ...apiService, ServiceStatus: serviceStatus(manager.view(), service) } : apiService;
  });
}

async function inspectService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const wantsDefaults = strictFlag(exchange.query, 'insertDefaults');
  const view = await consistentView(ports.swarm, exchange.signal);
  const service = findObject(view, 'service', exchange.param('id'));
  const effective = wantsDefaults ? { ...service, Spec: withDefaults(service.Spec) } : service;
  const PortConflicts = findPortConflicts(view)(service);
  const apiService = present('service', effective, exchange.apiMinor);
  return json(PortConflicts.length === 0 ? apiService : { ...apiService, Status: { PortConflicts } });
}

async function deleteService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  await commit(ports.swarm, exchange.signal, 'the service', (view, now) =>
    serviceRemoval(view, findSubject(view, 'service', exchange), now),
  );
  return empty();
}

const filterKeys = ['id', 'name', 'label', 'mode', 'runtime'];

function serviceFilter(filters: Filters): (service: Service) => boolean {
  allowKeys(filters, ...filterKeys);
  const runtimes = filters.get('runtime') ?? [];
  return (service) =>
    anyValue(filters, 'id', (prefix) => service.ID.startsWith(prefix)) &&
    anyValue(filters, 'name', (prefix) => (service.Spec.Name ?? '').startsWith(prefix)) &&
    labelsMatch(filters, 'label', service.Spec.Labels) &&
    anyValue(filters, 'mode', (mode) => serviceModeKind(service.Spec) === mode) &&
    // Only container services are listed unless the `runtime` filter is set.
    (runtimes.length === 0 ? ['container'] : runtimes).includes(service.Spec.TaskTemplate?.Runtime || 'container');
}
