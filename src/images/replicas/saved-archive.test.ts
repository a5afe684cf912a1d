import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { type ArchiveEntry, buildArchive, dockerSaveArchive, inChunks } from '../../../test/support/images/archive.ts';
import { computeDigest } from '../digest.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { blobPath } from '../operations/archive-writer.ts';
import { withSavedImages } from './saved-archive.ts';

const layer = buildArchive([{ name: 'file', body: 'content' }]);

const describeArchive = (archive: Buffer) =>
  withSavedImages(inChunks(archive), new AbortController().signal, async (images) =>
    images.map(({ names, platform, layers }) => [names, platform, layers.map(({ isCompressed }) => isCompressed)]),
  );

test('reads the legacy format of docker save, also compressed', async () => {
  const { archive } = dockerSaveArchive(['app:v1', 'app:latest'], [layer]);
  expect(await describeArchive(gzipSync(archive))).toEqual([[['app:v1', 'app:latest'], 'linux/amd64', [false]]]);
});

test('reads all platforms that a multi-platform archive has, and skips attestations', async () => {
  const members: ArchiveEntry[] = [];
  const blob = (mediaType: string, content: Buffer | object) => {
    const body = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content));
    members.push({ name: blobPath(computeDigest(body)), body });
    return { mediaType, digest: computeDigest(body), size: body.length };
  };
  const manifest = (platform: object) => {
    const config = blob(MEDIA_TYPES.ociConfig, { ...platform, rootfs: { diff_ids: [computeDigest(layer)] } });
    const layers = [blob(`${MEDIA_TYPES.ociLayer}+gzip`, gzipSync(layer))];
    return { ...blob(MEDIA_TYPES.ociManifest, { schemaVersion: 2, config, layers }), platform };
  };
  const manifests = [
    manifest({ os: 'linux', architecture: 'amd64' }),
    manifest({ os: 'linux', architecture: 'arm64', variant: 'v8' }),
    manifest({ os: 'unknown', architecture: 'unknown' }),
    { mediaType: MEDIA_TYPES.ociManifest, digest: computeDigest('not in the archive'), size: 1 },
  ];
  const index = blob(MEDIA_TYPES.ociIndex, { schemaVersion: 2, manifests });
  const annotations = { 'io.containerd.image.name': 'docker.io/library/app:v1' };
  members.push({ name: 'index.json', body: JSON.stringify({ manifests: [{ ...index, annotations }] }) });
  expect(await describeArchive(buildArchive(members))).toEqual([
    [['app:v1'], 'linux/amd64', [true]],
    [['app:v1'], 'linux/arm64/v8', [true]],
  ]);
});

test('rejects a truncated archive, and one without an image', async () => {
  const { archive } = dockerSaveArchive(['app:v1'], [layer]);
  await expect(describeArchive(archive.subarray(0, 1_000))).rejects.toThrow('unexpected EOF');
  await expect(describeArchive(layer)).rejects.toThrow('it contains no image');
});
