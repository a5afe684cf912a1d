import { type FileHandle, lstat, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, test } from 'vitest';
import { archiveOf, inPieces, type Member, member } from '../../../../test/support/engine/embedded/images/archive.ts';
import { FileWorker } from '../host/file-worker.ts';
import { goMode, parsePath } from './copy.ts';
import { follow, holdRoot } from './directory-handle.ts';
import { unpack } from './unpack.ts';

const files = new FileWorker();
afterAll(() => files.close());
let directory: string;
let root: FileHandle;
/** In the container. */
const at = (name: string) => join(directory, 'root', name);
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-archive-'));
  await mkdir(at('etc/deep'), { recursive: true });
  await mkdir(join(directory, 'machine'));
  await writeFile(at('etc/file'), 'old');
  root = await holdRoot(at(''));
});
afterEach(async () => {
  await root.close();
  await rm(directory, { recursive: true });
});

describe('a path is followed within the root', () => {
  const led = async (path: string, followsLast = true) => {
    const found = await follow(root, path, followsLast);
    await found?.directory.close();
    return found && `${found.path}${found.stats === undefined ? ' (missing)' : ''}`;
  };

  test.each([
    ['', '/'],
    ['/', '/'],
    ['//etc/./deep/', '/etc/deep'],
    ['../../etc/deep/../file', '/etc/file'],
    ['/etc/new', '/etc/new (missing)'],
    ['/etc/file/new', undefined],
    ['/nothing/new', undefined],
  ])('%s leads to %s', async (path, end) => {
    expect(await led(path)).toBe(end);
  });

  test('links lead on from where they stand, or from the root, and never above it', async () => {
    await symlink('/etc', at('absolute'));
    await symlink('../../../etc/deep', at('etc/above'));
    await symlink(join(directory, 'machine'), at('out'));
    await symlink('loop', at('loop'));
    expect(await led('/absolute/file')).toBe('/etc/file');
    expect(await led('/absolute', false)).toBe('/absolute');
    expect(await led('/absolute/above')).toBe('/etc/deep');
    expect(await led('/out')).toBeUndefined();
    await expect(led('/loop')).rejects.toThrow('too many symbolic links');
  });
});

describe('unpacking', () => {
  const owner = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
  const put = (into: string, members: readonly Member[], keepsKinds = false) =>
    unpack(root, into, inPieces(archiveOf(members)), { keepsKinds, owner }, files);

  test.each([
    true,
    false,
  ])('makes what is missing, replaces files and links, merges directories (%s)', async (keeps) => {
    await symlink('file', at('etc/link'));
    const members = [
      { ...member('deep/'), mode: 0o700, modifiedAt: '1000' },
      { ...member('deep/new'), body: 'new', mode: 0o4750, modifiedAt: '2000.5' },
      { ...member('link'), body: 'own' },
      member('not/there/yet'),
      member('second => deep/new'),
      member('soft -> deep/new'),
      { ...member('large'), body: 'x'.repeat(300_000) },
    ];
    await put('/etc', members, keeps);
    expect((await readFile(at('etc/large'), 'utf8')).length).toBe(300_000);
    expect(await readFile(at('etc/second'), 'utf8')).toBe('new');
    expect(await readFile(at('etc/soft'), 'utf8')).toBe('new');
    expect(await readFile(at('etc/file'), 'utf8')).toBe('old');
    expect(await readFile(at('etc/link'), 'utf8')).toBe('own');
    expect(await readdir(at('etc/not/there'))).toEqual(['yet']);
    const made = await lstat(at('etc/deep/new'));
    expect([made.mode & 0o7777, made.mtimeMs]).toEqual([0o4750, 2_000_500]);
    const merged = await lstat(at('etc/deep'));
    expect([merged.mode & 0o7777, merged.mtimeMs]).toEqual([0o700, 1_000_000]);
  });

  test("goes where the container's links lead within it, never to the machine", async () => {
    const machine = join(directory, 'machine');
    await symlink(machine, at('out'));
    await expect(put('/', [member('out/file')])).rejects.toThrow('/out is not a directory');
    await mkdir(join(at(''), machine), { recursive: true });
    await put('/', [member('out/file')]);
    expect(await readdir(machine)).toEqual([]);
    expect(await readdir(join(at(''), machine))).toEqual(['file']);
    await put('/', [member(`further -> ${machine}`), member('further/second')]);
    expect(await readdir(machine)).toEqual([]);
    await expect(put('/etc', [member('../up')])).rejects.toThrow('"../up" is outside of "/etc"');
    await expect(put('/etc', [member('hard => ../../machine/x')])).rejects.toThrow('is outside');
  });

  test('keeps files files and directories directories if asked to, else puts one in the place of the other', async () => {
    await expect(put('/etc', [member('deep')], true)).rejects.toThrow('cannot overwrite directory "deep"');
    await expect(put('/etc', [member('file/')], true)).rejects.toThrow('cannot overwrite non-directory "file"');
    await put('/etc', [member('deep'), member('file/')]);
    expect((await lstat(at('etc/deep'))).isFile()).toBe(true);
    expect((await lstat(at('etc/file'))).isDirectory()).toBe(true);
  });

  test('refuses an archive that is cut', async () => {
    const cut = archiveOf([{ name: 'a', body: 'x'.repeat(2000) }]).subarray(0, 1500);
    await expect(unpack(root, '/etc', inPieces(cut), { keepsKinds: true, owner }, files)).rejects.toThrow(
      'unexpected EOF',
    );
  });
});

test.each([
  ['/a/b', '/a/b', 'b', false],
  ['a/b/', '/a/b', 'b', true],
  ['/a/b/.', '/a/b', '.', true],
  ['/a/b/..', '/a', 'a', false],
  ['/', '/', '/', true],
  ['.', '/', '.', true],
  ['/a/.b', '/a/.b', '.b', false],
  ['/é', '/Ã©', 'é', false],
])('a client that asks for %s means %s and calls it %s', (text, path, name, isDirectory) => {
  expect(parsePath(text)).toEqual({ path, name, isDirectory });
});

test('modes are told as Go numbers them', async () => {
  await symlink('x', at('link'));
  expect(goMode(await lstat(at('link')))).toBe(134218239);
  expect(goMode(await lstat('/dev/null'))).toBe(2 ** 26 + 2 ** 21 + 0o666);
  expect(goMode(await lstat('/tmp'))).toBe(2 ** 31 + 2 ** 20 + 0o777);
});
