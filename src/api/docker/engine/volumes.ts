import { baseError } from '../../../base/index.ts';
import type { LocalVolumes } from '../../../engine/index.ts';
import { volumeCreateSchema } from '../../../model/index.ts';
import type { EngineHandlers } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type Filters, parseFilters } from '../../http/filters.ts';
import { flag } from '../../http/query.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import type { Route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';

/** Since API 1.42, `POST /volumes/prune` skips named volumes unless the `all` filter is set. */
const PRUNE_ANONYMOUS_API_MINOR = 42;

const STARTING_PATHS = ['/containers/{id}/start', '/containers/{id}/restart'];

export function volumeHandlers(volumes: LocalVolumes): EngineHandlers {
  return {
    'GET /volumes': ({ query }) => json({ Volumes: volumes.list(parseFilters(query)), Warnings: null }),
    'POST /volumes/create': (exchange) => create(volumes, exchange),
    'POST /volumes/prune': async (exchange) => json(await volumes.prune(pruneFilters(exchange))),
    'GET /volumes/{name:.*}': (exchange) => json(volumes.inspect(exchange.param('name'))),
    'DELETE /volumes/{name:.*}': async (exchange) => {
      await volumes.remove(exchange.param('name'), { force: flag(exchange.query, 'force') });
      return empty(204);
    },
  };
}

/** Keeps a prune and a removal away from required data, and sends the cluster's other data to the trash, on either engine. */
export function withDataProtection({ volumes }: ApiPorts, route: Route): Route {
  if (volumes === undefined || !route.path.startsWith('/volumes/')) return route;
  const prune = async (exchange: Exchange) => {
    const report = await volumes.prune(pruneFilters(exchange), exchange.signal);
    return report === undefined ? await route.handle(exchange) : json(report);
  };
  const remove = async (exchange: Exchange) => {
    const name = exchange.param('name');
    // As in Docker, `force` does not apply to a volume in use.
    if (await volumes.isRequired(name, exchange.signal)) throw apiError('volume-required', { name });
    const isRemoved = await volumes.removeRecorded(name, exchange.signal);
    return isRemoved ? empty(204) : await route.handle(exchange);
  };
  if (route.path === '/volumes/prune') return { ...route, handle: prune };
  return route.method === 'DELETE' ? { ...route, handle: remove } : route;
}

/** Keeps a standalone container from writing to a volume whose data can continue on another node, on either engine. */
export function withWriterCheck({ volumes }: ApiPorts, route: Route): Route {
  if (volumes === undefined || !STARTING_PATHS.includes(route.path)) return route;
  const handle = async (exchange: Exchange) => {
    const reason = await volumes.findStrandedWrites(exchange.param('id'), exchange.signal);
    if (reason !== undefined) throw apiError('volume-writes-stranded', { reason });
    return await route.handle(exchange);
  };
  return { ...route, handle };
}

async function create(volumes: LocalVolumes, exchange: Exchange): Promise<ApiResponse> {
  const request = await readDocument(exchange, volumeCreateSchema, MAX_SPEC_BYTES);
  if (request.ClusterVolumeSpec !== undefined) throw baseError('not-implemented', { what: 'creating cluster volumes' });
  const { Name: name = '', Driver: driver = '', DriverOpts: options = {}, Labels: labels = {} } = request;
  return json(await volumes.create({ name, driver, options, labels }), 201);
}

function pruneFilters({ query, apiMinor }: Exchange): Filters {
  const filters = parseFilters(query);
  if (apiMinor >= PRUNE_ANONYMOUS_API_MINOR) return filters;
  if (filters.has('all')) throw apiError('invalid-filter', { key: 'all' });
  return new Map([...filters, ['all', ['true']]]);
}
