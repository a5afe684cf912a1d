import { execFileSync } from 'node:child_process';
import { mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import * as fc from 'fast-check';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { buildArchive, inChunks, readMembers } from '../../../test/support/images/archive.ts';
import { BLOCK_BYTES } from './header.ts';
import { startsWithTarHeader } from './reader.ts';

const bytes = (max: number) => fc.stringMatching(new RegExp(`^[\\x01-\\xff]{1,${max}}$`));
const header = fc.record({
  name: bytes(300),
  mode: fc.integer({ min: 0, max: 0o7777 }),
  uid: fc.integer({ min: 0, max: 2 ** 32 - 2 }),
  gid: fc.integer({ min: 0, max: 2 ** 32 - 2 }),
  modifiedAt: fc.oneof(fc.nat().map(String), fc.constant('1234.5678')),
  xattrs: fc
    .dictionary(fc.stringMatching(/^user\.[a-z]{1,5}$/), bytes(50))
    .map((each) => new Map(Object.entries(each))),
  body: fc.string({ maxLength: 2000 }),
});

test('round-trips entries with arbitrary bytes in names and attributes', async () => {
  await fc.assert(
    fc.property(fc.array(header, { maxLength: 5 }), fc.integer({ min: 1, max: 3000 }), async (members, size) => {
      const files = members.map((member) => ({ ...member, name: member.name.replace(/\/+$/, '') || 'f' }));
      const read = await readMembers(inChunks(buildArchive(files), size));
      expect(read.map(({ header: { sizeBytes: _, ...rest }, body }) => ({ ...rest, body }))).toEqual(
        files.map((file) => ({
          ...file,
          kind: 'file',
          linkName: '',
          deviceMajor: 0,
          deviceMinor: 0,
          body: Buffer.from(file.body).toString('latin1'),
        })),
      );
    }),
    { numRuns: 60 },
  );
});

test('reads archives from another tar implementation', async () => {
  const other = pack();
  const long = `${'d'.repeat(120)}/${'f'.repeat(120)}`;
  other.entry({ name: 'dir', type: 'directory', mode: 0o700 });
  other.entry({ name: long, mode: 0o4755, uid: 1000, gid: 50 }, 'body');
  other.entry({ name: 'link', type: 'symlink', linkname: long });
  other.entry({ name: 'null', type: 'character-device', devmajor: 1, devminor: 3 });
  other.finalize();
  const read = await readMembers(Readable.from(other));
  expect(
    read.map(({ header: { name, kind, mode, linkName, deviceMajor, deviceMinor } }) => [
      name,
      kind,
      mode & 0o7000,
      linkName,
      deviceMajor,
      deviceMinor,
    ]),
  ).toEqual([
    ['dir', 'directory', 0, '', 0, 0],
    [long, 'file', 0o4000, '', 0, 0],
    ['link', 'symlink', 0, long, 0, 0],
    ['null', 'characterDevice', 0, '', 1, 3],
  ]);
  expect(read[1]?.body).toBe('body');
});

test('skips a body that an old implementation stored for a directory', async () => {
  const read = await readMembers(inChunks(buildArchive([{ name: 'dir/', body: 'x'.repeat(600) }, { name: 'after' }])));
  expect(read.map(({ header: { name, kind, sizeBytes } }) => [name, kind, sizeBytes])).toEqual([
    ['dir/', 'directory', 0],
    ['after', 'file', 0],
  ]);
});

test('reads an archive that ends right after its last body', async () => {
  const archive = buildArchive([{ name: 'a', body: 'abc' }]).subarray(0, BLOCK_BYTES + 3);
  expect(await readMembers(inChunks(archive))).toMatchObject([{ body: 'abc' }]);
});

describe('sparse files from GNU tar', () => {
  let directory: string;
  const archiveWith = (...flags: string[]) =>
    execFileSync('tar', ['-C', directory, '--sparse', '--hole-detection=raw', ...flags, '-cf-', 'sparse', 'after']);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-sparse-'));
    await writeFile(join(directory, 'after'), 'after');
    await using file = await open(join(directory, 'sparse'), 'w');
    // The list of this many regions needs several blocks.
    for (let region = 1; region <= 60; region++) await file.write(`region ${region}`, region * 20_000);
    await file.truncate(2_000_001);
  });
  afterAll(() => rm(directory, { recursive: true }));

  test.each(['0.1', '1.0'])('have their name and content in the format %s', async (version) => {
    const archive = archiveWith('--format=posix', `--sparse-version=${version}`);
    expect(archive.includes('GNU.sparse.')).toBe(true);
    const [sparse, after] = await readMembers(inChunks(archive, 700));
    expect(sparse?.header).toMatchObject({ name: 'sparse', sizeBytes: 2_000_001 });
    expect(sparse?.body === (await readFile(join(directory, 'sparse'), 'latin1'))).toBe(true);
    expect(after?.body).toBe('after');
  });

  test.each(['--format=gnu', '--sparse-version=0.0'])('are recognized but rejected with %s', async (flag) => {
    const archive = archiveWith('--format=posix', flag);
    expect(await startsWithTarHeader(inChunks(archive))).toBe(true);
    await expect(readMembers(inChunks(archive))).rejects.toThrow('"sparse" is a sparse file in an old format');
  });

  test.each([
    ['overlapping regions', '\n39936\n', '\n19968\n'],
    ['more data than the body has', '\n512\n', '\n513\n'],
    ['a region beyond the end', 'realsize=2', 'realsize=1'],
  ])('are rejected with %s', async (_name, valid, invalid) => {
    const text = archiveWith('--format=posix').toString('latin1').replace(valid, invalid);
    await expect(readMembers(inChunks(Buffer.from(text, 'latin1')))).rejects.toThrow('invalid list of regions');
  });
});

describe('rejects an invalid archive', () => {
  const good = buildArchive([{ name: 'a', body: 'x'.repeat(600) }]);
  const read = (archive: Buffer) => readMembers(inChunks(archive));

  test('that is truncated in a header or body', async () => {
    for (const length of [100, BLOCK_BYTES, BLOCK_BYTES + 599]) {
      await expect(read(good.subarray(0, length))).rejects.toThrow('invalid archive: unexpected EOF');
    }
  });
  test('with a header that was overwritten with zeros', async () => {
    const damaged = buildArchive([{ name: 'a' }, { name: 'b' }, { name: 'c' }]).fill(0, BLOCK_BYTES, 2 * BLOCK_BYTES);
    await expect(read(damaged)).rejects.toThrow('a header consists of zeros');
  });
  test('with a wrong checksum', async () => {
    const broken = Buffer.from(good);
    broken[0] = 0x62;
    await expect(read(broken)).rejects.toThrow('wrong checksum');
  });
  test('that is not a tar archive, with a clear message', async () => {
    await expect(read(Buffer.from('root:x:0:0:root:/root:/bin/bash\n'.repeat(40)))).rejects.toThrow(
      'it is not a tar archive',
    );
  });
  test('with a pax record whose length exceeds the data', async () => {
    const pax = buildArchive([{ name: 'n'.repeat(150) }]);
    pax.write('999', BLOCK_BYTES, 'latin1');
    await expect(read(pax)).rejects.toThrow('invalid record');
  });
  test('with too many consecutive extended headers', async () => {
    const one = buildArchive([{ name: 'n'.repeat(150) }]).subarray(0, 2 * BLOCK_BYTES);
    await expect(read(Buffer.concat(Array.from({ length: 50 }, () => one)))).rejects.toThrow(
      'too many extended headers',
    );
  });
});

test('reads or rejects a randomly corrupted archive without hanging', async () => {
  const good = buildArchive([
    { name: 'n'.repeat(150), xattrs: new Map([['user.a', 'b']]), body: 'body' },
    { name: 'link', kind: 'symlink', linkName: 'l'.repeat(150) },
    { name: 'dir/', kind: 'directory' },
  ]);
  const damage = fc.array(fc.tuple(fc.nat(good.length - 1), fc.integer({ min: 0, max: 255 })), {
    minLength: 1,
    maxLength: 8,
  });
  await fc.assert(
    fc.property(damage, fc.nat(good.length), async (changes, length) => {
      const damaged = Buffer.from(good.subarray(0, length));
      for (const [at, value] of changes) if (at < damaged.length) damaged[at] = value;
      const outcome = await readMembers(inChunks(damaged)).catch((error: unknown) => error);
      if (!Array.isArray(outcome)) expect(outcome).toMatchObject({ code: 'image-archive-invalid' });
    }),
    { numRuns: 300 },
  );
});
