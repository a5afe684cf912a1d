import { isNetworkUsed } from '../../../../control/index.ts';
import { present } from '../../../../model/index.ts';
import { MAX_SPEC_BYTES, readJsonText } from '../../../http/body.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { type ApiResponse, empty, json } from '../../../http/response.ts';
import { type Route, route } from '../../../http/route.ts';
import { findNetwork } from '../../../lookup/networks.ts';
import { latestView } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { createNetwork } from './create.ts';
import { networkFilters, networkMatches } from './filters.ts';
import { inspectNetwork } from './inspect.ts';
import { callLocalEngine, listLocal, localPath } from './local.ts';
import { deleteNetwork, pruneNetworks } from './remove.ts';

/** Routes for swarm networks and for the local engine's networks. */
export function networkRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /networks', 'network', 'list', (exchange) => listNetworks(ports, exchange)),
    route('POST /networks/create', 'network', 'create', (exchange) => createNetwork(ports, exchange)),
    route('POST /networks/prune', 'network', 'delete', (exchange) => pruneNetworks(ports, exchange)),
    route('GET /networks/{id}', 'network', 'read', (exchange) => inspectNetwork(ports, exchange)),
    route('DELETE /networks/{id}', 'network', 'delete', (exchange) => deleteNetwork(ports, exchange)),
    route('POST /networks/{id}/connect', 'network', 'update', (exchange) =>
      changeConnection(ports, exchange, 'connect'),
    ),
    route('POST /networks/{id}/disconnect', 'network', 'update', (exchange) =>
      changeConnection(ports, exchange, 'disconnect'),
    ),
  ];
}

/** Connects a container to a network, or disconnects it, through the local engine. */
async function changeConnection(
  ports: ApiPorts,
  exchange: Exchange,
  action: 'connect' | 'disconnect',
): Promise<ApiResponse> {
  const text = await readJsonText(exchange, MAX_SPEC_BYTES);
  const id = exchange.param('id');
  const view = ports.swarm.manager()?.view();
  // The engine identifies swarm networks by name.
  const network = view && findNetwork(view, id);
  const name = network?.Spec.Name ?? id;
  exchange.subject = { id: network?.ID, name };
  const path = `${localPath(name)}/${action}`;
  const response = await callLocalEngine(ports, exchange, { method: 'POST', path, text });
  return response === undefined ? empty() : json(response);
}

/** `GET /networks`: lists the local engine's networks and, on a manager, the swarm networks. */
async function listNetworks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = networkFilters(exchange.query);
  const local = await listLocal(ports, exchange);
  if (ports.swarm.manager() === undefined) return json(local);
  const view = await latestView(ports.swarm, exchange.signal);
  const swarmNetworks = [...view.list('network')]
    .filter((network) => networkMatches(filters, network, () => isNetworkUsed(view, network)))
    .map((network) => present('network', network, exchange.apiMinor));
  return json([...swarmNetworks, ...local]);
}
