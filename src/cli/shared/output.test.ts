import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { formatRoughly, formatZonedTime, printableJson, terminalText } from './output.ts';

async function printTwice(output: 'pipe' | number): Promise<[unknown, string]> {
  const script = `import { handleOutputErrors, print, printNote } from '${new URL('output.ts', import.meta.url)}';
    handleOutputErrors();
    print('first');
    setImmediate(() => { print('second'); printNote('finished'); });`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', script], {
    stdio: ['ignore', output, 'pipe'],
  });
  child.stdout?.destroy();
  const [[status], stderr] = await Promise.all([once(child, 'close'), child.stderr && text(child.stderr)]);
  return [status, stderr ?? ''];
}

test('a command finishes after its reader has gone', async () => {
  expect(await printTwice('pipe')).toEqual([0, 'finished\n']);
});

test(
  'a command fails if its output does not fit on the disk',
  skipUnless(existsSync('/dev/full'), 'needs Linux'),
  async () => {
    await using full = await open('/dev/full', 'w');
    expect(await printTwice(full.fd)).toEqual([
      1,
      expect.stringMatching(/^finished\nruche: the output is incomplete: ENOSPC.*\n$/),
    ]);
  },
);

test.each([
  ['UTC', '2030-07-31T23:00:00Z'],
  ['Europe/Paris', '2030-08-01T01:00:00+02:00'],
  ['America/St_Johns', '2030-07-31T20:30:00-02:30'],
])('formats a time in %s', (zone, expected) => {
  expect(formatZonedTime('2030-07-31T23:00:00.123Z', zone)).toBe(expected);
});

test('text for a terminal keeps only its styles and its lines', () => {
  const styled = '\x1b[31mred\x1b[39m\tand plain\n';
  expect(terminalText(styled)).toBe(styled);
  const attacks = ['\x1b]52;c;bWFya2Vy\x07', '\x1b[2J', '\x1b[8m', '\x9b1A', '\r', '\b', '\u202e', '\x1b\x1b[0K[2J'];
  for (const attack of attacks) expect(terminalText(`a${attack}b`)).toMatch(/^[ -~]*$/);
});

test('printed JSON keeps its values', () => {
  const value = 'é\x1b[2J\x9b1A\u202e\u2028';
  expect(JSON.parse(terminalText(printableJson(JSON.stringify(value))))).toBe(value);
});

test.each([
  [-5_000, '1 minute'],
  [90 * 60_000, '90 minutes'],
  [36 * 3_600_000, '36 hours'],
  [7 * 86_400_000 - 90_000, '7 days'],
])('formats %d ms roughly as %s', (durationMs, text) => {
  expect(formatRoughly(durationMs)).toBe(text);
});
