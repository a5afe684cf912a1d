import { buffer } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { buildArchive, inChunks, member } from '../../../test/support/images/archive.ts';
import { END_OF_ARCHIVE } from './encode.ts';
import { validateTar } from './validate.ts';

// The first file looks like an end marker.
const archive = buildArchive([{ name: 'wal', body: Buffer.alloc(2_048) }, member('table')]);
const validate = (bytes: Buffer) => buffer(validateTar(inChunks(bytes)));

test('passes a complete archive on unchanged', async () => {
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
  await expect(validateTar(inChunks(buildArchive([member(entry)]))).next()).rejects.toThrow('is absolute or contains');
});

test('rethrows an error that follows the last byte', async () => {
  async function* source() {
    yield archive;
    throw new Error('a file has changed');
  }
  await expect(buffer(validateTar(source()))).rejects.toThrow('a file has changed');
});
