// @slow

import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { succeed } from '../../../../../test/support/command.ts';
import { skipUnless } from '../../../../../test/support/skip.ts';
import { readStack } from '../project.ts';
import { chooseLocalData } from './transfer.ts';

let root: string;
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'ruche-directories-'));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

function write(path: string, content: string, mode = 0o644): void {
  fs.mkdirSync(dirname(join(root, path)), { recursive: true });
  fs.writeFileSync(join(root, path), content, { mode });
}

async function track(directory = '.'): Promise<void> {
  for (const command of ['init', 'add']) await succeed('git', ['-C', join(root, directory), command, '.']);
}

async function read(...volumes: string[]) {
  write('compose.yaml', JSON.stringify({ services: { app: { image: 'app', volumes } } }));
  const { stack, directories } = await readStack({ name: 'shop', file: [join(root, 'compose.yaml')] });
  return { stack, directories, paths: directories[0]?.entries.map(({ path }) => path) };
}

test('a layer has neither private files, nor .git, nor what a link leads to', async () => {
  write('conf/site', 'public');
  write('conf/key', 'private', 0o600);
  write('conf/ssh/key', 'private');
  fs.chmodSync(join(root, 'conf/ssh'), 0o700);
  write('conf/.git/config', 'private');
  write('outside', 'private');
  fs.symlinkSync('../outside', join(root, 'conf/link'));
  const { stack, directories, paths } = await read('./conf:/conf:ro');
  const layers = await Array.fromAsync(directories[0]?.image?.layers ?? [], (layer) => text(layer.read()));
  expect(layers.join().match(/public|private/g)).toEqual(['public']);
  expect(paths).toEqual(['', 'key', 'link', 'site', 'ssh', 'ssh/key']);
  expect(stack.secrets).toHaveLength(2);
});

test('a read-only directory has the mount points of nested mounts, without the files that they hide', async () => {
  write('app/node_modules/a', 'a');
  write('settings', 'a');
  const { paths } = await read('./app:/app:ro', '/app/node_modules', './settings:/app/etc/settings:ro');
  expect(paths).toEqual(['', 'etc', 'etc/settings', 'node_modules']);
});

test.each(['data', 'data/', 'data/db/*', '*.db'])(
  'running the project locally changes no spec if Git ignores %s',
  async (pattern) => {
    write('.gitignore', pattern);
    await track();
    const before = await read('./data/db:/db');
    write('data/db/test.db', 'rows');
    const { stack, directories } = await read('./data/db:/db');
    expect(stack).toEqual(before.stack);
    await expect(chooseLocalData(directories, new Set(), { yes: true })).rejects.toThrow('--local-data copy');
    const flags = { localData: ['skip', 'data/db=copy'] };
    expect((await chooseLocalData(directories, new Set(), flags)).copied).toHaveLength(1);
    expect((await chooseLocalData(directories, new Set(stack.volumes.map(({ name }) => name)), flags)).copied).toEqual(
      [],
    );
  },
);

test.each([
  ['the project', ['.:/app', './.env:/app/.env:ro'], ['.env']],
  ['an ignored directory', ['.:/app', './conf/key:/key'], ['conf/key']],
  ['an ignored mount', ['./conf:/conf', './conf/key:/conf/key'], ['key']],
  ['the project, unless it is data', ['.:/app', './conf/app.db:/app.db:rw'], []],
])('an ignored file with a mount of its own is sent with %s', async (_place, volumes, sent) => {
  write('.gitignore', '.env\nconf');
  await track();
  for (const path of ['.env', 'conf/key', 'conf/other', 'conf/app.db']) write(path, 'ignored');
  const { paths } = await read(...volumes);
  expect(paths?.filter((path) => /env|key|other|db/.test(path))).toEqual(sent);
});

test('ignored files stay behind in untracked directories and in nested repositories', async () => {
  write('.gitignore', '*.db');
  write('conf/site', 'a');
  await track();
  expect((await read('./conf:/conf')).directories).toMatchObject([{ isVersioned: true, localData: undefined }]);
  for (const path of ['new/a', 'new/a.db', 'theme/cache']) write(`conf/${path}`, 'a');
  write('conf/theme/.gitignore', 'cache');
  await track('conf/theme');
  const { paths, directories } = await read('./conf:/conf');
  expect(paths).toEqual(['', 'new', 'new/a', 'site', 'theme', 'theme/.gitignore']);
  expect(directories).toMatchObject([{ isVersioned: false }]);
});

test('a .git directory without a repository leaves its folder to the repository above', async () => {
  write('.gitignore', '*.db');
  write('app/code', 'a');
  write('app/local.db', 'a');
  await track();
  write('app/.git/hooks/pre-commit', 'a');
  expect((await read('./app:/app')).paths).toEqual(['', 'code']);
});

test('a damaged repository is an error, because its ignored files would be sent', async () => {
  write('app/code', 'a');
  await track();
  fs.rmSync(join(root, '.git/HEAD'));
  await expect(read('./app:/app')).rejects.toThrow('not a git repository');
});

test('without Git, the directory of a database is local data, and an error if it is read-only', async () => {
  write('db/table', 'a'.repeat(600_000), 0o600);
  expect((await read('./db:/db')).directories).toMatchObject([
    { image: undefined, localData: expect.stringContaining('table') },
  ]);
  await expect(read('./db:/db:ro')).rejects.toThrow(/compose.yaml:1: services.app.volumes\[0\]: .*ruche volume import/);
});

test('untracked files are named before their volume exists, and copied with their owners on request', async () => {
  write('uploads/photo', 'a');
  const { directories } = await read('./uploads:/uploads');
  expect(await chooseLocalData(directories, new Set(), {})).toEqual({
    copied: [],
    warnings: [expect.stringContaining('make Git ignore them')],
  });
  const flags = { localData: ['copy'] };
  expect((await chooseLocalData(directories, new Set(), flags)).copied).toEqual(directories);
  const existing = new Set(directories.map(({ volume }) => volume));
  expect(await chooseLocalData(directories, existing, flags)).toEqual({ copied: [], warnings: [] });
});

test('a private file keeps its owner and its mode', skipUnless(process.getuid?.() === 0, 'requires root'), async () => {
  for (const name of ['user', 'group', 'mine']) write(name, 'key', 0o640);
  fs.chownSync(join(root, 'user'), 999, 999);
  fs.chownSync(join(root, 'group'), 0, 70);
  const { stack } = await read('./user:/a:ro', './group:/b:ro', './mine:/c:ro');
  const files = stack.services[0]?.spec.TaskTemplate?.ContainerSpec?.Secrets?.map(({ File }) => File);
  expect(files).toEqual(
    expect.arrayContaining([
      { Name: '/a', UID: '999', GID: '999', Mode: 0o640 },
      { Name: '/b', UID: '0', GID: '70', Mode: 0o640 },
      { Name: '/c', UID: '0', GID: '0', Mode: 0o640 },
    ]),
  );
});
