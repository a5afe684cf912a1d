import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { failureFields } from '../everyday/stack/submit.ts';
import { createProgram } from '../program.ts';
import { parsePastTime, parseSeconds } from './options.ts';

const descendants = (command: Command): Command[] =>
  command.commands.flatMap((child) => [child, ...descendants(child)]);
const commands = descendants(createProgram());

test('an option has the same short form and argument in every command', () => {
  const spellings = [
    '-y, --yes',
    '-d, --detach',
    '--dry-run',
    '--json',
    '--since <time>',
    '--until <time>',
    '-o, --output <file>',
  ];
  const options = commands.flatMap((command) => command.options);
  for (const spelling of spellings) {
    const same = options.filter(({ long = '' }) => spelling.split(' ').includes(long));
    expect([...new Set(same.map(({ flags }) => flags))]).toEqual([spelling]);
  }
});

test.each([
  ['90s', 90],
  ['2d', 172_800],
  ['1d12h', 129_600],
])('the duration %s has %d seconds', (text, seconds) => {
  expect(parseSeconds('--ttl', text)).toBe(seconds);
  expect(failureFields({ timeout: text })).toEqual({ TimeoutSeconds: seconds });
});

test.each(['200', '40', '404,403'])('rejects the accepted status %j', (acceptStatus) => {
  expect(() => failureFields({ acceptStatus })).toThrow('invalid --accept-status');
});

test.each(['', 'd', '1y', '7'])('rejects the duration %j', (text) => {
  expect(() => parseSeconds('--ttl', text)).toThrow('invalid --ttl');
});

test('a time that chooses earlier data can be now, but not in the future', () => {
  expect(Date.parse(parsePastTime('0s'))).toBeLessThanOrEqual(Date.now());
  expect(() => parsePastTime(new Date(Date.now() + 600_000).toISOString())).toThrow('is in the future');
});
