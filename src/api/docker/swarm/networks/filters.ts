import { type Network, predefinedNetworks } from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import {
  allowKeys,
  anyValue,
  type Filters,
  hasAllLabels,
  matchesNamePattern,
  parseFilters,
} from '../../../http/filters.ts';
import type { ApiObject } from '../representation.ts';
import { syntheticNetwork } from './synthetic-network.ts';

const filterKeys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'] as const;
const trueValues: readonly string[] = ['1', 'true'];
const falseValues: readonly string[] = ['0', 'false'];

/** Parses and validates the filters of `GET /networks` as Docker does, for both swarm and local networks. */
export function networkFilters(query: URLSearchParams): Filters {
  const filters = parseFilters(query);
  allowKeys(filters, ...filterKeys);
  for (const value of filters.get('type') ?? [])
    if (value !== 'custom' && value !== 'builtin') throw apiError('network-type-filter', { value });
  const dangling = filters.get('dangling') ?? [];
  if (dangling.length > 1) throw apiError('network-dangling-filter-repeated');
  if (dangling.some((value) => !trueValues.includes(value) && !falseValues.includes(value)))
    throw apiError('network-dangling-filter');
  return filters;
}

/** Reports whether a swarm network matches the filters. As in SwarmKit, IDs match by prefix. */
export function networkMatches(filters: Filters, network: Network, isUsed: () => boolean): boolean {
  const { ID, Spec, Allocated } = network;
  return (
    anyValue(filters, 'name', (value) => matchesNamePattern(Spec.Name ?? '', value)) &&
    anyValue(filters, 'id', (value) => ID.startsWith(value)) &&
    anyValue(filters, 'driver', (value) => (Allocated === undefined ? '' : Spec.Driver) === value) &&
    anyValue(filters, 'scope', (value) => value === 'swarm') &&
    anyValue(filters, 'type', (value) => value === 'custom') &&
    anyValue(filters, 'dangling', (value) => trueValues.includes(value) !== isUsed()) &&
    hasAllLabels(filters.get('label'), Spec.Labels)
  );
}

/** Returns the named predefined network. It has swarm scope so that services can use it, but it is never listed. */
export function findPredefinedNetwork(name: string): ApiObject | undefined {
  if (!predefinedNetworks.some((predefined) => predefined === name)) return undefined;
  const Labels = { 'com.docker.swarm.predefined': 'true' };
  return {
    ...syntheticNetwork({ Name: name, Id: name, Scope: 'swarm', Driver: name, ipamDriver: '', Options: null, Labels }),
  };
}
