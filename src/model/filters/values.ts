import type { Instant } from '../../base/index.ts';
import { parseUntilFilter } from '../written-time.ts';

const TRUE_VALUES: readonly string[] = ['1', 't', 'T', 'true', 'TRUE', 'True'];
const FALSE_VALUES: readonly string[] = ['0', 'f', 'F', 'false', 'FALSE', 'False'];

/** Parses a boolean filter. Returns `undefined` without values, and `invalid` for malformed or conflicting ones. */
export function parseFlagValues(values: readonly string[] | undefined): boolean | 'invalid' | undefined {
  if (values === undefined || values.length === 0) return undefined;
  if (values.every((value) => TRUE_VALUES.includes(value))) return true;
  if (values.every((value) => FALSE_VALUES.includes(value))) return false;
  return 'invalid';
}

/** Reports whether the labels match a filter of the form `name` or `name=value`. */
export function hasLabel(labels: Readonly<Record<string, string>>, filter: string): boolean {
  const separator = filter.indexOf('=');
  const name = separator < 0 ? filter : filter.slice(0, separator);
  return Object.hasOwn(labels, name) && (separator < 0 || labels[name] === filter.slice(separator + 1));
}

/** Converts an `until` filter (a timestamp, Unix time or duration before `now`) to Unix seconds, if it is valid. */
export function parseUntilSeconds(text: string, now: Instant): number | undefined {
  const instant = parseUntilFilter(text, now);
  return instant === undefined ? undefined : instant / 1000;
}
