import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PatternMatcher } from './patterns.ts';

const compile = (pattern: string) => new PatternMatcher().compile(pattern);

test.each([
  ['^[0-9a-f]{64}$', 'a'.repeat(64), true],
  ['(?i)^WEB', 'web.1', true],
  ['^web\\.1$', 'webx1', false],
  ['^(web|db)\\.[[:digit:]]+', 'db.12', true],
  ['(.*)*!', 'a'.repeat(255), false],
  ['^(a|a?)+$', `${'a'.repeat(255)}!`, false],
])("matches %s with Go's syntax and without backtracking", (pattern, text, expected) => {
  expect(compile(pattern)?.(text)).toBe(expected);
});

test.each(['(', '(a)\\1', '(?=a)', '*'])('reports %s as invalid', (pattern) => {
  expect(compile(pattern)).toBeUndefined();
});

test('compares a literal as a regular expression would', async () => {
  const join = (...parts: string[]) => fc.array(fc.constantFrom(...parts), { maxLength: 4 }).map((all) => all.join(''));
  await fc.assert(
    fc.property(join('a', '/', '\\.', '^', '$'), join('a', '/', '.'), (pattern, text) => {
      expect(compile(pattern)?.(text)).toBe(new RegExp(pattern).test(text));
    }),
  );
});

test.each([
  '(.?){1000}'.repeat(100),
  '(((.?.?.?){10}){10}){10}',
  '(.?.?.?)\\Q\\E{1000}',
  'a{1,1000}'.repeat(3),
  '.'.repeat(3_000),
  '(?i)[B-\\x{1e942}]',
])('rejects pattern %# before it compiles it', (pattern) => {
  expect(() => compile(pattern)).toThrow('too expensive');
});

test('limits the size and the work of all patterns of a request together, except for literals', () => {
  const matcher = new PatternMatcher();
  for (let index = 0; index < 1_000; index++) expect(matcher.compile(`^name-${index}$`)?.('name')).toBe(false);
  const matches = matcher.compile('a{900}');
  matcher.compile('b{900}');
  expect(() => matcher.compile('c{900}')).toThrow('too expensive');
  expect(() => Array.from({ length: 100 }, () => matches?.('b'.repeat(255)))).toThrow('too expensive');
});
