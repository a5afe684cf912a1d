import { expect, test } from 'vitest';
import { isValidDetachKeys } from './attach.ts';

test('accepts only single characters and control keys as detach keys', () => {
  for (const keys of ['a', 'ctrl-p,ctrl-q', 'ctrl-@', 'ctrl-\\,x', 'ctrl-_'])
    expect(isValidDetachKeys(keys)).toBe(true);
  for (const keys of ['ctrl-foo', 'ctrl-', 'ab', 'a,,b', 'ctrl-A', 'shift-a'])
    expect(isValidDetachKeys(keys)).toBe(false);
});
