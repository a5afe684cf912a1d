import type { EngineFilters } from '../../port/volumes.ts';
import { flagOf, hasLabel } from '../filters.ts';
import { volumeError } from './errors.ts';
import { ANONYMOUS_LABEL, isMounted, type VolumeRecord } from './volume-record.ts';

const LIST_FILTERS = ['dangling', 'driver', 'label', 'name'];
const PRUNE_FILTERS = ['all', 'label', 'label!'];

export type VolumeTest = (record: VolumeRecord) => boolean;

/** Which volumes a list shows. `isUsed`: by a container, running or not. */
export function listFilter(filters: EngineFilters, isUsed: VolumeTest): VolumeTest {
  checkNames(filters, LIST_FILTERS);
  const dangling = flagIn(filters, 'dangling');
  const names = filters.get('name') ?? [];
  const drivers = filters.get('driver') ?? [];
  return (record) =>
    (dangling === undefined || dangling === !isUsed(record)) &&
    (names.length === 0 || names.some((name) => matches(record.name, name))) &&
    (drivers.length === 0 || drivers.some((driver) => matches('local', driver))) &&
    (filters.get('label') ?? []).every((label) => hasLabel(record.labels, label));
}

/** Which unused volumes a prune takes: those that nobody has named, with `all` every plain directory. Devices are never pruned. */
export function pruneFilter(filters: EngineFilters): VolumeTest {
  checkNames(filters, PRUNE_FILTERS);
  const takesNamed = flagIn(filters, 'all') ?? false;
  return (record) =>
    !isMounted(record) &&
    (takesNamed || ANONYMOUS_LABEL in record.labels) &&
    (filters.get('label') ?? []).every((label) => hasLabel(record.labels, label)) &&
    !(filters.get('label!') ?? []).some((label) => hasLabel(record.labels, label));
}

/** As Docker looks for names: a part of one, or a regular expression. */
function matches(text: string, pattern: string): boolean {
  if (text.includes(pattern)) return true;
  try {
    return new RegExp(pattern, 'u').test(text);
  } catch {
    // No regular expression, and no part of the text.
    return false;
  }
}

function flagIn(filters: EngineFilters, key: string): boolean | undefined {
  const flag = flagOf(filters.get(key));
  if (flag !== 'invalid') return flag;
  throw volumeError('volume-filter-invalid', { key, value: filters.get(key)?.join(' ') ?? '' });
}

function checkNames(filters: EngineFilters, known: readonly string[]): void {
  for (const key of filters.keys()) if (!known.includes(key)) throw volumeError('volume-filter-unknown', { key });
}
