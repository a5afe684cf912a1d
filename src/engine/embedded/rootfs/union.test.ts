import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readTextFile } from './union.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-union-'));
  await create({ 'host/passwd': 'marker' });
});
afterEach(() => rm(directory, { recursive: true }));

/** Creates files. Content that starts with `->` is the target of a symlink. */
async function create(files: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, content] of Object.entries(files)) {
    const path = join(directory, name);
    await mkdir(dirname(path), { recursive: true });
    await (content.startsWith('->') ? symlink(content.slice(2), path) : writeFile(path, content));
  }
}
const read = (path: string) =>
  readTextFile(
    ['top', 'middle', 'bottom'].map((name) => join(directory, name)),
    path,
  );

test('merges the directories of all layers, and prefers the topmost file', async () => {
  await create({ 'top/etc/group': 'new', 'bottom/etc/group': 'old', 'bottom/etc/passwd': 'users' });
  expect([await read('/etc/group'), await read('/etc/passwd'), await read('/etc/none')]).toEqual([
    'new',
    'users',
    undefined,
  ]);
});

test('does not follow a symlink that a directory in a higher layer hides, and does not look below it', async () => {
  await create({ 'top/etc/group': '', 'middle/etc': `->${directory}/host`, 'bottom/etc/passwd': 'hidden' });
  expect(await read('/etc/passwd')).toBeUndefined();
});

test('interprets absolute and relative symlinks inside the root', async () => {
  await create({ 'top/a': `->${directory}/host`, 'top/b': '->../host', 'bottom/host/passwd': 'own' });
  expect([await read('/a/passwd'), await read('/b/passwd')]).toEqual([undefined, 'own']);
});

test('gives up on symlinks that make a lookup expensive', async () => {
  await create({ 'top/a/file': '', 'top/slow': `->${'a/../'.repeat(800)}a/file` });
  await expect(read('/slow')).rejects.toThrow('too many symbolic links');
});
