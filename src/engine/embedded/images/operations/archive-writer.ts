import { type Digest, digestOf, hexOf } from '../digest.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { canonicalName, familiarName, type Reference } from '../reference.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER } from '../tar/header.ts';

/** What an archive has under its digest; read when its turn comes. */
export interface ArchiveBlob {
  readonly digest: Digest;
  readonly sizeBytes: number;
  /** As the manifest has it. */
  readonly mediaType: string;
  readonly read: () => AsyncIterable<Buffer>;
}

/** An image as an archive has it; the digest of its configuration is its id. */
export interface ArchiveImage {
  readonly config: ArchiveBlob;
  readonly names: readonly Reference[];
  readonly layers: readonly ArchiveBlob[];
}

/** An archive that `docker load` reads, of any age: an OCI image layout with Docker's manifest.json beside it. */
export async function* writeArchive(images: readonly ArchiveImage[]): AsyncGenerator<Buffer> {
  const written = new Set<Digest>();
  const manifests = images.map(manifestOf);
  for (const blob of images.flatMap(({ config, layers }) => [config, ...layers])) {
    if (written.has(blob.digest)) continue;
    written.add(blob.digest);
    yield encodeHeader({ ...BARE_HEADER, name: blobName(blob.digest), sizeBytes: blob.sizeBytes });
    yield* blob.read();
    yield padding(blob.sizeBytes);
  }
  for (const manifest of manifests) yield* file(blobName(digestOf(manifest)), manifest);
  yield* file('oci-layout', json({ imageLayoutVersion: '1.0.0' }));
  const entries = images.flatMap(({ names }, at) => indexEntries(names, manifests[at] ?? Buffer.alloc(0)));
  yield* file('index.json', json({ schemaVersion: 2, mediaType: MEDIA_TYPES.ociIndex, manifests: entries }));
  yield* file('manifest.json', json(images.map(dockerEntry)));
  yield END_OF_ARCHIVE;
}

function manifestOf({ config, layers }: ArchiveImage): Buffer {
  const descriptor = ({ mediaType, digest, sizeBytes: size }: ArchiveBlob) => ({ mediaType, digest, size });
  return json({
    schemaVersion: 2,
    mediaType: MEDIA_TYPES.ociManifest,
    config: descriptor(config),
    layers: layers.map(descriptor),
  });
}

function indexEntries(names: readonly Reference[], manifest: Buffer): object[] {
  const descriptor = { mediaType: MEDIA_TYPES.ociManifest, digest: digestOf(manifest), size: manifest.length };
  if (names.length === 0) return [descriptor];
  return names.map((name) => ({
    ...descriptor,
    annotations: { 'io.containerd.image.name': canonicalName(name), 'org.opencontainers.image.ref.name': name.tag },
  }));
}

function dockerEntry({ config, names, layers }: ArchiveImage): object {
  return {
    Config: blobName(config.digest),
    RepoTags: names.map(familiarName),
    Layers: layers.map(({ digest }) => blobName(digest)),
  };
}

/** A whole file of an archive. */
export function* file(name: string, bytes: Buffer): Generator<Buffer> {
  yield encodeHeader({ ...BARE_HEADER, name, sizeBytes: bytes.length });
  yield bytes;
  yield padding(bytes.length);
}

/** Where an archive has what has this digest. */
export function blobName(digest: Digest): string {
  return `blobs/sha256/${hexOf(digest)}`;
}

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
