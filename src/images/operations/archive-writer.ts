import { computeDigest, type Digest, digestHex } from '../digest.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { canonicalName, familiarName, type Reference } from '../reference.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER } from '../tar/header.ts';

/** A blob to write to an archive under its digest. Its content is read lazily. */
export interface ArchiveBlob {
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** The media type to list in the manifest. */
  readonly mediaType: string;
  readonly read: () => AsyncIterable<Buffer>;
}

/** An image to write to an archive. The digest of its config is the image ID. */
export interface ArchiveImage {
  readonly config: ArchiveBlob;
  readonly names: readonly Reference[];
  readonly layers: readonly ArchiveBlob[];
}

/**
 * Writes an OCI image layout plus Docker's manifest.json, so that any version of `docker load` can read it.
 *
 * @param omitted The digests of layers that the reader already has. The manifests list them, but they have no files.
 */
export async function* writeArchive(
  images: readonly ArchiveImage[],
  omitted: Iterable<string> = [],
): AsyncGenerator<Buffer> {
  const written = new Set(omitted);
  const manifests = images.map(encodeManifest);
  for (const blob of images.flatMap(({ config, layers }) => [config, ...layers])) {
    if (written.has(blob.digest)) continue;
    written.add(blob.digest);
    yield encodeHeader({ ...BARE_HEADER, name: blobPath(blob.digest), sizeBytes: blob.sizeBytes });
    yield* blob.read();
    yield padding(blob.sizeBytes);
  }
  for (const manifest of manifests) yield* fileEntry(blobPath(computeDigest(manifest)), manifest);
  yield* fileEntry('oci-layout', json({ imageLayoutVersion: '1.0.0' }));
  const entries = images.flatMap(({ names }, at) => indexEntries(names, manifests[at] ?? Buffer.alloc(0)));
  yield* fileEntry('index.json', json({ schemaVersion: 2, mediaType: MEDIA_TYPES.ociIndex, manifests: entries }));
  yield* fileEntry('manifest.json', json(images.map(dockerEntry)));
  yield END_OF_ARCHIVE;
}

export function encodeManifest({ config, layers }: ArchiveImage): Buffer {
  const descriptor = ({ mediaType, digest, sizeBytes: size }: ArchiveBlob) => ({ mediaType, digest, size });
  return json({
    schemaVersion: 2,
    mediaType: MEDIA_TYPES.ociManifest,
    config: descriptor(config),
    layers: layers.map(descriptor),
  });
}

function indexEntries(names: readonly Reference[], manifest: Buffer): object[] {
  const descriptor = { mediaType: MEDIA_TYPES.ociManifest, digest: computeDigest(manifest), size: manifest.length };
  if (names.length === 0) return [descriptor];
  return names.map((name) => ({
    ...descriptor,
    annotations: { 'io.containerd.image.name': canonicalName(name), 'org.opencontainers.image.ref.name': name.tag },
  }));
}

function dockerEntry({ config, names, layers }: ArchiveImage): object {
  return {
    Config: blobPath(config.digest),
    RepoTags: names.map(familiarName),
    Layers: layers.map(({ digest }) => blobPath(digest)),
  };
}

/** Yields the tar header, content and padding of one file. */
export function* fileEntry(name: string, bytes: Buffer): Generator<Buffer> {
  yield encodeHeader({ ...BARE_HEADER, name, sizeBytes: bytes.length });
  yield bytes;
  yield padding(bytes.length);
}

/** Returns the path of a blob within an archive. */
export function blobPath(digest: Digest): string {
  return `blobs/sha256/${digestHex(digest)}`;
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
