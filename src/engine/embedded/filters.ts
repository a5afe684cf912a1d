import type { Instant } from '../../base/index.ts';
import { parseUntilFilter } from '../../model/index.ts';

const trueWords: readonly string[] = ['1', 't', 'T', 'true', 'TRUE', 'True'];
const falseWords: readonly string[] = ['0', 'f', 'F', 'false', 'FALSE', 'False'];

/** What a filter that is a flag says: nothing without values, `invalid` when they are no booleans or contradict each other. */
export function flagOf(values: readonly string[] | undefined): boolean | 'invalid' | undefined {
  if (values === undefined || values.length === 0) return undefined;
  if (values.every((value) => trueWords.includes(value))) return true;
  if (values.every((value) => falseWords.includes(value))) return false;
  return 'invalid';
}

/** Whether labels have `name`, or `name=value`. */
export function hasLabel(labels: Readonly<Record<string, string>>, wanted: string): boolean {
  const at = wanted.indexOf('=');
  const name = at < 0 ? wanted : wanted.slice(0, at);
  return Object.hasOwn(labels, name) && (at < 0 || labels[name] === wanted.slice(at + 1));
}

/** Unix seconds of a time, of Unix seconds with a fraction, or of a duration before now; `undefined` for what is none of them. */
export function untilSeconds(text: string, now: Instant): number | undefined {
  const instant = parseUntilFilter(text, now);
  return instant === undefined ? undefined : instant / 1000;
}
