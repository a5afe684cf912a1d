import { formatBytes, messageOf, type RucheError } from '../../base/index.ts';
import { type Json, parseJson } from '../../model/index.ts';
import { apiError } from '../errors.ts';

/** The values of each key in `?filters=`, in the order sent. A key without values matches everything. */
export type Filters = ReadonlyMap<string, readonly string[]>;

type MalformedCode = 'malformed-filters' | 'malformed-service-filters';

const none: Filters = new Map();

/** The size limit for `filters`, in bytes. Docker clients send far less. */
const MAX_FILTER_BYTES = 64 * 1024;

/** The limit on the values of one filter. Each value is compared with every object or event. */
const MAX_FILTER_VALUES = 1_000;

/**
 * Parses the `filters` parameter in the form `{"key":{"value":true}}` or the legacy form `{"key":["value"]}`. As in
 * Docker, the booleans are ignored. Malformed input is rejected with Go's error message for the current form.
 *
 * @param malformed The error code for malformed input. Docker responds with 400 for services and 500 elsewhere.
 */
export function parseFilters(query: URLSearchParams, malformed: MalformedCode = 'malformed-filters'): Filters {
  const text = query.get('filters') ?? '';
  if (text === '') return none;
  if (Buffer.byteLength(text) > MAX_FILTER_BYTES) {
    throw apiError(malformed, { reason: `filters are longer than ${formatBytes(MAX_FILTER_BYTES)}` });
  }
  const parsed = parse(text, malformed);
  if (parsed.kind === 'null') return none;
  if (parsed.kind !== 'object') throw mismatch(malformed, parsed, 'map[string]map[string]bool');
  const isLegacyForm = parsed.members.every(([, values]) => values.kind === 'null' || isStringList(values));
  const filters = new Map(parsed.members.map(([key, values]) => [key, parseValues(values, isLegacyForm, malformed)]));
  for (const [key, values] of filters) {
    if (values.length > MAX_FILTER_VALUES) throw apiError('filter-too-many-values', { key, limit: MAX_FILTER_VALUES });
  }
  return filters;
}

/** Throws if `filters` has a key that is not in `allowed`. */
export function allowKeys(filters: Filters, ...allowed: readonly string[]): void {
  for (const key of filters.keys()) if (!allowed.includes(key)) throw apiError('invalid-filter', { key });
}

/** Returns whether any value of `key` passes `test`, or true if the key has no values. */
export function anyValue(filters: Filters, key: string, test: (value: string) => boolean): boolean {
  const values = filters.get(key);
  return values === undefined || values.length === 0 || values.some(test);
}

/** Returns whether `pattern` is a part of `name`. `^` and `$` anchor it, which is how clients request an exact match. */
export function matchesNamePattern(name: string, pattern: string): boolean {
  return `^${name}$`.includes(pattern);
}

/** The values of a label filter are split once, not once for each object of a list. */
const requiredLabels = new WeakMap<readonly string[], ReadonlyMap<string, string>>();

/**
 * Returns whether `labels` match every value of `key`. `name` requires the label to exist, and `name=value` requires
 * that value. If a name is repeated, the last value wins, as in Swarm.
 */
export function labelsMatch(filters: Filters, key: string, labels: Readonly<Record<string, string>> = {}): boolean {
  const values = filters.get(key);
  if (values === undefined || values.length === 0) return true;
  const required = requiredLabels.get(values) ?? new Map(values.map((value) => splitLabel(value)));
  requiredLabels.set(values, required);
  for (const [name, value] of required) {
    if (!Object.hasOwn(labels, name)) return false;
    if (value !== '' && labels[name] !== value) return false;
  }
  return true;
}

/**
 * Returns whether `labels` match every one of `values`, by the rules that Docker uses for networks and events. Unlike in
 * `labelsMatch`, `name=` requires an empty value, and every value of a repeated name must match.
 */
export function hasAllLabels(values: readonly string[] = [], labels: Readonly<Record<string, string>> = {}): boolean {
  return values.every((text) => {
    const [name, value] = splitLabel(text);
    return Object.hasOwn(labels, name) && (!text.includes('=') || labels[name] === value);
  });
}

function splitLabel(text: string): readonly [string, string] {
  const index = text.indexOf('=');
  return index < 0 ? [text, ''] : [text.slice(0, index), text.slice(index + 1)];
}

function parseValues(values: Json, isLegacyForm: boolean, malformed: MalformedCode): readonly string[] {
  if (values.kind === 'null') return [];
  if (isLegacyForm && values.kind === 'array') return [...new Set(values.items.map(stringValue))];
  if (values.kind !== 'object') throw mismatch(malformed, values, 'map[string]bool');
  for (const [, value] of values.members) {
    if (value.kind !== 'bool' && value.kind !== 'null') throw mismatch(malformed, value, 'bool');
  }
  return [...new Set(values.members.map(([value]) => value))];
}

function isStringList(value: Json): boolean {
  return value.kind === 'array' && value.items.every((item) => item.kind === 'string');
}

function stringValue(value: Json): string {
  return value.kind === 'string' ? value.value : '';
}

function mismatch(malformed: MalformedCode, value: Json, goType: string): RucheError {
  return apiError(malformed, { reason: `json: cannot unmarshal ${value.kind} into Go value of type ${goType}` });
}

function parse(text: string, malformed: MalformedCode): Json {
  try {
    return parseJson(text, 'text');
  } catch (cause) {
    throw apiError(malformed, { reason: messageOf(cause), cause });
  }
}
