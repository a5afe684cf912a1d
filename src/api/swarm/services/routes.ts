import { restOf } from '../../../control/index.ts';
import type { Service } from '../../../model/index.ts';
import { serviceModeKind, withDefaults } from '../../../model/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { allowKeys, anyValue, type Filters, labelsMatch, parseFilters } from '../../http/filters.ts';
import { strictFlag } from '../../http/query.ts';
import { type ApiResponse, empty, json, list } from '../../http/response.ts';
import { type Route, route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import { findObject } from '../lookup.ts';
import { commit, freshView, managerOf } from '../manager-access.ts';
import { keptPorts } from '../port-conflicts.ts';
import { showService } from '../representation.ts';
import { createService } from './create.ts';
import { serviceStatus } from './status.ts';
import { updateService } from './update.ts';

/** Clients older than this know no `ServiceStatus`. */
const STATUS_SINCE_MINOR = 41;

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
  const view = await freshView(ports.swarm, exchange.signal);
  const matches = serviceFilter(filters);
  const manager = managerOf(ports.swarm);
  return list(view.list('service'), (service) => {
    if (!matches(service)) return undefined;
    const shown = showService(service, exchange.apiMinor);
    // The view is taken anew: a long list may pause between two services.
    return withStatus ? { ...shown, ServiceStatus: serviceStatus(manager.view(), service) } : shown;
  });
}

async function inspectService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const wantsDefaults = strictFlag(exchange.query, 'insertDefaults');
  const view = await freshView(ports.swarm, exchange.signal);
  const service = findObject(view, 'service', exchange.param('id'));
  const shown = wantsDefaults ? { ...service, Spec: withDefaults(service.Spec) } : service;
  const KeptPorts = keptPorts(view)(service);
  const plain = showService(shown, exchange.apiMinor);
  return json(KeptPorts.length === 0 ? plain : { ...plain, Status: { KeptPorts } });
}

async function deleteService(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  await commit(ports.swarm, exchange.signal, 'the service', (view, now) => {
    const { ID: id, Endpoint, Internal } = findObject(view, 'service', exchange.param('id'));
    const ips = (Endpoint?.VirtualIPs ?? []).map(({ NetworkID, Addr }) => ({ Network: NetworkID, Addresses: [Addr] }));
    const rests = restOf(view, ips, now);
    return {
      // Whoever has addresses leaves them to rest: those that stand here.
      preconditions: [
        Endpoint === undefined
          ? { kind: 'exists', table: 'service', id }
          : { kind: 'revision', table: 'service', id, revision: Internal.Revision },
        ...rests.preconditions,
      ],
      changes: [{ kind: 'remove', table: 'service', id }, ...rests.changes],
    };
  });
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
    // Only containers are listed unless a runtime is asked for.
    (runtimes.length === 0 ? ['container'] : runtimes).includes(runtimeWord(service));
}

function runtimeWord(service: Service): string {
  const runtime = service.Spec.TaskTemplate?.Runtime ?? '';
  return runtime === '' ? 'container' : runtime;
}
