import type { Instant } from '../base/index.ts';

/** An RFC 3339 time in UTC with up to nine fractional digits, as Go formats it, e.g. `2026-01-02T03:04:05.678Z`. */
export type Timestamp = string;

/** Go's zero time, which clients interpret as "never". */
export const zeroTimestamp: Timestamp = '0001-01-01T00:00:00Z';

/** Formats an instant like Go's `RFC3339Nano` in UTC, which omits trailing zeros from the fraction. */
export function timestamp(instant: Instant): Timestamp {
  // Fast path for whole milliseconds, the common case. `toISOString` always writes three fractional digits.
  if (Number.isInteger(instant)) {
    const text = new Date(instant).toISOString();
    const end = text.length - 1;
    if (!text.endsWith('0Z')) return text;
    if (!text.endsWith('00Z')) return `${text.slice(0, end - 1)}Z`;
    return text.endsWith('.000Z') ? `${text.slice(0, end - 4)}Z` : `${text.slice(0, end - 2)}Z`;
  }
  const wholeSeconds = Math.floor(instant / 1000);
  const nanoseconds = Math.round((instant - wholeSeconds * 1000) * 1e6);
  return timestampFromNanos(BigInt(wholeSeconds) * 1_000_000_000n + BigInt(nanoseconds));
}

/** Like `timestamp`, but takes exact nanoseconds since the Unix epoch. */
export function timestampFromNanos(nanoseconds: bigint): Timestamp {
  const fraction = ((nanoseconds % 1_000_000_000n) + 1_000_000_000n) % 1_000_000_000n;
  const seconds = (nanoseconds - fraction) / 1_000_000_000n;
  const dateTime = new Date(Number(seconds) * 1000).toISOString().slice(0, -5);
  const digits = fraction.toString().padStart(9, '0').replace(/0+$/, '');
  return digits === '' ? `${dateTime}Z` : `${dateTime}.${digits}Z`;
}

/**
 * Compares two results of `timestamp` chronologically, returning -1, 0 or 1. A plain string comparison would sort
 * `…:15.3Z` after `…:15.345Z`, because it compares the `Z` with a digit.
 */
export function compareTimestamps(a: Timestamp, b: Timestamp): number {
  const [one, other] = [a.slice(0, -1), b.slice(0, -1)];
  return one < other ? -1 : one > other ? 1 : 0;
}

const RFC3339_PATTERN = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)$/;

/** Parses RFC 3339 into nanoseconds since the Unix epoch, dropping further digits. Returns `undefined` if invalid. */
export function parseTimestamp(text: string): bigint | undefined {
  const match = RFC3339_PATTERN.exec(text);
  if (match === null) return undefined;
  const [, dateTime = '', fraction = '', zone = 'Z'] = match;
  const date = new Date(`${dateTime}Z`);
  const local = date.getTime();
  // `Date` treats February 30 as March 2 and hour 24 as the next day, but Go rejects both. This check also catches NaN.
  if (date.getUTCDate() !== Number(dateTime.slice(8, 10))) return undefined;
  const [hours = 0, minutes = 0] = zone === 'Z' ? [] : zone.slice(1).split(':').map(Number);
  if (hours > 23 || minutes > 59) return undefined;
  const offsetMs = (hours * 60 + minutes) * 60_000 * (zone.startsWith('-') ? -1 : 1);
  return BigInt(local - offsetMs) * 1_000_000n + BigInt(fraction.slice(0, 9).padEnd(9, '0'));
}

const UTC_PATTERN = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?Z$/;
const SECONDS_END = 19;

/** Converts RFC 3339 to UTC with nine fractional digits, which sorts as text. Returns `undefined` for another format. */
export function fixedTimestamp(text: string): Timestamp | undefined {
  let utc = text;
  if (!UTC_PATTERN.test(text)) {
    const nanoseconds = parseTimestamp(text);
    if (nanoseconds === undefined) return undefined;
    utc = timestampFromNanos(nanoseconds);
  }
  return `${utc.slice(0, SECONDS_END)}.${utc.slice(SECONDS_END + 1, -1).padEnd(9, '0')}Z`;
}

/** Formats the whole milliseconds of an instant like `fixedTimestamp`. */
export function fixedTimestampOf(instant: Instant): Timestamp {
  return `${new Date(instant).toISOString().slice(0, -1)}000000Z`;
}

/** Parses an RFC 3339 string into fractional milliseconds since the Unix epoch. */
export function parseInstant(text: Timestamp): Instant | undefined {
  const nanoseconds = parseTimestamp(text);
  return nanoseconds === undefined ? undefined : Number(nanoseconds / 1_000n) / 1000;
}

/** Parses Unix seconds with up to nine decimals, as in `since`, into nanoseconds. Returns `undefined` if invalid. */
export function parseUnixNanos(text: string): bigint | undefined {
  const match = /^(-?\d+)(?:\.(\d{1,9}))?$/.exec(text);
  if (match === null) return undefined;
  return BigInt(match[1] ?? '0') * 1_000_000_000n + BigInt((match[2] ?? '').padEnd(9, '0'));
}
