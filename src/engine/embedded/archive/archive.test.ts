import { type FileHandle, lstat, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  buildArchive,
  inChunks,
  type Member,
  member,
} from '../../../../test/support/engine/embedded/images/archive.ts';
import { FileWorker } from '../host/file-worker.ts';
import { goMode, parsePath } from './copy.ts';
import { openRootDirectory, resolveInRoot } from './directory-handle.ts';
import { unpack } from './unpack.ts';

const files = new FileWorker();
afterAll(() => files.close());
let directory: string;
let root: FileHandle;
/** Returns the host path of a file in the container. */
const containerPath = (name: string) => join(directory, 'root', name);
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-archive-'));
  await mkdir(containerPath('etc/deep'), { recursive: true });
  await mkdir(join(directory, 'machine'));
  await writeFile(containerPath('etc/file'), 'old');
  root = await openRootDirectory(containerPath(''));
});
afterEach(async () => {
  await root.close();
  await rm(directory, { recursive: true });
});

describe('path resolution within the root', () => {
  const resolved = async (path: string, followLast = true) => {
    const found = await resolveInRoot(root, path, followLast);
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
  ])('resolves %s to %s', async (path, expected) => {
    expect(await resolved(path)).toBe(expected);
  });

  test('resolves relative and absolute symlinks without escaping the root', async () => {
    await symlink('/etc', containerPath('absolute'));
    await symlink('../../../etc/deep', containerPath('etc/above'));
    await symlink(join(directory, 'machine'), containerPath('out'));
    await symlink('loop', containerPath('loop'));
    expect(await resolved('/absolute/file')).toBe('/etc/file');
    expect(await resolved('/absolute', false)).toBe('/absolute');
    expect(await resolved('/absolute/above')).toBe('/etc/deep');
    expect(await resolved('/out')).toBeUndefined();
    await expect(resolved('/loop')).rejects.toThrow('too many symbolic links');
  });
});

describe('unpacking', () => {
  const owner = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
  const extract = (into: string, members: readonly Member[], noOverwriteDirNonDir = false) =>
    unpack(root, into, inChunks(buildArchive(members)), { noOverwriteDirNonDir, owner }, files);

  test.each([
    true,
    false,
  ])('creates missing paths, replaces files and links, and merges directories (%s)', async (preserveTypes) => {
    await symlink('file', containerPath('etc/link'));
    const members = [
      { ...member('deep/'), mode: 0o700, modifiedAt: '1000' },
      { ...member('deep/new'), body: 'new', mode: 0o4750, modifiedAt: '2000.5' },
      { ...member('link'), body: 'own' },
      member('not/there/yet'),
      member('second => deep/new'),
      member('soft -> deep/new'),
      { ...member('large'), body: 'x'.repeat(300_000) },
    ];
    await extract('/etc', members, preserveTypes);
    expect((await readFile(containerPath('etc/large'), 'utf8')).length).toBe(300_000);
    expect(await readFile(containerPath('etc/second'), 'utf8')).toBe('new');
    expect(await readFile(containerPath('etc/soft'), 'utf8')).toBe('new');
    expect(await readFile(containerPath('etc/file'), 'utf8')).toBe('old');
    expect(await readFile(containerPath('etc/link'), 'utf8')).toBe('own');
    expect(await readdir(containerPath('etc/not/there'))).toEqual(['yet']);
    const created = await lstat(containerPath('etc/deep/new'));
    expect([created.mode & 0o7777, created.mtimeMs]).toEqual([0o4750, 2_000_500]);
    const merged = await lstat(containerPath('etc/deep'));
    expect([merged.mode & 0o7777, merged.mtimeMs]).toEqual([0o700, 1_000_000]);
  });

  test("follows the container's symlinks within its root and never writes to the host", async () => {
    const hostDirectory = join(directory, 'machine');
    await symlink(hostDirectory, containerPath('out'));
    await expect(extract('/', [member('out/file')])).rejects.toThrow('/out is not a directory');
    await mkdir(join(containerPath(''), hostDirectory), { recursive: true });
    await extract('/', [member('out/file')]);
    expect(await readdir(hostDirectory)).toEqual([]);
    expect(await readdir(join(containerPath(''), hostDirectory))).toEqual(['file']);
    await extract('/', [member(`further -> ${hostDirectory}`), member('further/second')]);
    expect(await readdir(hostDirectory)).toEqual([]);
    await expect(extract('/etc', [member('../up')])).rejects.toThrow('"../up" is outside of "/etc"');
    await expect(extract('/etc', [member('hard => ../../machine/x')])).rejects.toThrow('is outside');
  });

  test('replaces a file with a directory, or the reverse, only when allowed', async () => {
    await expect(extract('/etc', [member('deep')], true)).rejects.toThrow('cannot overwrite directory "deep"');
    await expect(extract('/etc', [member('file/')], true)).rejects.toThrow('cannot overwrite non-directory "file"');
    await extract('/etc', [member('deep'), member('file/')]);
    expect((await lstat(containerPath('etc/deep'))).isFile()).toBe(true);
    expect((await lstat(containerPath('etc/file'))).isDirectory()).toBe(true);
  });

  test('rejects a truncated archive', async () => {
    const truncated = buildArchive([{ name: 'a', body: 'x'.repeat(2000) }]).subarray(0, 1500);
    await expect(
      unpack(root, '/etc', inChunks(truncated), { noOverwriteDirNonDir: true, owner }, files),
    ).rejects.toThrow('unexpected EOF');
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
])('parses %s as path %s with archive name %s', (text, path, name, isDirectory) => {
  expect(parsePath(text)).toEqual({ path, name, isDirectory });
});

test("reports modes in Go's encoding", async () => {
  await symlink('x', containerPath('link'));
  expect(goMode(await lstat(containerPath('link')))).toBe(134218239);
  expect(goMode(await lstat('/dev/null'))).toBe(2 ** 26 + 2 ** 21 + 0o666);
  expect(goMode(await lstat('/tmp'))).toBe(2 ** 31 + 2 ** 20 + 0o777);
});
