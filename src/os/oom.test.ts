import { expect, test } from 'vitest';
import { withoutOomProtection } from './oom.ts';

test('resets the OOM score of a program only if the daemon is protected', () => {
  expect(withoutOomProtection('tar', ['-x'], -900)).toEqual(['choom', ['-n', '0', '--', 'tar', '-x']]);
  expect(withoutOomProtection('tar', ['-x'], 0)).toEqual(['tar', ['-x']]);
  expect(withoutOomProtection('tar', ['-x'], 500)).toEqual(['tar', ['-x']]);
});
