import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { type ArchiveEntry, buildArchive, inChunks, member } from '../../../../test/support/images/archive.ts';
import { saveExport } from './export-destination.ts';
import { openImportSource } from './import-source.ts';

const never = new AbortController().signal;
let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'ruche-transfer-'));
});
afterEach(() => rm(root, { recursive: true }));

const save = (name: string, members: readonly ArchiveEntry[]) =>
  saveExport(join(root, name), inChunks(buildArchive(members)), never);

test.each(['out', 'out.tar', 'out.tgz'])(
  'an export to %s can be imported again, and is never overwritten',
  async (name) => {
    await save(name, [{ name: 'table', body: 'orders', mode: 0o662 }]);
    await expect(save(name, [])).rejects.toMatchObject({ code: 'output-file-exists' });
    const source = await openImportSource(join(root, name));
    await saveExport(join(root, 'copy'), source.read(never), never);
    const table = join(root, 'copy/table');
    expect([await readFile(table, 'utf8'), (await stat(table)).mode & 0o777]).toEqual(['orders', 0o662]);
  },
);

test.each(['out', 'out.tar', 'out.tgz'])('an export to %s that fails at its very end leaves nothing', async (name) => {
  async function* archive() {
    yield buildArchive([member('table')]);
    throw new Error('cut');
  }
  await expect(saveExport(join(root, name), archive(), never)).rejects.toThrow('cut');
  expect(await readdir(root)).toEqual([]);
});

test.each<[string, ArchiveEntry[]]>([
  ['a path outside', [member('../../marker')]],
  ['a write through a link', [member('up -> ../..'), member('up/marker')]],
  ['a setuid file', [{ name: 'shell', mode: 0o4755 }]],
  ['a device', [{ name: 'null', kind: 'characterDevice', deviceMajor: 1, deviceMinor: 3 }]],
])('an export to a directory rejects %s', async (_what, members) => {
  await expect(save('out', members)).rejects.toThrow();
  expect(await readdir(root)).toEqual([]);
});

test.each([
  [['up -> /etc', './up//marker']],
  [['up -> /etc', 'up/']],
  [['up -> /etc', 'copy => up/passwd']],
  [['up -> /etc', 'same => up', 'same/marker']],
])('an export to an archive rejects the path through a link in %j', async (names) => {
  await expect(save('out.tar', names.map(member))).rejects.toThrow('through a symbolic link');
});

test('an export warns about a Git directory', async () => {
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => stderr.mockRestore());
  await save('plain', ['.gitignore', 'site.git/config'].map(member));
  expect(stderr).not.toHaveBeenCalled();
  await save('planted', [member('site/.git/config')]);
  expect(String(stderr.mock.calls[0]?.[0])).toContain('contains the Git repository site/.git.');
  // Git obeys the settings of a bare repository too, and they can give it a working tree.
  await save('bare', ['logs/HEAD', 'site/config', 'site/HEAD'].map(member));
  expect(String(stderr.mock.calls[1]?.[0])).toContain('contains the Git repository site/.');
});

test('an import fails if a file changes while its directory is read', async () => {
  await mkdir(join(root, 'base'));
  await writeFile(join(root, 'base/table'), 'one');
  async function* readWhileWriting() {
    for await (const chunk of (await openImportSource(root)).read(never)) {
      await writeFile(join(root, 'base/table'), 'one, two');
      yield chunk;
    }
  }
  await expect(buffer(readWhileWriting())).rejects.toThrow('stop the application');
});

test.each([
  [['data/', 'data/table'], expect.stringContaining('becomes a subdirectory')],
  [['./'], expect.stringContaining('has no files')],
  [['./', './data/table'], undefined],
  [['table'], undefined],
])('an import checks the layout of the archive %j', async (names, warning) => {
  await save('in.tar', names.map(member));
  expect((await openImportSource(join(root, 'in.tar'))).warning).toEqual(warning);
});

test('names the missing directory of a destination', async () => {
  await expect(save('missing/out.tar', [])).rejects.toThrow('missing does not exist');
});

const [NAMED_USER, OWNING_GROUP, NAMED_GROUP] = [2, 4, 8];
const aclEntry = (tag: number, permissions: number) => String.fromCharCode(tag, 0, permissions, 0, 1, 0, 0, 0);

test.each([
  ['lets only another user write', aclEntry(NAMED_USER, 6) + aclEntry(OWNING_GROUP, 4), 0o644],
  ['excludes a user', aclEntry(NAMED_USER, 0) + aclEntry(OWNING_GROUP, 6), 0o600],
  ['excludes a group', aclEntry(OWNING_GROUP, 6) + aclEntry(NAMED_GROUP, 0), 0o660],
])('an export to a directory gives nobody more access than an ACL that %s', async (_what, entries, mode) => {
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => stderr.mockRestore());
  const xattrs = new Map([['system.posix_acl_access', `\x02\0\0\0${entries}`]]);
  await save('out', [{ name: 'table', mode: 0o664, xattrs }]);
  expect((await stat(join(root, 'out/table'))).mode & 0o777).toBe(mode);
  expect(String(stderr.mock.calls[0]?.[0])).toContain('ACL');
});
