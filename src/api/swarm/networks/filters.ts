import { type Network, predefinedNetworks } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import { allowKeys, anyValue, type Filters, labelsMatch, parseFilters } from '../../http/filters.ts';
import type { Shown } from '../representation.ts';
import { givenNetwork } from './attached-network.ts';

const keys = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type'] as const;
const trueWords: readonly string[] = ['1', 'true'];
const falseWords: readonly string[] = ['0', 'false'];

/** The filters of `GET /networks`, checked as Docker does, whoever is asked then. */
export function networkFilters(query: URLSearchParams): Filters {
  const filters = parseFilters(query);
  allowKeys(filters, ...keys);
  for (const value of filters.get('type') ?? [])
    if (value !== 'custom' && value !== 'builtin') throw apiError('network-type-filter', { value });
  const dangling = filters.get('dangling') ?? [];
  if (dangling.some((value) => !trueWords.includes(value) && !falseWords.includes(value)))
    throw apiError('network-dangling-filter');
  return filters;
}

/** Whether a swarm network passes. As the managers of Swarm, by the beginning of its name or id. */
export function passes(filters: Filters, network: Network, isUsed: () => boolean): boolean {
  const { ID, Spec, Allocated } = network;
  return (
    anyValue(filters, 'name', (value) => (Spec.Name ?? '').startsWith(value)) &&
    anyValue(filters, 'id', (value) => ID.startsWith(value)) &&
    anyValue(filters, 'driver', (value) => (Allocated === undefined ? '' : Spec.Driver) === value) &&
    anyValue(filters, 'scope', (value) => value === 'swarm') &&
    anyValue(filters, 'type', (value) => value === 'custom') &&
    anyValue(filters, 'dangling', (value) => trueWords.includes(value) !== isUsed()) &&
    labelsMatch(filters, 'label', Spec.Labels)
  );
}

/** The networks that every node has: of scope swarm, so that services may name them, and in no list. */
export function predefinedShown(name: string): Shown | undefined {
  if (!predefinedNetworks.some((known) => known === name)) return undefined;
  const Labels = { 'com.docker.swarm.predefined': 'true' };
  return {
    ...givenNetwork({ Name: name, Id: name, Scope: 'swarm', Driver: name, ipamDriver: '', Options: null, Labels }),
  };
}
