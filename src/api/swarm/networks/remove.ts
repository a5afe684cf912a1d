import { type Instant, RucheError } from '../../../base/index.ts';
import { controlError, networkRemoval, taskInTheWay } from '../../../control/index.ts';
import { INGRESS, instantOf, type Network, parseUntilFilter } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { allowKeys, type Filters, labelsMatch, parseFilters } from '../../http/filters.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import type { ApiPorts } from '../../ports.ts';
import { commit, managerOf } from '../manager-access.ts';
import { findNetwork } from './find.ts';
import { askLocal, findLocal, localPath } from './local.ts';

/** Docker's own, which no one can remove. */
const builtIn = new Set(['bridge', 'host', 'none']);

/** `DELETE /networks/{id}` */
export async function deleteNetwork(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const id = exchange.param('id');
  if (builtIn.has(id)) throw apiError('network-predefined', { name: id });
  const view = ports.swarm.manager()?.view();
  if (view !== undefined && findNetwork(view, id) !== undefined) {
    await commit(ports.swarm, exchange.signal, 'the network', (fresh, now) => {
      const network = findNetwork(fresh, id);
      if (network === undefined) throw controlError('object-not-found', { object: 'network', id });
      return removal(fresh, network, now);
    });
    return empty(204);
  }
  if ((await findLocal(ports, exchange, id)) === undefined)
    throw controlError('object-not-found', { object: 'network', id });
  await askLocal(ports, exchange, { method: 'DELETE', path: localPath(id) });
  return empty(204);
}

/** Removes a network; refuses one that a service or task still uses. */
function removal(view: View, network: Network, now: Instant): Transaction {
  const user = userOf(view, network);
  if (user !== undefined) throw user;
  return networkRemoval(view, network, now);
}

/** Who uses a network, as the refusal of its removal. */
function userOf(view: View, network: Network): RucheError | undefined {
  if (network.Spec.Ingress === true) {
    for (const { ServiceID, SpecVersion } of view.find('template', 'network', INGRESS))
      if (view.get('service', ServiceID)?.Internal.SpecVersion === SpecVersion)
        return apiError('ingress-in-use', { service: ServiceID });
  }
  for (const { ID } of view.find('service', 'network', network.ID))
    return apiError('network-in-use', { id: network.ID, user: 'service', by: ID });
  const task = taskInTheWay(view, network);
  return task && apiError('network-in-use', { id: network.ID, user: 'task', by: task.ID });
}

export function isUsed(view: View, network: Network): boolean {
  return userOf(view, network) !== undefined;
}

/** `POST /networks/prune`: the swarm's networks that nothing uses, but for that of published ports, and the engine's. */
export async function pruneNetworks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = parseFilters(exchange.query);
  allowKeys(filters, 'label', 'label!', 'until');
  const removed: string[] = [];
  const view = ports.swarm.manager() === undefined ? undefined : managerOf(ports.swarm).view();
  const before = pruneLimit(filters, ports.clock.now());
  for (const network of view === undefined ? [] : [...view.list('network')]) {
    if (network.Spec.Ingress === true || !isWanted(filters, network)) continue;
    if ((instantOf(network.CreatedAt) ?? 0) >= before) continue;
    if (await removeUnused(ports, exchange, network)) removed.push(network.Spec.Name ?? network.ID);
  }
  if (ports.engine?.askNetworks !== undefined) {
    const query = exchange.query.toString();
    const answer = await askLocal(ports, exchange, { method: 'POST', path: '/prune', query: query && `?${query}` });
    // The Engine API's own shape.
    removed.push(...((answer as { readonly NetworksDeleted?: readonly string[] | null }).NetworksDeleted ?? []));
  }
  return json({ NetworksDeleted: removed.length === 0 ? null : removed });
}

async function removeUnused(ports: ApiPorts, exchange: Exchange, { ID }: Network): Promise<boolean> {
  try {
    await commit(ports.swarm, exchange.signal, 'the network', (view, now) => {
      const network = view.get('network', ID);
      if (network === undefined) throw controlError('object-not-found', { object: 'network', id: ID });
      return removal(view, network, now);
    });
    return true;
  } catch (error) {
    // What is used, or was removed by somebody else meanwhile, is left out.
    if (error instanceof RucheError && (error.code === 'network-in-use' || error.code === 'object-not-found'))
      return false;
    throw error;
  }
}

/** Only what was made before this goes, ms: a time, Unix seconds, or a duration before now. */
function pruneLimit(filters: Filters, now: Instant): Instant {
  const [text] = filters.get('until') ?? [];
  if (text === undefined) return Number.POSITIVE_INFINITY;
  const limit = parseUntilFilter(text, now);
  if (limit === undefined) throw apiError('network-until-filter', { value: text });
  return limit;
}

function isWanted(filters: Filters, { Spec }: Network): boolean {
  const notLabels = filters.get('label!') ?? [];
  const hasLabel = (value: string) => labelsMatch(new Map([['label', [value]]]), 'label', Spec.Labels);
  return labelsMatch(filters, 'label', Spec.Labels) && !notLabels.some(hasLabel);
}
