import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { freshView } from '../manager-access.ts';
import { showNetwork } from '../representation.ts';
import { networkFilters, passes } from './filters.ts';
import { listLocal } from './local.ts';
import { isUsed } from './remove.ts';

/** `GET /networks`: those of the swarm where this node is a manager, and those of its own engine. */
export async function listNetworks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = networkFilters(exchange.query);
  const local = await listLocal(ports, exchange);
  if (ports.swarm.manager() === undefined) return json(local);
  const view = await freshView(ports.swarm, exchange.signal);
  const own = [...view.list('network')]
    .filter((network) => passes(filters, network, () => isUsed(view, network)))
    .map((network) => showNetwork(network, exchange.apiMinor));
  return json([...own, ...local]);
}
