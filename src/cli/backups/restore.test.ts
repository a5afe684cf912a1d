import { expect, test } from 'vitest';
import { chooseByTime } from './restore.ts';

test('the trash yields its newest entry, or the one that was still in use at a time', () => {
  const [first, second] = ['2030-01-01T08:00:00.5Z', '2030-01-01T09:00:00Z'];
  const choose = (at?: string) => chooseByTime([second, first], (time) => time, at);
  const times = [undefined, '2030-01-01T07:00:00Z', first, '2030-01-01T08:30:00Z', '2030-01-01T10:00:00Z'];
  expect(times.map(choose)).toEqual([second, first, first, second, undefined]);
});
