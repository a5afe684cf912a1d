/** Cron expressions. This is the only module that imports croner; see docs/design/tasks.md#scheduled-jobs. */
import { Cron, CronPattern } from 'croner';
import { type Instant, messageOf } from '../../base/index.ts';
import type { LabelType } from './value-types.ts';

/** A valid expression with its time zone. It is plain data. Only `parseCron` creates one. */
export interface CronSchedule {
  /** Five fields, six with seconds first, or a nickname such as `@daily`. */
  readonly expression: string;
  /** A name from the IANA database. It is `UTC` by default, and never the time zone of the machine. */
  readonly timeZone: string;
}

export type ParsedCron =
  { readonly kind: 'valid'; readonly schedule: CronSchedule } | { readonly kind: 'invalid'; readonly reason: string };

const UTC = 'UTC';
const MAX_EXPRESSION_LENGTH = 256;
/** croner reads a text with a colon as a single date, so the characters are checked first. */
const EXPRESSION = /^(@[a-z]+|[0-9a-z*?,/#+ -]+)$/i;
const TIME_ZONE = /^[a-z][a-z0-9_+/-]{0,63}$/i;
/** The prefix that cronie and Kubernetes' cron library use. */
const TIME_ZONE_PREFIX = /^(?:CRON_)?TZ=(\S*) +/;
/**
 * The calendar repeats every 28 years, and these are so far ahead that each time zone has its latest rules in all of them. An
 * expression that matches in none of them never matches. Without this limit, croner would search 400 years.
 */
const TRIAL_YEARS = { field: '2101-2128', start: Date.UTC(2101, 0, 1) };
const SECOND_MS = 1_000;
const MINUTE_MS = 60_000;

/**
 * croner examines each matching time of an hour that daylight saving skips, and that is slow in a time zone. It therefore
 * only finds the minutes, of which an hour has few.
 */
interface Compiled {
  /** Matches the start of each minute that has an occurrence. */
  readonly minutes: Cron;
  /** The occurrences within such a minute, in milliseconds and in ascending order. There is at least one. */
  readonly offsets: readonly number[];
}

const MAX_CACHED_SCHEDULES = 2_048;
/** Labels are parsed whenever they are read, and compiling an expression costs far more than looking it up. */
const compiled = new Map<string, Compiled>();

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

/** Returns the time zone that an expression names in its prefix. */
export function zonePrefixOf(text: string): string | undefined {
  return TIME_ZONE_PREFIX.exec(text.trim())?.[1];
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
  const { minutes, offsets } = compile(schedule);
  // The search starts with the minute of `after`, whose occurrences may all have passed.
  let minute = minutes.nextRun(new Date(startOfMinute(after) - SECOND_MS));
  for (; minute !== null; minute = minutes.nextRun(minute)) {
    const start = minute.getTime();
    const offset = offsets.find((each) => start + each > after);
    if (offset !== undefined) return start + offset;
  }
  return undefined;
}

/** Returns the last scheduled time that is not later than `atOrBefore`. */
export function previousOccurrence(schedule: CronSchedule, atOrBefore: Instant): Instant | undefined {
  const { minutes, offsets } = compile(schedule);
  // croner excludes the second of its reference time.
  let [minute] = minutes.previousRuns(1, new Date(startOfMinute(atOrBefore) + SECOND_MS));
  for (; minute !== undefined; [minute] = minutes.previousRuns(1, minute)) {
    const start = minute.getTime();
    const offset = offsets.findLast((each) => start + each <= atOrBefore);
    if (offset !== undefined) return start + offset;
  }
  return undefined;
}

const startOfMinute = (time: Instant): Instant => Math.floor(time / MINUTE_MS) * MINUTE_MS;

/** The type of a label whose value is a cron expression. */
export const cronType: LabelType<CronSchedule> = {
  name: 'cron expression',
  expected: 'a cron expression such as "0 3 * * *", "@daily" or "CRON_TZ=Europe/Paris 0 3 * * *"',
  parse(text) {
    const parsed = parseCron(text);
    return parsed.kind === 'valid' ? parsed.schedule : undefined;
  },
  explain(text) {
    const parsed = parseCron(text);
    return parsed.kind === 'invalid' ? parsed.reason : undefined;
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
function compile(schedule: CronSchedule): Compiled {
  const key = cacheKey(schedule);
  const known = compiled.get(key);
  if (known !== undefined) return known;
  // `pattern` has any nickname expanded.
  const { pattern, second } = new CronPattern(schedule.expression, undefined, { mode: '5-or-6-parts' });
  const offsets = second.flatMap((isSet, index) => (isSet ? index * SECOND_MS : []));
  const fields = pattern.split(/ +/);
  // A step that matches only the first second keeps a schedule with a wildcard from counting as a fixed time.
  const hasWildcardSeconds = fields.length === 6 && /[*?/]/.test(fields[0] ?? '');
  const eachMinute = [hasWildcardSeconds ? '*/60' : '0', ...fields.slice(-5)].join(' ');
  // A fixed offset avoids the slow time zone conversions.
  const zone = schedule.timeZone === UTC ? { utcOffset: 0 } : { timezone: schedule.timeZone };
  const options = { ...zone, fixedTimeRule: 'no-wildcard' } as const;
  const trial = new Cron(`${eachMinute} ${TRIAL_YEARS.field}`, options);
  if (trial.nextRun(new Date(TRIAL_YEARS.start)) === null) throw new Error('it never matches');
  const result = { minutes: new Cron(eachMinute, options), offsets };
  if (compiled.size >= MAX_CACHED_SCHEDULES) compiled.clear();
  compiled.set(key, result);
  return result;
}
