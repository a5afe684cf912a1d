import type { Instant } from '../base/index.ts';
import { parseDuration } from './duration.ts';
import type { Timestamp } from './meta.ts';

/** Go's zero time, which clients read as "never". */
export const zeroTimestamp: Timestamp = '0001-01-01T00:00:00Z';

/** RFC 3339 in UTC as Go prints it with nanoseconds: trailing zeros of the fraction are left out. */
export function timestamp(instant: Instant): Timestamp {
  // Nearly all are whole milliseconds: three digits, of which `Date` writes all.
  if (Number.isInteger(instant)) {
    const text = new Date(instant).toISOString();
    const end = text.length - 1;
    if (!text.endsWith('0Z')) return text;
    if (!text.endsWith('00Z')) return `${text.slice(0, end - 1)}Z`;
    return text.endsWith('.000Z') ? `${text.slice(0, end - 4)}Z` : `${text.slice(0, end - 2)}Z`;
  }
  const whole = Math.floor(instant / 1000);
  const nanoseconds = Math.round((instant - whole * 1000) * 1e6);
  return timestampOfNanoseconds(BigInt(whole) * 1_000_000_000n + BigInt(nanoseconds));
}

/** As `timestamp`, of exact nanoseconds since the Unix epoch. */
export function timestampOfNanoseconds(nanoseconds: bigint): Timestamp {
  const fraction = ((nanoseconds % 1_000_000_000n) + 1_000_000_000n) % 1_000_000_000n;
  const seconds = (nanoseconds - fraction) / 1_000_000_000n;
  const whole = new Date(Number(seconds) * 1000).toISOString().slice(0, -5);
  const digits = fraction.toString().padStart(9, '0').replace(/0+$/, '');
  return digits === '' ? `${whole}Z` : `${whole}.${digits}Z`;
}

/**
 * Negative when `a` is before `b`, 0 when they are the same time, else positive; of times as `timestamp` writes them. As plain texts
 * they are not in order: `…:15.3Z` is above `…:15.345Z`, for the digit of one meets the `Z` of the other.
 */
export function compareTimestamps(a: Timestamp, b: Timestamp): number {
  const [one, other] = [a.slice(0, -1), b.slice(0, -1)];
  return one < other ? -1 : one > other ? 1 : 0;
}

const form = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)$/;

/** Nanoseconds since the Unix epoch of an RFC 3339 text; `undefined` when it is none. Digits beyond the ninth are cut. */
export function parseTimestamp(text: string): bigint | undefined {
  const match = form.exec(text);
  if (match === null) return undefined;
  const [, whole = '', fraction = '', zone = 'Z'] = match;
  const date = new Date(`${whole}Z`);
  const local = date.getTime();
  // `Date` reads February 30th as March 2nd, and hour 24 as the next day's first; Go refuses both. (NaN is no day either.)
  if (date.getUTCDate() !== Number(whole.slice(8, 10))) return undefined;
  const [hours = 0, minutes = 0] = zone === 'Z' ? [] : zone.slice(1).split(':').map(Number);
  if (hours > 23 || minutes > 59) return undefined;
  const offsetMs = (hours * 60 + minutes) * 60_000 * (zone.startsWith('-') ? -1 : 1);
  return BigInt(local - offsetMs) * 1_000_000n + BigInt(fraction.slice(0, 9).padEnd(9, '0'));
}

/** Milliseconds, with a fraction, of an RFC 3339 text. */
export function instantOf(text: Timestamp): Instant | undefined {
  const nanoseconds = parseTimestamp(text);
  return nanoseconds === undefined ? undefined : Number(nanoseconds / 1_000n) / 1000;
}

/** Parses Unix seconds with up to nine decimals, as in the `since` query parameter, into nanoseconds. Returns `undefined` if it is invalid. */
export function parseUnixNanos(text: string): bigint | undefined {
  const match = /^(-?\d+)(?:\.(\d{1,9}))?$/.exec(text);
  if (match === null) return undefined;
  return BigInt(match[1] ?? '0') * 1_000_000_000n + BigInt((match[2] ?? '').padEnd(9, '0'));
}

/** Parses an `until` filter, which is a duration before `now`, Unix seconds or a date. Returns `undefined` if it is invalid. */
export function parseUntilFilter(text: string, now: Instant): Instant | undefined {
  const duration = parseDuration(text);
  if (duration !== undefined) return now - duration / 1e6;
  const instant = /^\d+(\.\d+)?$/.test(text) ? Number(text) * 1000 : Date.parse(text);
  return Number.isNaN(instant) ? undefined : instant;
}
