import { expect, test } from 'vitest';
import { DetachScanner, parseDetachKeys } from './detach-keys.ts';

test.each([
  ['', [16, 17]],
  ['a', [97]],
  ['ctrl-@,ctrl-a,ctrl-z', [0, 1, 26]],
  ['ctrl-\\,ctrl-_,DEL', [28, 31, 127]],
])('parses the detach keys %j', (text, bytes) => {
  expect(parseDetachKeys(text)).toEqual(Uint8Array.from(bytes));
});

test.each(['ctrl-foo', 'ctrl-', 'ab', 'a,,b', 'ctrl-A', 'shift-a', 'é'])('rejects the detach keys %j', (text) => {
  expect(parseDetachKeys(text)).toBeUndefined();
});

test.each([
  ['in one chunk', ['1xyz2'], '1', true],
  ['across chunks', ['1x', 'y', 'z'], '1', true],
  ['after a false start', ['xyx', 'yz'], 'xy', true],
  ['nowhere, and releases a false start', ['xy', '1'], 'xy1', false],
  ['nowhere, and withholds a possible start', ['1xy'], '1', false],
])('finds the sequence %s', (_description, chunks, input, isDetached) => {
  const scanner = new DetachScanner(Buffer.from('xyz'));
  const results = chunks.map((chunk) => scanner.scan(Buffer.from(chunk)));
  expect(Buffer.concat(results.map((result) => result.input)).toString()).toBe(input);
  expect(results.at(-1)?.isDetached).toBe(isDetached);
});
