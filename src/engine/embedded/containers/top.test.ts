import { expect, test } from 'vitest';
import { parseProcesses } from './top.ts';

const output = `UID          PID    PPID CMD
root          10       1 sh -c  a  b
root         110       1 other
root          11      10 sleep 5
`;

test('keeps only the given processes and preserves spaces in the last column', () => {
  expect(parseProcesses(output, new Set([10, 11]))).toEqual({
    Titles: ['UID', 'PID', 'PPID', 'CMD'],
    Processes: [
      ['root', '10', '1', 'sh -c a b'],
      ['root', '11', '10', 'sleep 5'],
    ],
  });
});

test('keeps threads with their process', () => {
  const threads = 'PID LWP CMD\n10 - first\n- 10 -\n- 12 -\n11 - second\n- 11 -\n';
  expect(parseProcesses(threads, new Set([10])).Processes).toEqual([
    ['10', '-', 'first'],
    ['-', '10', '-'],
    ['-', '12', '-'],
  ]);
});

test('rejects output without a PID column', () => {
  expect(() => parseProcesses('CMD\nsh\n', new Set([1]))).toThrow("Couldn't find PID field in ps output");
});
