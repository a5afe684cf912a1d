import type { Integer } from './json/schema.ts';

const NANOSECONDS_PER_MS = 1_000_000;
const SECOND = 1_000_000_000n;
const MINUTE = 60n * SECOND;
const HOUR = 60n * MINUTE;

/** Converts nanoseconds to fractional milliseconds. */
export function nanosToMs(nanoseconds: Integer): number {
  return Number(nanoseconds) / NANOSECONDS_PER_MS;
}

/** Converts milliseconds to whole nanoseconds. */
export function msToNanos(ms: number): number {
  return Math.round(ms * NANOSECONDS_PER_MS);
}

/**
 * Go uses the non-ASCII micro sign. It is escaped here because a single such character in a regular expression would
 * double the memory that the bundle's source uses.
 */
const MICROSECONDS = '\u00b5s';
const UNIT_NANOSECONDS: Readonly<Record<string, number>> = {
  ns: 1,
  us: 1e3,
  [MICROSECONDS]: 1e3,
  ms: 1e6,
  s: 1e9,
  m: 60e9,
  h: 3600e9,
  d: 24 * 3600e9,
  w: 7 * 24 * 3600e9,
};
/** An amount and its unit. */
const TERM = /(\d+(?:\.\d*)?|\.\d+)(ns|us|\u00b5s|ms|s|m|h|d|w)/gy;
/** The limit of Go, which is about 292 years. Above 104 days, a number is no longer exact to the nanosecond. */
const MAX_NANOSECONDS = 2 ** 63;

/**
 * Parses a duration such as `1m30s`, `1.5h` or `7d` into nanoseconds. The syntax is that of Compose, which adds days and weeks
 * to Go's. Returns `undefined` if it is invalid.
 */
export function parseDuration(text: string): number | undefined {
  if (text === '0') return 0;
  let nanoseconds = 0;
  let length = 0;
  for (const [term, amount, unit = ''] of text.matchAll(TERM)) {
    nanoseconds += Number(amount) * (UNIT_NANOSECONDS[unit] ?? Number.NaN);
    length += term.length;
  }
  const isValid = length > 0 && length === text.length && nanoseconds < MAX_NANOSECONDS;
  return isValid ? Math.round(nanoseconds) : undefined;
}

/** Formats nanoseconds as Go does: `1h0m0s`, `1.5s`, `2ms`, `0s`. */
export function formatDuration(duration: Integer): string {
  const value = BigInt(duration);
  if (value === 0n) return '0s';
  const size = value < 0n ? -value : value;
  const sign = value < 0n ? '-' : '';
  if (size < SECOND) return sign + subsecond(size);
  const hours = size / HOUR;
  const minutes = (size % HOUR) / MINUTE;
  const seconds = `${decimal(size % MINUTE, SECOND)}s`;
  if (hours > 0n) return `${sign}${hours}h${minutes}m${seconds}`;
  return minutes > 0n ? `${sign}${minutes}m${seconds}` : sign + seconds;
}

function subsecond(size: bigint): string {
  if (size < 1_000n) return `${size}ns`;
  return size < 1_000_000n ? `${decimal(size, 1_000n)}${MICROSECONDS}` : `${decimal(size, 1_000_000n)}ms`;
}

/** Formats `value / unit` as a decimal without rounding or trailing zeros. */
function decimal(value: bigint, unit: bigint): string {
  const fraction = (value % unit)
    .toString()
    .padStart(unit.toString().length - 1, '0')
    .replace(/0+$/, '');
  return fraction === '' ? `${value / unit}` : `${value / unit}.${fraction}`;
}
