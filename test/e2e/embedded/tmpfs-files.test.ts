import { chmod, chown, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { TaskId } from '../../../src/model/index.ts';
import { TmpfsFiles } from '../../../src/node/runtime/tmpfs-files.ts';
import { succeed } from '../../support/command.ts';

const [one, other] = ['one' as TaskId, 'other' as TaskId];
const file = (text: string) => ({ bytes: Buffer.from(text), uid: 0, gid: 0, mode: 0o444 });

let above: string;
let directory: string;
beforeEach(async () => {
  above = await mkdtemp(join(tmpdir(), 'ruche-files-'));
  directory = join(above, 'secrets');
});
afterEach(async () => {
  await (await TmpfsFiles.open(directory)).keepOnly(() => false);
  await rm(above, { recursive: true });
});

test('the next process finds what is whole, and nothing stays after the last task', async () => {
  const before = await TmpfsFiles.open(directory);
  await Promise.all([before.write(one, [file('a')]), before.write(other, [file('b')]), before.empty(other)]);
  expect((await stat(directory)).mode & 0o777).toBe(0o700);
  const files = await TmpfsFiles.open(directory);
  const seen = async (id: TaskId) => [await files.isWhole(id), await readFile(files.pathOf(id, 0), 'utf8')];
  expect(await seen(other)).toEqual([false, '']);
  await files.keepOnly((id) => id === one);
  expect(await seen(one)).toEqual([true, 'a']);
  await files.remove(one);
  expect(await readdir(above)).toEqual([]);
});

test('a task for which there is no room gets none of its files, and others keep theirs', async () => {
  const files = await TmpfsFiles.open(directory);
  await files.write(one, [file('a')]);
  await succeed('mount', ['-o', 'remount,size=16k', directory]);
  await expect(files.write(other, [file('b'), file('c'.repeat(100_000))])).rejects.toThrow('no space left');
  expect(await readdir(directory)).toEqual([one]);
});

test.each([
  ['of another user', () => mkdir(directory, 0o700).then(() => chown(directory, 1000, 1000))],
  ['that all may enter', () => mkdir(directory).then(() => chmod(directory, 0o755))],
  ['that is a link', () => symlink(above, directory)],
])('nothing is written into a directory %s', async (_which, make) => {
  await make();
  await expect((await TmpfsFiles.open(directory)).write(one, [file('a')])).rejects.toThrow('is open to others');
  expect(await readdir(directory)).not.toContain(one);
});
