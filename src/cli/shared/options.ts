import { InvalidArgumentError, Option } from 'commander';
import { parseDuration, parseWrittenTime } from '../../model/index.ts';
import { cliError } from './errors.ts';

export interface ListFlags {
  readonly quiet?: true;
  readonly json?: true;
}

/** Returns the option that makes a list print one identifier per line, for use in other commands. */
export function quietOption(identifiers: 'names' | 'IDs' = 'names'): Option {
  return new Option('-q, --quiet', `Print only the ${identifiers}`).conflicts('json');
}

/** Collects the values of a repeatable option. */
export function collect(value: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, value];
}

/** Collects the values of a repeatable option that has the form `KEY=VALUE`. */
export function collectLabel(text: string, previous: Readonly<Record<string, string>> = {}): Record<string, string> {
  const at = text.indexOf('=');
  if (at < 1) throw new InvalidArgumentError('Use KEY=VALUE.');
  return { ...previous, [text.slice(0, at)]: text.slice(at + 1) };
}

/** Converts the duration in an option to whole seconds. */
export function parseSeconds(option: string, value: string): number {
  const nanoseconds = parseDuration(value);
  if (nanoseconds === undefined) throw cliError('duration-flag-invalid', { option, value });
  return Math.ceil(nanoseconds / 1e9);
}

/** A time that a server has printed can be slightly ahead of this machine's clock. */
const MAX_LEAD_MS = 60_000;

/** Converts a date, or a duration before now, to RFC 3339. */
export function parseTime(text: string): string {
  const parsed = parseWrittenTime(text, Date.now());
  if (parsed.kind === 'valid') return new Date(parsed.instant).toISOString();
  throw new InvalidArgumentError(`${parsed.reason.replace(/^./, (letter) => letter.toUpperCase())}.`);
}

/** Like `parseTime`, for an option that chooses earlier data. A mistaken date or time zone would otherwise choose the newest. */
export function parsePastTime(text: string): string {
  const time = parseTime(text);
  if (Date.parse(time) > Date.now() + MAX_LEAD_MS) throw new InvalidArgumentError(`${time} is in the future.`);
  return time;
}

export function parseWholeNumber(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError('Use a whole number.');
  return Number(text);
}
