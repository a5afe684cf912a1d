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
};

/** Parses a Go duration such as `1m30s` or `1.5h` into nanoseconds. Returns `undefined` if it is invalid. */
export function parseDuration(text: string): number | undefined {
  if (text === '0') return 0;
  if (!/^(?:\d+(?:\.\d*)?(?:ns|us|\u00b5s|ms|s|m|h))+$/.test(text)) return undefined;
  let nanoseconds = 0;
  for (const [, amount, unit = ''] of text.matchAll(/(\d+(?:\.\d*)?)(ns|us|\u00b5s|ms|s|m|h)/g)) {
    nanoseconds += Number(amount) * (UNIT_NANOSECONDS[unit] ?? 0);
  }
  return Number.isSafeInteger(Math.round(nanoseconds)) ? Math.round(nanoseconds) : undefined;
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

/** Parses a duration into nanoseconds. Unlike Go, it also accepts a leading number of days, as in `7d` or `1d12h`. */
export function parseDurationWithDays(text: string): number | undefined {
  return parseDuration(text.replace(/^(\d+)d/, (_match, days) => `${days * 24}h`));
}
