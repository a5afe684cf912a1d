// @slow

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { constants, gzipSync, zstdCompressSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { decompress } from './decompress.ts';

const withChecksum = { params: { [constants.ZSTD_c_checksumFlag]: 1 } };
const compressors: Record<string, (input: Buffer) => Buffer> = {
  gzip: (input) => gzipSync(input),
  zstd: (input) => zstdCompressSync(input),
  'zstd with checksums': (input) => zstdCompressSync(input, withChecksum),
  xz: (input) => execFileSync('xz', ['-0'], { input }),
  bzip2: (input) => execFileSync('bzip2', [], { input }),
};
/** One part fills the decoder's output buffer exactly. */
const parts = [randomBytes(140_000), Buffer.alloc(0), Buffer.alloc(256 * 1024, 7), Buffer.from('end')];

async function* inChunks(bytes: Buffer, size: number): AsyncGenerator<Buffer> {
  for (let offset = 0; offset < bytes.length; offset += size) yield bytes.subarray(offset, offset + size);
}

const decode = (bytes: Buffer, chunkBytes = bytes.length) => buffer(decompress(inChunks(bytes, chunkBytes)));

describe.each(Object.entries(compressors))('%s', (_name, compress) => {
  const frames = parts.map(compress);
  const whole = Buffer.concat(frames);
  const firstFrameBytes = frames[0]?.length ?? 0;

  test('decodes all frames, wherever the chunks end', async () => {
    for (const size of [whole.length, firstFrameBytes, firstFrameBytes + 1, 1001])
      expect((await decode(whole, size)).equals(Buffer.concat(parts))).toBe(true);
  });

  test('rejects truncated data', async () => {
    for (const length of [20, firstFrameBytes - 1, firstFrameBytes + 1, firstFrameBytes + 5, whole.length - 1])
      await expect(decode(whole.subarray(0, length)), `${length} bytes`).rejects.toThrow(/corrupt \w+ data/);
  });

  test('rejects other data between frames', async () => {
    for (const gap of [Buffer.alloc(5), Buffer.from('other data')])
      for (const size of [1 << 20, 1001])
        await expect(decode(Buffer.concat([whole, gap, whole]), size)).rejects.toThrow(/corrupt \w+ data/);
  });

  test('fails with the error of a source that fails between two frames', async () => {
    async function* failing(): AsyncGenerator<Buffer> {
      yield whole;
      throw new Error('the disk failed');
    }
    await expect(buffer(decompress(failing()))).rejects.toThrow(/^the disk failed$/);
  });

  test('delivers everything to a reader that is slower than the decoder', async () => {
    let length = 0;
    for await (const chunk of decompress(inChunks(whole, 65_536))) {
      length += chunk.length;
      for (let turn = 0; turn < 2000; turn++) await new Promise(setImmediate);
    }
    expect(length).toBe(Buffer.concat(parts).length);
  });
});

test('ignores skippable zstd frames in any position', async () => {
  const skippable = Buffer.from('\x5e\x2a\x4d\x18\x04\0\0\0note', 'latin1');
  const frames = [skippable, zstdCompressSync('one '), skippable, zstdCompressSync('two'), skippable];
  expect(String(await decode(Buffer.concat(frames)))).toBe('one two');
});

test('accepts gzip data that is padded with zeros', async () => {
  expect(String(await decode(Buffer.concat([gzipSync('text'), Buffer.alloc(10_240)]), 1000))).toBe('text');
});

test('does not take a file name for the magic number of bzip2', async () => {
  expect(String(await decode(Buffer.from('BZh9-notes.txt')))).toBe('BZh9-notes.txt');
});
