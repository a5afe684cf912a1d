import { type Instant, RucheError, wallTime } from '../../../../base/index.ts';
import { controlError, unusedNetworkRemoval } from '../../../../control/index.ts';
import { type Network, parseInstant, parseUntilFilter } from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { allowKeys, type Filters, hasAllLabels, parseFilters } from '../../../http/filters.ts';
import { type ApiResponse, empty, json } from '../../../http/response.ts';
import { findNetwork } from '../../../lookup/networks.ts';
import { commit } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { callLocalEngine, findLocal, localPath } from './local.ts';

/** Docker's built-in networks, which cannot be removed. */
const builtIn = new Set(['bridge', 'host', 'none']);

export async function deleteNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const id = exchange.param('id');
  if (builtIn.has(id)) throw apiError('network-predefined', { name: id });
  const view = ports.swarm.manager()?.view();
  if (view !== undefined && findNetwork(view, id) !== undefined) {
    await commit(ports.swarm, exchange.signal, 'the network', (currentView, now) => {
      const network = findNetwork(currentView, id);
      if (network === undefined) throw controlError('object-not-found', { object: 'network', id });
      exchange.subject = { id: network.ID, name: network.Spec.Name };
      return unusedNetworkRemoval(currentView, network, now);
    });
    return empty(204);
  }
  if ((await findLocal(ports, exchange, id)) === undefined)
    throw controlError('object-not-found', { object: 'network', id });
  await callLocalEngine(ports, exchange, { method: 'DELETE', path: localPath(id) });
  return empty(204);
}

/** Removes unused swarm networks, except ingress, and then prunes the local engine's networks. */
export async function pruneNetworks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = parseFilters(exchange.query);
  allowKeys(filters, 'label', 'label!', 'until');
  const removed: string[] = [];
  const view = ports.swarm.manager()?.view();
  const before = pruneCutoff(filters, wallTime(ports.clock));
  for (const network of view === undefined ? [] : [...view.list('network')]) {
    if (network.Spec.Ingress === true || !matchesLabelFilters(filters, network)) continue;
    if ((parseInstant(network.CreatedAt) ?? 0) >= before) continue;
    if (await removeUnused(ports, exchange, network)) removed.push(network.Spec.Name ?? network.ID);
  }
  if (ports.engine?.requestNetworks !== undefined) {
    const query = exchange.query.toString();
    const response = await callLocalEngine(ports, exchange, {
      method: 'POST',
      path: '/prune',
      query: query && `?${query}`,
    });
    // The cast follows the Engine API format.
    removed.push(...((response as { readonly NetworksDeleted?: readonly string[] | null }).NetworksDeleted ?? []));
  }
  return json({ NetworksDeleted: removed.length === 0 ? null : removed });
}

async function removeUnused(ports: ApiPorts, exchange: Exchange, { ID }: Network): Promise<boolean> {
  try {
    await commit(ports.swarm, exchange.signal, 'the network', (view, now) => {
      const network = view.get('network', ID);
      if (network === undefined) throw controlError('object-not-found', { object: 'network', id: ID });
      return unusedNetworkRemoval(view, network, now);
    });
    return true;
  } catch (error) {
    // Skip networks that are in use or were removed concurrently.
    if (error instanceof RucheError && (error.code === 'network-in-use' || error.code === 'object-not-found'))
      return false;
    throw error;
  }
}

/** Only networks older than the result are pruned. `until` is a timestamp, Unix seconds, or a duration before now. */
export function pruneCutoff(filters: Filters, now: Instant): Instant {
  const [text] = filters.get('until') ?? [];
  if (text === undefined) return Number.POSITIVE_INFINITY;
  const limit = parseUntilFilter(text, now);
  if (limit === undefined) throw apiError('network-until-filter', { value: text });
  return limit;
}

/** As in Docker, `label!` spares a network only if the network has all of those labels. */
export function matchesLabelFilters(filters: Filters, { Spec }: Pick<Network, 'Spec'>): boolean {
  const notLabels = filters.get('label!') ?? [];
  return (
    hasAllLabels(filters.get('label'), Spec.Labels) && !(notLabels.length > 0 && hasAllLabels(notLabels, Spec.Labels))
  );
}
