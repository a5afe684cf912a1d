import { expect, test } from 'vitest';
import { formatBytes, formatList, formatMs, formatShellArgument } from './format.ts';

test('formats sizes in binary units', () => {
  expect([0, 1023, 1024, 1.5 * 2 ** 30, -(2 ** 20)].map(formatBytes)).toEqual([
    '0 bytes',
    '1023 bytes',
    '1 KiB',
    '1.5 GiB',
    '-1 MiB',
  ]);
});

test('formats durations in milliseconds, seconds or minutes', () => {
  expect([250, 4_500, 60_000, 600_000].map(formatMs)).toEqual(['250 ms', '4.5 s', '60 s', '10 min']);
});

test('summarizes the end of a long list', () => {
  expect(formatList([...'abcde'])).toBe('a, b, c, d, e');
  expect(formatList([...'abcdefg'])).toBe('a, b, c, d, e and 2 more');
});

test('quotes a shell argument only if it needs quotes', () => {
  expect(['/tmp/a.bak', "it's $HOME", ''].map(formatShellArgument)).toEqual(['/tmp/a.bak', "'it'\\''s $HOME'", "''"]);
});
