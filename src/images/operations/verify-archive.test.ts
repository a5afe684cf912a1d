import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import {
  buildArchive,
  dockerSaveArchive,
  inChunks,
  member,
  readMembers,
} from '../../../test/support/images/archive.ts';
import { computeDigest, digestHex } from '../digest.ts';
import { extractVerifiedImage } from './verify-archive.ts';

const [lower, upper, forged] = ['lower', 'upper', 'other'].map((name) => buildArchive([member(name)])) as [
  Buffer,
  Buffer,
  Buffer,
];
const config = JSON.stringify({ rootfs: { diff_ids: [lower, upper, lower].map(computeDigest) } });
const id = computeDigest(config);
const pathFor = (bytes: Buffer | string) => `blobs/sha256/${digestHex(computeDigest(bytes))}`;
const archiveWith = (...bodies: ReadonlyArray<Buffer | string>) =>
  buildArchive(bodies.map((body, at) => ({ name: `../${at}`, body })));

/** Extracts the image from an archive that yields `first` on the first read and `second` on the second. */
function extractFrom(first: Buffer, second = first): Promise<AsyncIterable<Buffer>> {
  const reads = [second, first];
  return extractVerifiedImage(id, () =>
    inChunks(reads.pop() ?? expect.unreachable('the archive was read a third time')),
  );
}

test('outputs only the requested image, with each layer once and uncompressed, and no names', async () => {
  const decoyManifest = JSON.stringify([{ Config: 'x', RepoTags: ['nginx:latest'], Layers: [] }]);
  const archive = buildArchive([
    { name: 'manifest.json', body: decoyManifest },
    member('etc -> /etc'),
    { name: 'etc/a', body: gzipSync(upper) },
    { name: 'b', body: forged },
    { name: 'c', body: config },
    { name: 'd', body: lower },
    { name: 'e', body: lower },
  ]);
  const members = await readMembers(await extractFrom(archive));
  expect(members.map(({ header, body }) => [header.name, body])).toEqual([
    [pathFor(upper), upper.toString('latin1')],
    [pathFor(lower), lower.toString('latin1')],
    [pathFor(config), config],
    ['manifest.json', JSON.stringify([{ Config: pathFor(config), Layers: [lower, upper, lower].map(pathFor) }])],
  ]);
});

test.each([
  ['a different image', dockerSaveArchive(['a:1'], [lower, upper]).archive, `it does not contain image ${id}`],
  ['a different layer', archiveWith(config, lower, forged), `it does not contain layer ${computeDigest(upper)}`],
  ['too many files', archiveWith(...Array<string>(1_001).fill('')), 'more than 1000 files'],
  ['truncated content', archiveWith(config, lower, upper).subarray(0, 2_000), 'unexpected EOF'],
])('rejects an archive with %s before producing any output', async (_name, archive, message) => {
  await expect(extractFrom(archive)).rejects.toThrow(message);
});

test.each([
  ['a different layer', archiveWith(config, lower, forged), 'changed after it was verified'],
  [
    'a decompression bomb',
    archiveWith(config, lower, gzipSync(Buffer.alloc(10_000_000))),
    'exceeds the maximum size for the image',
  ],
  ['fewer layers', archiveWith(config, lower), 'layers disappeared'],
])(
  'emits no manifest and no more bytes than the image has if the second read yields %s',
  async (_name, second, message) => {
    const archive = await extractFrom(archiveWith(config, lower, upper), second);
    let output = '';
    const consume = async () => {
      for await (const chunk of archive) output += chunk.toString('latin1');
    };
    await expect(consume()).rejects.toThrow(message);
    expect(output).not.toContain('manifest.json');
    expect(output.length).toBeLessThanOrEqual(lower.length + upper.length + 2 * 512);
  },
);

test('does not retain input chunks, which may be slices of much larger buffers', async () => {
  const archive = archiveWith(config, lower, upper);
  const [from, to] = [512 + 16, 512 + config.length - 1];
  async function* overwrittenAfterRead(): AsyncGenerator<Buffer> {
    yield archive.subarray(0, from);
    const sharedBuffer = Buffer.from(archive.subarray(from, to));
    yield* inChunks(sharedBuffer, 1);
    yield archive.subarray(to, to + 1);
    sharedBuffer.fill(0);
    yield archive.subarray(to + 1);
  }
  const members = await readMembers(await extractVerifiedImage(id, overwrittenAfterRead));
  expect(members[2]?.body).toBe(config);
});
