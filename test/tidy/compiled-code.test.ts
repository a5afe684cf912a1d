import { mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { compiled, type Program } from '../../tools/compiled-code.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-compiled-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const adding = (id: string, number: number): Program => ({ name: 'adding', id, text: `((to) => to + ${number})` });
const fileOf = () => join(directory, 'adding.code');

async function run(program: Program, within = directory): Promise<unknown> {
  const { main, keep } = compiled(program, within);
  const result = main(10);
  await keep();
  return result;
}

test('code is kept, and not written again by who found it', async () => {
  expect(await run(adding('one', 1))).toBe(11);
  const written = statSync(fileOf(), { bigint: true }).mtimeNs;
  expect(await run(adding('one', 1))).toBe(11);
  expect(statSync(fileOf(), { bigint: true }).mtimeNs).toBe(written);
});

test('another program of the same length does not run the code of the one before', async () => {
  await run(adding('two', 2));
  expect(await run(adding('three', 3))).toBe(13);
});

test.each([
  ['cut', (bytes: Buffer) => bytes.subarray(0, bytes.length - 9)],
  ['empty', () => Buffer.alloc(0)],
  ['overwritten', (bytes: Buffer) => Buffer.from(bytes).fill(0xff, bytes.length - 60)],
])('a file that is %s is not used, and is written anew', async (_how, damage) => {
  await run(adding('four', 4));
  const damaged = damage(readFileSync(fileOf()));
  writeFileSync(fileOf(), damaged);
  expect(await run(adding('four', 4))).toBe(14);
  expect(readFileSync(fileOf()).equals(damaged)).toBe(false);
});

test('a directory that takes nothing keeps no program from running', async () => {
  expect(await run(adding('five', 5), join(directory, 'missing'))).toBe(15);
});

test('the file is its owner’s alone, and a link in its place is not written through', async () => {
  await run(adding('six', 6));
  expect(statSync(fileOf()).mode & 0o777).toBe(0o600);
  const other = join(directory, 'other');
  writeFileSync(other, 'not ours');
  rmSync(fileOf());
  symlinkSync(other, fileOf());
  await run(adding('six', 6));
  expect(readFileSync(other, 'utf8')).toBe('not ours');
});
