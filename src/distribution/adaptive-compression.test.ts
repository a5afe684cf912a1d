// @slow

import { randomBytes } from 'node:crypto';
import { zstdCompressSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { inChunks } from '../../test/support/images/archive.ts';
import { singleChunk } from '../../test/support/images/store.ts';
import { decodeChunks, encodeChunks } from './adaptive-compression.ts';

const MIB = 1024 * 1024;
/** 32 MiB, of which half is random. */
const layer = Buffer.concat(Array.from({ length: 256 }, () => [randomBytes(MIB / 16), Buffer.alloc(MIB / 16)]).flat());

/** Sends bytes over a link of some speed, checks that they arrive, and returns the share of them that crossed the link. */
async function transfer(bytes: Buffer, bytesPerMs: number): Promise<number> {
  const clock = new ManualClock(0);
  let sentBytes = 0;
  async function* link(): AsyncGenerator<Buffer> {
    for await (const message of encodeChunks(inChunks(bytes, MIB), clock)) {
      sentBytes += message.length;
      clock.advance(message.length / bytesPerMs);
      yield message;
    }
  }
  expect(Buffer.concat(await Array.fromAsync(decodeChunks(link()))).equals(bytes)).toBe(true);
  return sentBytes / bytes.length;
}

test('compresses everything on a link of 100 Mbit/s', async () => {
  expect(await transfer(layer, 12_500)).toBeCloseTo(0.5, 1);
});

test('stops compressing on a link of 10 Gbit/s', async () => {
  expect(await transfer(layer, 1_250_000)).toBeGreaterThan(0.85);
});

test('does not enlarge data that cannot be compressed', async () => {
  expect(await transfer(randomBytes(MIB), 12_500)).toBeLessThan(1.00001);
});

test.each([
  ['expands too much', Buffer.concat([Buffer.of(1), zstdCompressSync(Buffer.alloc(MIB))])],
  ['is corrupt', Buffer.from('\x01not zstd')],
  ['has an unknown encoding', Buffer.of(2, 0)],
  ['is empty', Buffer.of()],
])('rejects a message that %s', async (_name, message) => {
  await expect(Array.fromAsync(decodeChunks(singleChunk(message)))).rejects.toMatchObject({
    code: 'message-malformed',
  });
});

test('delivers chunks of any size and content, each from its own message', async () => {
  const sizes = fc.oneof(fc.integer({ min: 1, max: MIB / 2 }), fc.constant(MIB / 2));
  const property = fc.asyncProperty(fc.array(fc.tuple(sizes, fc.nat(MIB)), { maxLength: 8 }), async (parts) => {
    const chunks = parts.map(([size, offset]) => layer.subarray(offset, offset + size));
    async function* source() {
      yield* chunks;
    }
    const received = await Array.fromAsync(decodeChunks(encodeChunks(source(), new ManualClock(0))));
    expect(received.map((chunk, index) => chunks[index]?.equals(chunk))).toEqual(chunks.map(() => true));
  });
  await fc.assert(property, { seed: 1, numRuns: 20 });
});
