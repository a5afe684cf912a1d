import { buffer } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeStream } from '../../../test/support/btrfs-stream.ts';
import { extractStream } from './send-stream.ts';

const uuid = (byte: number) => Buffer.alloc(16, byte);
const SALT = 0x55;

function streamOf(data: Uint8Array, salt = 0): Buffer {
  return encodeStream([
    ['snapshot', { path: 's', uuid: uuid(1 ^ salt), cloneUuid: uuid(2 ^ salt) }],
    ['write', { path: 'data/file', offset: 0, data: Buffer.from(data) }],
    ['clone', { path: 'data/copy', cloneUuid: uuid(2 ^ salt) }],
    ['end', {}],
  ]);
}

function extract(input: Buffer, index: number, chunkBytes = 7): Promise<Buffer> {
  const chunks = Array.from({ length: Math.ceil(input.length / chunkBytes) }, (_, at) =>
    input.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
  return buffer(extractStream(chunks, index, uuid(SALT)));
}

test('yields exactly the wanted stream with other UUIDs, whatever the files contain and however it is split', async () => {
  const contents = fc.array(fc.oneof(fc.uint8Array(), fc.constant(streamOf(Buffer.alloc(0)))), { minLength: 1 });
  const property = fc.asyncProperty(
    contents,
    fc.nat(),
    fc.integer({ min: 1, max: 500 }),
    async (all, choice, chunkBytes) => {
      const index = choice % all.length;
      const input = Buffer.concat(all.map((data) => streamOf(data)));
      const original = Buffer.from(input);
      expect(await extract(input, index, chunkBytes)).toEqual(streamOf(all[index] ?? expect.unreachable(), SALT));
      // The other volumes of a restore read the same buffers.
      expect(input).toEqual(original);
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 50 });
});

test('refuses a stream that is cut off anywhere', async () => {
  const stream = streamOf(Buffer.from('text'));
  for (let length = 0; length < stream.length; length++)
    await expect(extract(stream.subarray(0, length), 0)).rejects.toThrow('it is incomplete');
});

test.each([
  [0, 'the format of btrfs'],
  [20, 'a command is too long'],
  [40, 'a checksum is wrong'],
])('refuses a stream whose byte %i is damaged', async (offset, reason) => {
  const stream = streamOf(Buffer.from('text'));
  stream.writeUInt8(0xff, offset);
  await expect(extract(stream, 0)).rejects.toThrow(reason);
});
