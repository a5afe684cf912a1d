import { mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { compileWithCache, type Program } from '../../tools/compiled-code.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-compiled-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const adding = (id: string, number: number): Program => ({ name: 'adding', id, text: `((to) => to + ${number})` });
const cacheFile = () => join(directory, 'adding.code');

async function run(program: Program, cacheDirectory = directory): Promise<unknown> {
  const { main, save } = compileWithCache(program, cacheDirectory);
  const result = main(10);
  await save();
  return result;
}

test('caches compiled code and does not rewrite a valid cache file', async () => {
  expect(await run(adding('one', 1))).toBe(11);
  const written = statSync(cacheFile(), { bigint: true }).mtimeNs;
  expect(await run(adding('one', 1))).toBe(11);
  expect(statSync(cacheFile(), { bigint: true }).mtimeNs).toBe(written);
});

test('does not run cached code for a different program of the same length', async () => {
  await run(adding('two', 2));
  expect(await run(adding('three', 3))).toBe(13);
});

test.each([
  ['truncated', (bytes: Buffer) => bytes.subarray(0, bytes.length - 9)],
  ['empty', () => Buffer.alloc(0)],
  ['overwritten', (bytes: Buffer) => Buffer.from(bytes).fill(0xff, bytes.length - 60)],
])('ignores and rewrites a cache file that is %s', async (_how, damage) => {
  await run(adding('four', 4));
  const damaged = damage(readFileSync(cacheFile()));
  writeFileSync(cacheFile(), damaged);
  expect(await run(adding('four', 4))).toBe(14);
  expect(readFileSync(cacheFile()).equals(damaged)).toBe(false);
});

test('runs the program when the cache directory is not writable', async () => {
  expect(await run(adding('five', 5), join(directory, 'missing'))).toBe(15);
});

test('restricts the cache file to its owner and does not write through a symlink', async () => {
  await run(adding('six', 6));
  expect(statSync(cacheFile()).mode & 0o777).toBe(0o600);
  const other = join(directory, 'other');
  writeFileSync(other, 'unrelated file');
  rmSync(cacheFile());
  symlinkSync(other, cacheFile());
  await run(adding('six', 6));
  expect(readFileSync(other, 'utf8')).toBe('unrelated file');
});
