import { expect, test } from 'vitest';
import { nameMatcher, PathPatterns } from './wildcards.ts';

test.each([
  ['*', '.hidden', true],
  ['*.js', '[id].js', true],
  ['*.js', 'a.json', false],
  ['a*b*c', 'abxbxc', true],
  ['?.txt', 'ü.txt', true],
  ['?', '', false],
  ['[a-c]x', 'bx', true],
  ['[^a-c]x', 'bx', false],
  ['[[]id].js', '[id].js', true],
  ['\\[id\\].js', '[id].js', true],
  ['a\\*', 'ab', false],
  [`${'*a'.repeat(100)}b`, 'a'.repeat(255), false],
])('the pattern %s matches the name %s: %s', (pattern, name, expected) => {
  expect(nameMatcher(pattern)(name)).toBe(expected);
});

test.each([
  ['*', 'Dockerfile', true],
  ['*\n! Dockerfile', 'Dockerfile', false],
  ['!Dockerfile\r\n/Docker*\r\n', 'Dockerfile', true],
  ['#Dockerfile', '#Dockerfile', false],
  ['Dockerfile', 'app/Dockerfile', false],
  ['a/../app', 'app/Dockerfile', true],
  ['./app/', 'app/Dockerfile', true],
  ['**.log', 'a/b.log', true],
  ['logs/**', 'logs', false],
  ['logs/**', 'logs/a/b', true],
  ['\uFEFF.env', '.env', true],
  ['**/Dockerfile', 'a/b/Dockerfile', true],
])('the ignore file %j excludes %s: %s', (ignoreFile, path, expected) => {
  expect(PathPatterns.ofIgnoreFile(ignoreFile).matches(path)).toBe(expected);
});
