import { expect, test } from 'vitest';
import { applyModeChange, parseModeChange } from './file-mode.ts';

test.each([
  ['0', '644', false, '0'],
  ['04755', '644', false, '4755'],
  ['+x', '644', false, '755'],
  ['u+x', '644', false, '744'],
  ['go-rwx', '755', false, '700'],
  ['u=rwX,go=rX', '600', false, '644'],
  ['u=rwX,go=rX', '700', false, '755'],
  ['u=rwX,go=rX', '600', true, '755'],
  ['g=u,o=', '745', false, '770'],
  ['u+s-w,+t', '755', true, '5555'],
])('%s changes the mode %s (directory: %s) to %s', (text, before, isDirectory, after) => {
  expect(applyModeChange(parseModeChange(text), Number.parseInt(before, 8), isDirectory).toString(8)).toBe(after);
});

test.each(['888', '17777', 'x', 'u+q', 'u+x,'])('rejects the mode %s', (text) => {
  expect(() => parseModeChange(text)).toThrow('invalid mode');
});
