import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { buildArchive, inChunks, member } from '../../../test/support/images/archive.ts';
import { gateOnly } from '../../../test/support/skip.ts';
import { END_OF_ARCHIVE, encodeHeader, encodeSparseStart, padding } from './encode.ts';
import { BARE_HEADER, encodePax, type TarHeader } from './header.ts';
import { normalizeTar } from './normalize.ts';

// The first file looks like an end marker.
const archive = buildArchive([{ name: 'wal', body: Buffer.alloc(2_048) }, member('table')]);
const validate = (bytes: Buffer) => buffer(normalizeTar(inChunks(bytes)));

test('does not change an archive that is already in its format', async () => {
  expect(await validate(archive)).toEqual(archive);
});

test('rejects an archive that is cut anywhere before its end marker', async () => {
  for (let length = 0; length <= archive.length - END_OF_ARCHIVE.length; length += 128)
    await expect(validate(archive.subarray(0, length))).rejects.toThrow('unexpected EOF');
});

test('rejects entries that are hidden behind the end marker', async () => {
  await expect(validate(Buffer.concat([archive, archive]))).rejects.toThrow('after its end marker');
});

test.each(['/etc/passwd', 'a/../../b', 'link => ../b'])('does not pass on the entry %s', async (entry) => {
  await expect(normalizeTar(inChunks(buildArchive([member(entry)]))).next()).rejects.toThrow('is absolute or contains');
});

test('rethrows an error that follows the last byte', async () => {
  async function* source() {
    yield archive;
    throw new Error('a file has changed');
  }
  await expect(buffer(normalizeTar(source()))).rejects.toThrow('a file has changed');
});

/** Returns an entry with any type and size, which need not match its body. */
function rawEntry(type: string, header: Partial<TarHeader>, body: Buffer = Buffer.alloc(0)): Buffer {
  const block = encodeHeader({ ...BARE_HEADER, name: 'plain', sizeBytes: body.length, ...header });
  block.write(type, 156);
  block.fill(' ', 148, 156);
  const checksum = block.reduce((sum, byte) => sum + byte, 0);
  block.write(`${checksum.toString(8).padStart(6, '0')}\0`, 148);
  return Buffer.concat([block, body, padding(body.length)]);
}

const pax = (type: 'g' | 'x', records: Record<string, string>) =>
  rawEntry(type, {}, encodePax(new Map(Object.entries(records))));
const hidden = rawEntry('0', { name: 'hidden', mode: 0o4755 });
const archiveOf = (entries: readonly Buffer[]) => Buffer.concat([...entries, END_OF_ARCHIVE]);

function listWithTar(input: Buffer): string[] {
  return execFileSync('tar', ['-t', '-f', '-', '--ignore-zeros'], { input, encoding: 'utf8' }).split('\n').slice(0, -1);
}

test.each<[string, Buffer[]]>([
  ['a global size', [pax('g', { size: '0' }), rawEntry('0', {}, hidden)]],
  ['a global path', [pax('g', { path: 'other' }), rawEntry('0', {})]],
  ['two extended headers', [pax('x', { size: '512' }), pax('x', { uid: '1' }), rawEntry('0', {}), hidden]],
  ['a symbolic link with a size', [rawEntry('2', { linkName: 'a', sizeBytes: 512 }), rawEntry('0', { name: 'next' })]],
])('tar sees exactly the admitted entries of an archive with %s', async (_what, entries) => {
  const admitted: string[] = [];
  const admit = (header: TarHeader) => {
    admitted.push(header.name);
    return header;
  };
  const normalized = await buffer(normalizeTar(inChunks(archiveOf(entries)), admit));
  expect(listWithTar(normalized)).toEqual(admitted);
  expect(listWithTar(archiveOf(entries))).not.toEqual(admitted);
});

const unalignedRegions = [0, 512].map((offset) => ({ offset, sizeBytes: 256 }));

test.each<[string, Buffer[]]>([
  ['null byte', [pax('x', { path: 'a/..\0x' }), rawEntry('5', {})]],
  ['name of a directory', [rawEntry('7', { name: 'plain/' }, hidden)]],
  ['name of a directory', [rawEntry('2', { name: '.', linkName: '/etc' })]],
  ['inside a block', [encodeSparseStart({ ...BARE_HEADER, name: 'a', sizeBytes: 1024 }, unalignedRegions), hidden]],
])('rejects an entry that programs read in different ways: %s', async (reason, entries) => {
  await expect(validate(archiveOf(entries))).rejects.toThrow(reason);
});

test('keeps holes, links, long names and times that a ustar header cannot hold', async () => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'ruche-normalize-'));
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  const [source, copy] = [join(directory, 'source'), join(directory, 'copy')];
  for (const path of [source, copy]) fs.mkdirSync(path);
  const sizes = { ['ü'.repeat(100)]: 8_000_000, 'ends-with-data': 4_000_003 };
  for (const [name, sizeBytes] of Object.entries(sizes)) {
    const file = fs.openSync(join(source, name), 'w');
    for (const position of [1_000_000, 4_000_000]) fs.writeSync(file, 'row', position);
    fs.ftruncateSync(file, sizeBytes);
    fs.closeSync(file);
  }
  fs.linkSync(join(source, 'ends-with-data'), join(source, 'hard'));
  fs.symlinkSync('x'.repeat(200), join(source, 'soft'));
  fs.utimesSync(join(source, 'hard'), new Date(0), new Date('1960-01-01'));
  const original = execFileSync('tar', ['-c', '-f', '-', '--format=posix', '--sparse', '-C', source, '.']);
  const normalized = await validate(original);
  expect(normalized.length).toBeLessThan(1_000_000);
  expect(await validate(normalized)).toEqual(normalized);
  execFileSync('tar', ['-x', '-p', '-f', '-', '--warning=no-timestamp', '-C', copy], { input: normalized });
  expect(execFileSync('tar', ['--compare', '-f', '-', '-C', copy], { input: original, encoding: 'utf8' })).toBe('');
});

test('accepts a sparse file whose list of regions has more than 1 MiB', gateOnly, async () => {
  const regions = Array.from({ length: 60_000 }, (_, index) => ({ offset: 1e14 + index * 1024, sizeBytes: 512 }));
  const start = encodeSparseStart({ ...BARE_HEADER, name: 'table', sizeBytes: 2e14 }, regions);
  expect(start.length).toBeGreaterThan(1024 ** 2);
  const original = archiveOf([start, Buffer.alloc(regions.length * 512, 'row')]);
  expect((await buffer(normalizeTar(inChunks(original, 65_536)))).equals(original)).toBe(true);
});

test('names a sparse file that has too many regions', async () => {
  const format = pax('x', { 'GNU.sparse.major': '1', 'GNU.sparse.minor': '0', 'GNU.sparse.realsize': '1' });
  const entry = rawEntry('0', { name: 'table' }, Buffer.from('9000000\n'.padEnd(512, '\0')));
  await expect(validate(archiveOf([format, entry]))).rejects.toThrow(/"table" has more than .* --sparse=never/);
});
