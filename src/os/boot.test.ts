import { mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readBoot } from './boot.ts';

let directory: string;
let bootIdFile: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-boot-'));
  bootIdFile = join(directory, 'boot');
});
afterEach(() => rm(directory, { recursive: true }));

test('uses the kernel boot ID while the boot ID file does not exist', async () => {
  expect((await readBoot(bootIdFile)).id).toBe((await readBoot()).id);
});

test('combines the boot ID file with the kernel boot ID, so that a change to either is a new boot', async () => {
  const kernel = await readBoot();
  await writeFile(bootIdFile, 'one\n');
  await utimes(bootIdFile, 4_000_000_000, 4_000_000_000);
  expect(await readBoot(bootIdFile)).toEqual({ id: `${kernel.id}/one`, atMs: 4_000_000_000_000 });
  await writeFile(bootIdFile, 'two\n');
  await utimes(bootIdFile, 1, 1);
  const second = await readBoot(bootIdFile);
  expect(second.id).toBe(`${kernel.id}/two`);
  expect(second.atMs).toBeGreaterThan(1_000);
});

test('fails if the boot ID file exists but cannot be read', async () => {
  await expect(readBoot(directory)).rejects.toThrow('EISDIR');
});
