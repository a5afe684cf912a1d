import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import {
  archiveOf,
  inPieces,
  member,
  membersOf,
  savedByDocker,
} from '../../../../../test/support/engine/embedded/images/archive.ts';
import { digestOf, hexOf } from '../digest.ts';
import { onlyImage } from './verify-archive.ts';

const [lower, upper, forged] = ['lower', 'upper', 'other'].map((name) => archiveOf([member(name)])) as [
  Buffer,
  Buffer,
  Buffer,
];
const config = JSON.stringify({ rootfs: { diff_ids: [lower, upper, lower].map(digestOf) } });
const id = digestOf(config);
const nameOf = (bytes: Buffer | string) => `blobs/sha256/${hexOf(digestOf(bytes))}`;
const holding = (...bodies: ReadonlyArray<Buffer | string>) =>
  archiveOf(bodies.map((body, at) => ({ name: `../${at}`, body })));

/** `second`: what is read the second time. */
function ofArchive(first: Buffer, second = first): Promise<AsyncIterable<Buffer>> {
  const readings = [second, first];
  return onlyImage(id, () => inPieces(readings.pop() ?? expect.unreachable('a third reading')));
}

test('of all that an archive has the image is left, each layer once and unpacked, and no name', async () => {
  const bait = JSON.stringify([{ Config: 'x', RepoTags: ['nginx:latest'], Layers: [] }]);
  const archive = archiveOf([
    { name: 'manifest.json', body: bait },
    member('etc -> /etc'),
    { name: 'etc/a', body: gzipSync(upper) },
    { name: 'b', body: forged },
    { name: 'c', body: config },
    { name: 'd', body: lower },
    { name: 'e', body: lower },
  ]);
  const members = await membersOf(await ofArchive(archive));
  expect(members.map(({ header, body }) => [header.name, body])).toEqual([
    [nameOf(upper), upper.toString('latin1')],
    [nameOf(lower), lower.toString('latin1')],
    [nameOf(config), config],
    ['manifest.json', JSON.stringify([{ Config: nameOf(config), Layers: [lower, upper, lower].map(nameOf) }])],
  ]);
});

test.each([
  ['another image', savedByDocker(['a:1'], [lower, upper]).archive, `the image ${id} is not in it`],
  ['another layer', holding(config, lower, forged), `the layer ${digestOf(upper)} is not in it`],
  ['files without end', holding(...Array<string>(1_001).fill('')), 'more than 1000 files'],
  ['a cut', holding(config, lower, upper).subarray(0, 2_000), 'unexpected EOF'],
])('%s is refused before anything is given', async (_name, archive, why) => {
  await expect(ofArchive(archive)).rejects.toThrow(why);
});

test.each([
  ['another layer', holding(config, lower, forged), 'has changed'],
  ['a bomb', holding(config, lower, gzipSync(Buffer.alloc(10_000_000))), 'larger than the image can be'],
  ['fewer layers', holding(config, lower), 'layers have gone'],
])('%s at the second reading gives no manifest, and no more bytes than the image has', async (_name, second, why) => {
  const archive = await ofArchive(holding(config, lower, upper), second);
  let given = '';
  const reading = async () => {
    for await (const piece of archive) given += piece.toString('latin1');
  };
  await expect(reading()).rejects.toThrow(why);
  expect(given).not.toContain('manifest.json');
  expect(given.length).toBeLessThanOrEqual(lower.length + upper.length + 2 * 512);
});

test('no piece is held on to: each may be a crumb of much more', async () => {
  const archive = holding(config, lower, upper);
  const [from, to] = [512 + 16, 512 + config.length - 1];
  async function* spoiledAfterwards(): AsyncGenerator<Buffer> {
    yield archive.subarray(0, from);
    const crumbs = Buffer.from(archive.subarray(from, to));
    yield* inPieces(crumbs, 1);
    yield archive.subarray(to, to + 1);
    crumbs.fill(0);
    yield archive.subarray(to + 1);
  }
  const members = await membersOf(await onlyImage(id, spoiledAfterwards));
  expect(members[2]?.body).toBe(config);
});
