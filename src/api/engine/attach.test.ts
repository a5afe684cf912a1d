import { expect, test } from 'vitest';
import { areDetachKeys } from './attach.ts';

test('keys are single characters or control keys', () => {
  for (const keys of ['a', 'ctrl-p,ctrl-q', 'ctrl-@', 'ctrl-\\,x', 'ctrl-_']) expect(areDetachKeys(keys)).toBe(true);
  for (const keys of ['ctrl-foo', 'ctrl-', 'ab', 'a,,b', 'ctrl-A', 'shift-a']) expect(areDetachKeys(keys)).toBe(false);
});
