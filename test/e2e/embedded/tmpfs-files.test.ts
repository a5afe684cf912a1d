import { chmod, chown, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { TaskId } from '../../../src/model/index.ts';
import { TmpfsFiles } from '../../../src/node/runtime/tmpfs-files.ts';
import { succeed } from '../../support/command.ts';

const [one, other] = ['one' as TaskId, 'other' as TaskId];
const file = (text: string) => ({ bytes: Buffer.from(text), uid: 0, gid: 0, mode: 0o444 });

let parent: string;
let directory: string;
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'ruche-files-'));
  directory = join(parent, 'secrets');
});
afterEach(async () => {
  await (await TmpfsFiles.open(directory)).keepOnly(() => false);
  await rm(parent, { recursive: true });
});

test('detects complete and incomplete files after reopening, and removes the directory with the last task', async () => {
  const before = await TmpfsFiles.open(directory);
  await Promise.all([before.write(one, [file('a')]), before.write(other, [file('b')]), before.empty(other)]);
  expect((await stat(directory)).mode & 0o777).toBe(0o700);
  const files = await TmpfsFiles.open(directory);
  const readState = async (id: TaskId) => [await files.isComplete(id), await readFile(files.pathOf(id, 0), 'utf8')];
  expect(await readState(other)).toEqual([false, '']);
  await files.keepOnly((id) => id === one);
  expect(await readState(one)).toEqual([true, 'a']);
  await files.remove(one);
  expect(await readdir(parent)).toEqual([]);
});

test("writes none of a task's files when the tmpfs is full, and keeps the files of other tasks", async () => {
  const files = await TmpfsFiles.open(directory);
  await files.write(one, [file('a')]);
  await succeed('mount', ['-o', 'remount,size=16k', directory]);
  await expect(files.write(other, [file('b'), file('c'.repeat(100_000))])).rejects.toThrow('no space left');
  expect(await readdir(directory)).toEqual([one]);
});

test('a task that writes to its files cannot fill the space of the others', async () => {
  const files = await TmpfsFiles.open(directory);
  await files.write(one, [file('a')], true);
  await expect(writeFile(files.pathOf(one, 0), Buffer.alloc(32 * 1024 ** 2))).rejects.toThrow('no space left');
  await files.write(other, [file('b')]);
  await files.empty(one);
  await files.write(one, [file('c')], true);
  await files.remove(one);
  expect(await readdir(directory)).toEqual([other]);
});

test.each([
  ['owned by another user', () => mkdir(directory, 0o700).then(() => chown(directory, 1000, 1000))],
  ['that is world-accessible', () => mkdir(directory).then(() => chmod(directory, 0o755))],
  ['that is a symlink', () => symlink(parent, directory)],
])('refuses to write into a directory %s', async (_description, createDirectory) => {
  await createDirectory();
  await expect((await TmpfsFiles.open(directory)).write(one, [file('a')])).rejects.toThrow(
    'is accessible to other users',
  );
  expect(await readdir(directory)).not.toContain(one);
});
