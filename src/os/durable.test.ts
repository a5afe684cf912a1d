import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { replaceFile } from './durable.ts';

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-files-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

test('creates and replaces a file with mode 0600 and leaves no temporary file', async () => {
  const path = join(directory, 'state');
  await replaceFile(path, 'a long first content');
  await replaceFile(path, Buffer.from('second'));
  expect(await readFile(path, 'utf8')).toBe('second');
  expect((await stat(path)).mode & 0o777).toBe(0o600);
  expect(await readdir(directory)).toEqual(['state']);
});

test('ignores a temporary file left by a crash', async () => {
  const path = join(directory, 'state');
  await writeFile(join(directory, '.state.new'), 'half a dra');
  await replaceFile(path, 'whole');
  expect(await readFile(path, 'utf8')).toBe('whole');
  expect(await readdir(directory)).toEqual(['state']);
});

test('keeps the previous content when the write fails', async () => {
  const path = join(directory, 'state');
  await replaceFile(path, 'before');
  // A directory at the temporary path cannot be opened for writing.
  await mkdir(join(directory, '.state.new'));
  await expect(replaceFile(path, 'after')).rejects.toMatchObject({ code: 'EISDIR' });
  expect(await readFile(path, 'utf8')).toBe('before');
});
