import { hasLabel, PatternMatcher, type PatternTest, parseFlagValues } from '../../../model/filters/index.ts';
import type { EngineFilters } from '../../interface/volumes.ts';
import { volumeError } from './errors.ts';
import { ANONYMOUS_LABEL, isPlainDirectory, type VolumeRecord } from './volume-record.ts';

const LIST_FILTERS = ['dangling', 'driver', 'label', 'name'];
const PRUNE_FILTERS = ['all', 'label', 'label!'];

export type VolumePredicate = (record: VolumeRecord) => boolean;

/** Builds the predicate for listing volumes. `isUsed` reports whether any container, running or not, uses a volume. */
export function listFilter(filters: EngineFilters, isUsed: VolumePredicate): VolumePredicate {
  validateFilterNames(filters, LIST_FILTERS);
  const dangling = parseBooleanFilter(filters, 'dangling');
  const matcher = new PatternMatcher();
  const names = (filters.get('name') ?? []).map((pattern) => nameTest(pattern, matcher));
  const drivers = (filters.get('driver') ?? []).map((pattern) => nameTest(pattern, matcher));
  return (record) =>
    (dangling === undefined || dangling === !isUsed(record)) &&
    (names.length === 0 || names.some((matches) => matches(record.name))) &&
    (drivers.length === 0 || drivers.some((matches) => matches(record.driver ?? 'local'))) &&
    (filters.get('label') ?? []).every((label) => hasLabel(record.labels, label));
}

/**
 * Builds the predicate for pruning unused volumes. It matches anonymous volumes, and named ones too with `all`. Volumes
 * backed by a device or a plugin are never pruned.
 */
export function pruneFilter(filters: EngineFilters): VolumePredicate {
  validateFilterNames(filters, PRUNE_FILTERS);
  const includesNamed = parseBooleanFilter(filters, 'all') ?? false;
  return (record) =>
    isPlainDirectory(record) &&
    (includesNamed || ANONYMOUS_LABEL in record.labels) &&
    (filters.get('label') ?? []).every((label) => hasLabel(record.labels, label)) &&
    !(filters.get('label!') ?? []).some((label) => hasLabel(record.labels, label));
}

/** Matches a name by substring or regular expression, as Docker does. */
function nameTest(pattern: string, matcher: PatternMatcher): PatternTest {
  const matches = matcher.compile(pattern);
  return (text) => text.includes(pattern) || matches?.(text) === true;
}

function parseBooleanFilter(filters: EngineFilters, key: string): boolean | undefined {
  const flag = parseFlagValues(filters.get(key));
  if (flag !== 'invalid') return flag;
  throw volumeError('volume-filter-invalid', { key, value: filters.get(key)?.join(' ') ?? '' });
}

function validateFilterNames(filters: EngineFilters, allowed: readonly string[]): void {
  for (const key of filters.keys()) if (!allowed.includes(key)) throw volumeError('volume-filter-unknown', { key });
}
