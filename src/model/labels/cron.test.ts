import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CronSchedule, nextOccurrence, parseCron, previousOccurrence } from './cron.ts';

function schedule(text: string, timeZone?: string): CronSchedule {
  const parsed = parseCron(text, timeZone);
  if (parsed.kind === 'invalid') throw new Error(parsed.reason);
  return parsed.schedule;
}

const iso = (time: number | undefined) => (time === undefined ? undefined : new Date(time).toISOString());
const next = (text: string, after: string) => iso(nextOccurrence(schedule(text), Date.parse(after)));
const previous = (text: string, time: string) => iso(previousOccurrence(schedule(text), Date.parse(time)));

afterEach(() => vi.unstubAllEnvs());

describe('parseCron', () => {
  it('takes the time zone from a prefix or an argument, and uses UTC otherwise', () => {
    expect(schedule(' @daily ')).toEqual({ expression: '@daily', timeZone: 'UTC' });
    expect(schedule('CRON_TZ=Asia/Tokyo 0 3 * * *')).toEqual({ expression: '0 3 * * *', timeZone: 'Asia/Tokyo' });
    expect(schedule('0 3 * * *', 'Asia/Tokyo')).toEqual({ expression: '0 3 * * *', timeZone: 'Asia/Tokyo' });
  });

  it.each([
    '',
    'daily',
    '@reboot',
    '* * * *',
    '61 * * * *',
    '0 0 30 2 *',
    '0 0 0 1 1 * 2030',
    '2030-01-01T00:00:00',
    '0 3 * * *\n0',
    'TZ=Mars/Olympus @daily',
    'TZ= @daily',
    `${'1,'.repeat(200)}1 * * * *`,
  ])('rejects %j', (text) => {
    expect(parseCron(text).kind).toBe('invalid');
    expect(parseCron(text).kind).toBe('invalid');
  });

  it('rejects two time zones', () => {
    expect(parseCron('TZ=UTC @daily', 'UTC')).toEqual({ kind: 'invalid', reason: 'the time zone is set twice' });
  });
});

describe('occurrences', () => {
  it('excludes the given time from the next occurrence, and includes it in the previous one', () => {
    expect(next('@hourly', '2030-05-01T10:00:00Z')).toBe('2030-05-01T11:00:00.000Z');
    expect(next('@hourly', '2030-05-01T09:59:59.999Z')).toBe('2030-05-01T10:00:00.000Z');
    expect(previous('@hourly', '2030-05-01T10:00:00Z')).toBe('2030-05-01T10:00:00.000Z');
    expect(previous('@hourly', '2030-05-01T09:59:59.999Z')).toBe('2030-05-01T09:00:00.000Z');
    expect(next('*/10 * * * * *', '2001-05-01T10:00:01Z')).toBe('2001-05-01T10:00:10.000Z');
    expect(next('0 0 29 2 *', '2029-01-01T00:00:00Z')).toBe('2032-02-29T00:00:00.000Z');
  });

  it('ignores the time zone of the machine', () => {
    vi.stubEnv('TZ', 'America/New_York');
    expect(next('7 3 * * *', '2030-05-01T00:00:00Z')).toBe('2030-05-01T03:07:00.000Z');
  });

  it('finds the seconds within a minute and across minutes', () => {
    expect(next('15,45 7 * * * *', '2030-05-01T10:07:15Z')).toBe('2030-05-01T10:07:45.000Z');
    expect(next('15,45 7 * * * *', '2030-05-01T10:07:45Z')).toBe('2030-05-01T11:07:15.000Z');
    expect(previous('15,45 7 * * * *', '2030-05-01T10:07:44Z')).toBe('2030-05-01T10:07:15.000Z');
    expect(previous('15,45 7 * * * *', '2030-05-01T10:07:14Z')).toBe('2030-05-01T09:07:45.000Z');
  });

  it('follows real time through a repeated hour if only the seconds have a wildcard', () => {
    expect(next('TZ=Europe/Paris */30 30 2 * * *', '2030-10-27T00:30:30Z')).toBe('2030-10-27T01:30:00.000Z');
    expect(next('TZ=Europe/Paris * * * * * *', '2030-10-27T00:59:59Z')).toBe('2030-10-27T01:00:00.000Z');
    expect(next('TZ=Europe/Paris * * * * * *', '2030-10-27T01:00:59Z')).toBe('2030-10-27T01:01:00.000Z');
  });

  it.each([
    ['TZ=Europe/Paris * * 2 * 3 0L', undefined],
    // This hour existed until 2006.
    ['TZ=America/New_York * * 2 * 3 0#2', undefined],
    ['TZ=Europe/Paris * * 2 24-31 3 +0', '2041-03-24T01:00:00.000Z'],
  ])('converts few times for %s, whose hour is skipped by daylight saving', (text, expected) => {
    const formatToParts = Intl.DateTimeFormat.prototype.formatToParts;
    let conversions = 0;
    vi.spyOn(Intl.DateTimeFormat.prototype, 'formatToParts').mockImplementation(function (this: unknown, date) {
      if (++conversions > 10_000) throw new Error('the search is too long');
      return formatToParts.call(this, date);
    });
    onTestFinished(() => void vi.restoreAllMocks());
    if (expected === undefined) expect(parseCron(text)).toEqual({ kind: 'invalid', reason: 'it never matches' });
    else expect(next(text, '2031-01-01T00:00:00Z')).toBe(expected);
  });

  it('runs a fixed time once on the days when daylight saving starts and ends', () => {
    const text = 'CRON_TZ=Europe/Paris 30 2 * * *';
    expect(next(text, '2030-03-30T12:00:00Z')).toBe('2030-03-31T01:00:00.000Z');
    expect(next(text, '2030-10-26T12:00:00Z')).toBe('2030-10-27T00:30:00.000Z');
    expect(next(text, '2030-10-27T00:30:00Z')).toBe('2030-10-28T01:30:00.000Z');
    expect(previous(text, '2030-10-27T12:00:00Z')).toBe('2030-10-27T00:30:00.000Z');
  });
});
