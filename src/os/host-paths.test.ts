import { mkdtemp, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { execOutput } from './exec.ts';
import { isEmptyHostDirectory, makeHostDirectory, readHostFile, resolveHostPath, statHostPath } from './host-paths.ts';

let directory: string;
beforeEach(async () => {
  directory = await realpath(await mkdtemp(join(tmpdir(), 'ruche-paths-')));
});
afterEach(async () => {
  vi.useRealTimers();
  await rm(directory, { recursive: true });
});

test('accesses files through symlinks, whatever their names are', async () => {
  const nested = join(directory, '-a b', 'c\n');
  const link = join(directory, 'link');
  await makeHostDirectory(nested);
  await symlink(nested, link);
  expect(await isEmptyHostDirectory(link)).toBe(true);
  await writeFile(join(nested, 'file'), 'content', { mode: 0o600 });
  expect(await isEmptyHostDirectory(link)).toBe(false);
  expect(await resolveHostPath(link)).toBe(nested);
  expect(await readHostFile(join(link, 'file'), 4)).toBe('cont');
  expect(await statHostPath(join(link, 'file'))).toMatchObject({ mode: 0o100600, sizeBytes: 7 });
  expect(await statHostPath('/dev/null')).toMatchObject({ major: 1, minor: 3 });
});

test('tells a missing path from one that cannot be accessed', async () => {
  const loop = join(directory, 'loop');
  await symlink(loop, loop);
  expect(await statHostPath(join(directory, 'missing'))).toBeUndefined();
  expect(await resolveHostPath('/dev/null/below')).toBeUndefined();
  await expect(statHostPath(loop)).rejects.toThrow(`cannot access ${loop}: Too many levels of symbolic links`);
});

test('gives up on an access that blocks, with a retryable error that names the path', async () => {
  const pipe = join(directory, 'pipe');
  await execOutput('mkfifo', [pipe]);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  const reading = readHostFile(pipe, 1);
  vi.runAllTimers();
  const message = expect.stringContaining(pipe);
  await expect(reading).rejects.toMatchObject({ code: 'path-unresponsive', retryable: true, message });
});
