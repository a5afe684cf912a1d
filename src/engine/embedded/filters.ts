import type { Instant } from '../../base/index.ts';
import { parseUntilFilter } from '../../model/index.ts';

const TRUE_VALUES: readonly string[] = ['1', 't', 'T', 'true', 'TRUE', 'True'];
const FALSE_VALUES: readonly string[] = ['0', 'f', 'F', 'false', 'FALSE', 'False'];

/**
 * Parses a boolean filter. Returns `undefined` if there are no values, and `invalid` if they are not booleans or
 * contradict each other.
 */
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

/**
 * Parses an `until` filter into Unix seconds. Accepts a timestamp, fractional Unix seconds, or a duration before `now`.
 * Returns `undefined` for anything else.
 */
export function parseUntilSeconds(text: string, now: Instant): number | undefined {
  const instant = parseUntilFilter(text, now);
  return instant === undefined ? undefined : instant / 1000;
}
