import { MAX_SPEC_BYTES, readJsonText } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import { type Route, route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import { freshView } from '../manager-access.ts';
import { showNetwork } from '../representation.ts';
import { createNetwork } from './create.ts';
import { networkFilters, passes } from './filters.ts';
import { findNetwork } from './find.ts';
import { inspectNetwork } from './inspect.ts';
import { askLocal, listLocal, localPath } from './local.ts';
import { deleteNetwork, isUsed, pruneNetworks } from './remove.ts';

/** Networks: those of the swarm, and those that this machine's own engine has beside them. */
export function networkRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /networks', 'network', 'list', (exchange) => listNetworks(ports, exchange)),
    route('POST /networks/create', 'network', 'create', (exchange) => createNetwork(ports, exchange)),
    route('POST /networks/prune', 'network', 'delete', (exchange) => pruneNetworks(ports, exchange)),
    route('GET /networks/{id}', 'network', 'read', (exchange) => inspectNetwork(ports, exchange)),
    route('DELETE /networks/{id}', 'network', 'delete', (exchange) => deleteNetwork(ports, exchange)),
    route('POST /networks/{id}/connect', 'network', 'update', (exchange) => join(ports, exchange, 'connect')),
    route('POST /networks/{id}/disconnect', 'network', 'update', (exchange) => join(ports, exchange, 'disconnect')),
  ];
}

/** Connects a container to a network of its own engine, or takes it off. */
async function join(ports: ApiPorts, exchange: Exchange, how: 'connect' | 'disconnect'): Promise<ApiResponse> {
  const text = await readJsonText(exchange, MAX_SPEC_BYTES);
  const id = exchange.param('id');
  const view = ports.swarm.manager()?.view();
  // The engine knows the cluster's networks by their names.
  const name = (view && findNetwork(view, id)?.Spec.Name) ?? id;
  const path = `${localPath(name)}/${how}`;
  const answer = await askLocal(ports, exchange, { method: 'POST', path, text });
  return answer === undefined ? empty() : json(answer);
}

/** `GET /networks`: those of the swarm where this node is a manager, and those of its own engine. */
async function listNetworks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = networkFilters(exchange.query);
  const local = await listLocal(ports, exchange);
  if (ports.swarm.manager() === undefined) return json(local);
  const view = await freshView(ports.swarm, exchange.signal);
  const own = [...view.list('network')]
    .filter((network) => passes(filters, network, () => isUsed(view, network)))
    .map((network) => showNetwork(network, exchange.apiMinor));
  return json([...own, ...local]);
}
