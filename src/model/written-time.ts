/** Times as people type them. The times that programs exchange are in timestamp.ts. */
import type { Instant } from '../base/index.ts';
import { nanosToMs, parseDuration } from './duration.ts';

/** A date, a time and an offset. Temporal checks the values, but it would ignore some suffixes, such as `[Asia/Tokyo]`. */
const WRITTEN_TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:[\d:.,]+) ?(Z|UTC|GMT|[+-]\d\d:?\d\d)?)?$/i;

export type ParsedTime =
  { readonly kind: 'valid'; readonly instant: Instant } | { readonly kind: 'invalid'; readonly reason: string };

/**
 * Parses a duration before `now`, or a time such as `2030-01-31T08:00Z` or `2030-01-31 08:00`. A date alone is midnight in UTC.
 *
 * @param localZone The zone of a time that has no offset. The default is this machine's.
 */
export function parseWrittenTime(text: string, now: Instant, localZone?: string): ParsedTime {
  const age = parseDuration(text);
  if (age !== undefined) return { kind: 'valid', instant: now - nanosToMs(age) };
  const [, date, time, offset] = WRITTEN_TIME.exec(text) ?? [];
  if (date === undefined) return invalid('use a duration such as 2h, or a time such as 2030-01-31T08:00Z');
  const dateTime = unlessOutOfRange(() => Temporal.PlainDateTime.from(`${date}T${time ?? '00:00'}`));
  if (dateTime === undefined) return invalid('this date or time of day does not exist');

  const isUtc = time === undefined || /^[a-z]/i.test(offset ?? '');
  const zone = isUtc ? 'UTC' : (offset ?? localZone ?? Temporal.Now.timeZoneId());
  const zoned = unlessOutOfRange(() => dateTime.toZonedDateTime(zone, { disambiguation: 'reject' }));
  if (zoned !== undefined) return { kind: 'valid', instant: zoned.epochMilliseconds };
  if (offset !== undefined) return invalid('this offset does not exist');
  return invalid(`the clocks of ${zone} skip or repeat this time, so add Z or an offset such as +01:00`);
}

/** Parses an `until` filter: a duration before `now`, Unix seconds or a time. Returns `undefined` if it is invalid. */
export function parseUntilFilter(text: string, now: Instant): Instant | undefined {
  if (text !== '0' && /^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
  const parsed = parseWrittenTime(text, now);
  return parsed.kind === 'valid' ? parsed.instant : undefined;
}

const invalid = (reason: string): ParsedTime => ({ kind: 'invalid', reason });

function unlessOutOfRange<T>(convert: () => T): T | undefined {
  try {
    return convert();
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}
