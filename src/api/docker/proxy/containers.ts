import { getField, parseExact } from '../../../engine/docker/index.ts';
import { parseFlagValues } from '../../../model/filters/index.ts';
import { encodeJson, TASK_ID_LABEL } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { parseFilters } from '../../http/filters.ts';
import type { ClusterNetworkIds } from './cluster-network-ids.ts';
import type { Translation } from './translation.ts';

/** The query to send to the engine, and the change to apply to its successful response. */
export interface ContainerRead {
  readonly query: string;
  rewrite(json: string): Promise<string>;
}

/**
 * Adapts a request to list or inspect containers, or returns `undefined` for any other request. The engine is not in a
 * swarm, so it does not know which containers are tasks or which IDs the cluster's networks have.
 */
export async function adaptContainerRead(
  { endpoint }: Translation,
  query: string,
  networkIds: ClusterNetworkIds,
  signal: AbortSignal,
): Promise<ContainerRead | undefined> {
  const rewrite = (json: string) => networkIds.toClusterIds(json, signal);
  if (endpoint === 'GET /containers/{id}/json') return { query, rewrite };
  if (endpoint !== 'GET /containers/json') return undefined;

  const params = new URLSearchParams(query);
  const { 'is-task': taskValues = [], ...filters } = Object.fromEntries(parseFilters(params));
  const { network = [] } = filters;
  if (taskValues.length === 0 && network.length === 0) return { query, rewrite };
  const isTask = parseFlagValues(taskValues);
  if (isTask === 'invalid') throw apiError('invalid-filter', { key: `is-task=[${taskValues.join(' ')}]` });
  if (network.length > 0) filters.network = [...network, ...(await networkIds.toEngineIds(network, signal))];
  params.set('filters', JSON.stringify(filters));
  if (isTask === undefined) return { query: params.toString(), rewrite };

  // The engine cannot filter by a missing label, so the proxy filters the list and then applies the limit.
  const limit = Number(params.get('limit'));
  if (Number.isInteger(limit) && limit > 0) {
    params.delete('limit');
    params.set('all', '1');
  }
  const select = (json: string) =>
    (parseExact(json) as readonly unknown[]) // The Engine API defines this shape.
      .filter((container) => (getField(getField(container, 'Labels'), TASK_ID_LABEL) !== undefined) === isTask)
      .slice(0, limit > 0 ? limit : undefined);
  return { query: params.toString(), rewrite: (json) => rewrite(`${encodeJson(select(json))}\n`) };
}
