import { mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readBoot } from './boot.ts';

let directory: string;
let mark: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-boot-'));
  mark = join(directory, 'boot');
});
afterEach(() => rm(directory, { recursive: true }));

test('a host that has no mark yet is in the run of its kernel', async () => {
  expect((await readBoot(mark)).id).toBe((await readBoot()).id);
});

test('each new mark begins another run, and so does a new start of the kernel', async () => {
  const kernel = await readBoot();
  await writeFile(mark, 'one\n');
  await utimes(mark, 4_000_000_000, 4_000_000_000);
  expect(await readBoot(mark)).toEqual({ id: `${kernel.id}/one`, atMs: 4_000_000_000_000 });
  await writeFile(mark, 'two\n');
  await utimes(mark, 1, 1);
  const second = await readBoot(mark);
  expect(second.id).toBe(`${kernel.id}/two`);
  expect(second.atMs).toBeGreaterThan(1_000);
});

test('a mark that can not be read is not taken for none', async () => {
  await expect(readBoot(directory)).rejects.toThrow('EISDIR');
});
