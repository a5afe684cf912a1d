// @slow

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { buildArchive, member } from '../../../test/support/images/archive.ts';
import { neverAborted } from '../../../test/support/images/store.ts';
import { computeDigest } from '../digest.ts';
import { DEFAULT_LAYER_LIMITS, type LayerLimits } from './limits.ts';
import { unpackLayer } from './unpack.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-images-'));
});
afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

async function unpack(archive: Buffer, limits: Partial<LayerLimits> = {}, signal = neverAborted) {
  const path = join(directory, 'archive');
  await writeFile(path, archive);
  const bytes: number[] = [];
  const options = {
    limits: { ...DEFAULT_LAYER_LIMITS, ...limits },
    signal,
    onBytes: (size: number) => bytes.push(size),
  };
  return { ...(await unpackLayer(path, join(directory, 'layer'), options)), bytes };
}

const plain = buildArchive([member('deep/er/file'), { name: 'zeros', body: Buffer.alloc(300_000) }]);

test.each<[string, Buffer]>([
  ['none', plain],
  ['gzip', gzipSync(plain)],
  ['zstd', zstdCompressSync(plain)],
])(
  'compression %s: digests the uncompressed archive and reports progress in compressed bytes',
  async (compression, archive) => {
    const layer = await unpack(archive);
    expect(layer).toMatchObject({
      diffId: computeDigest(plain),
      compression,
      entries: 2,
      sizeBytes: 300_001,
      isOpaque: false,
    });
    expect(layer.bytes.at(-1)).toBe(archive.length);
    expect((await readFile(join(directory, 'layer/zeros'))).length).toBe(300_000);
  },
);

test('includes data after the end-of-archive marker in the digest', async () => {
  const longer = Buffer.concat([plain, Buffer.alloc(100_000, 7)]);
  expect((await unpack(longer)).diffId).toBe(computeDigest(longer));
});

describe('rejects a decompression bomb', () => {
  test('that exceeds the compression ratio limit', async () => {
    const bomb = gzipSync(buildArchive([{ name: 'zeros', body: Buffer.alloc(4_000_000) }]));
    await expect(unpack(bomb, { maxRatio: 100, ratioThresholdBytes: 1_000_000 })).rejects.toThrow(
      'more than 100 bytes per compressed byte',
    );
  });
  test('that exceeds the size or entry limit', async () => {
    await expect(unpack(plain, { maxBytes: 1000 })).rejects.toThrow('more than 1000 bytes');
    await rm(join(directory, 'layer'), { recursive: true });
    await expect(unpack(plain, { maxEntries: 1 })).rejects.toThrow('more than 1 entries');
  });
});

test.each<[string, Buffer]>([
  ['gzip', gzipSync(plain).fill(0x55, 200, 260)],
  ['zstd', zstdCompressSync(plain).fill(0x55, 20, 60)],
  ['tar', Buffer.alloc(2048, 0x55)],
])('rejects corrupt %s data', async (_kind, archive) => {
  await expect(unpack(archive)).rejects.toMatchObject({ code: 'image-archive-invalid' });
});

test('rejects with the abort reason when aborted', async () => {
  const stop = new AbortController();
  stop.abort(new Error('stop requested'));
  await expect(unpack(plain, {}, stop.signal)).rejects.toThrow('stop requested');
});
