/** Cron expressions. This is the only module that imports croner; see docs/decisions/62-croner.md. */
import { Cron } from 'croner';
import { type Instant, messageOf } from '../../base/index.ts';
import type { LabelType } from '../labels/value-types.ts';

/** A valid expression with its time zone. It is plain data. Only `parseCron` creates one. */
export interface CronSchedule {
  /** Five fields, six with seconds first, or a nickname such as `@daily`. */
  readonly expression: string;
  /** A name from the IANA database. It is `UTC` by default, and never the time zone of the machine. */
  readonly timeZone: string;
}

export type ParsedCron =
  | { readonly kind: 'valid'; readonly schedule: CronSchedule }
  | { readonly kind: 'invalid'; readonly reason: string };

const UTC = 'UTC';
const MAX_EXPRESSION_LENGTH = 256;
/** croner reads a text with a colon as a single date, so the characters are checked first. */
const EXPRESSION = /^(@[a-z]+|[0-9a-z*?,/#+ -]+)$/i;
const TIME_ZONE = /^[a-z][a-z0-9_+/-]{0,63}$/i;
/** The prefix that cronie and Kubernetes' cron library use. */
const TIME_ZONE_PREFIX = /^(?:CRON_)?TZ=(\S*) +/;
/** An expression without a year that never matches after this time never matches at all. */
const REFERENCE_TIME = Date.UTC(2000, 0, 1);

const MAX_CACHED_SCHEDULES = 2_048;
/** Labels are parsed whenever they are read, and compiling an expression costs far more than looking it up. */
const compiled = new Map<string, Cron>();

/**
 * Parses an expression such as `30 2 * * MON-FRI`, `@daily` or `CRON_TZ=Europe/Paris 0 3 * * *`.
 *
 * @param timeZone The time zone, if it is given separately. The text must then have no prefix.
 * @returns The schedule, or the reason why the text is invalid. An expression that never matches is invalid.
 */
export function parseCron(text: string, timeZone?: string): ParsedCron {
  const invalid = (reason: string): ParsedCron => ({ kind: 'invalid', reason });
  if (text.length > MAX_EXPRESSION_LENGTH) return invalid(`it has more than ${MAX_EXPRESSION_LENGTH} characters`);
  const [prefix = '', prefixZone] = TIME_ZONE_PREFIX.exec(text.trim()) ?? [];
  if (prefixZone !== undefined && timeZone !== undefined) return invalid('the time zone is set twice');
  const schedule = { expression: text.trim().slice(prefix.length), timeZone: prefixZone ?? timeZone ?? UTC };
  if (compiled.has(cacheKey(schedule))) return { kind: 'valid', schedule };
  if (!EXPRESSION.test(schedule.expression)) return invalid('it is not a cron expression');
  if (!isTimeZone(schedule.timeZone)) return invalid('the time zone is unknown');
  try {
    compile(schedule);
    return { kind: 'valid', schedule };
  } catch (error) {
    return invalid(messageOf(error).replace(/^CronPattern: /, ''));
  }
}

/** Reports whether a name, such as `Europe/Paris`, is in the time zone database of Node.js. */
export function isTimeZone(name: string): boolean {
  if (name === UTC) return true;
  if (!TIME_ZONE.test(name)) return false;
  try {
    new Intl.DateTimeFormat('en-US', { timeZone: name });
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

/**
 * Returns the first scheduled time that is later than `after`. Times are milliseconds since the epoch.
 *
 * Daylight saving works as in Vixie cron. A schedule with fixed times runs once in a repeated hour, and right after a skipped one.
 * A schedule with a wildcard or a step in its time fields follows real time.
 */
export function nextOccurrence(schedule: CronSchedule, after: Instant): Instant | undefined {
  return compile(schedule).nextRun(new Date(after))?.getTime();
}

/** Returns the last scheduled time that is not later than `atOrBefore`. */
export function previousOccurrence(schedule: CronSchedule, atOrBefore: Instant): Instant | undefined {
  // croner excludes the second of its reference time.
  const nextSecond = Math.floor(atOrBefore / 1000) * 1000 + 1000;
  return compile(schedule).previousRuns(1, new Date(nextSecond))[0]?.getTime();
}

/** The type of a label whose value is a cron expression. */
export const cronType: LabelType<CronSchedule> = {
  name: 'cron expression',
  expected: 'a cron expression such as "0 3 * * *", "@daily" or "CRON_TZ=Europe/Paris 0 3 * * *"',
  parse(text) {
    const parsed = parseCron(text);
    return parsed.kind === 'valid' ? parsed.schedule : undefined;
  },
};

export const timeZoneType: LabelType<string> = {
  name: 'time zone',
  expected: 'the name of a time zone, such as Europe/Paris',
  parse: (text) => (isTimeZone(text) ? text : undefined),
};

function cacheKey({ expression, timeZone }: CronSchedule): string {
  return `${timeZone}\n${expression}`;
}

/** Without a callback, a `Cron` starts no timer. It throws if the expression is invalid or never matches. */
function compile(schedule: CronSchedule): Cron {
  const key = cacheKey(schedule);
  const known = compiled.get(key);
  if (known !== undefined) return known;
  // A fixed offset avoids the slow time zone conversions.
  const zone = schedule.timeZone === UTC ? { utcOffset: 0 } : { timezone: schedule.timeZone };
  const cron = new Cron(schedule.expression, { ...zone, mode: '5-or-6-parts', fixedTimeRule: 'no-wildcard' });
  if (cron.nextRun(new Date(REFERENCE_TIME)) === null) throw new Error('it never matches');
  if (compiled.size >= MAX_CACHED_SCHEDULES) compiled.clear();
  compiled.set(key, cron);
  return cron;
}
