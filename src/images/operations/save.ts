import type { Digest } from '../digest.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { decompress } from '../layers/decompress.ts';
import { canonicalName, type Reference } from '../reference.ts';
import type { SpooledFile } from '../store/blobs.ts';
import type { ContentStore } from '../store/content.ts';
import type { Lease } from '../store/lease.ts';
import { type ArchiveBlob, type ArchiveImage, writeArchive } from './archive-writer.ts';
import { requireImages } from './find.ts';

interface SavedImage {
  readonly id: Digest;
  readonly names: readonly Reference[];
}

/**
 * Writes images as an archive that `docker load` can read.
 *
 * Images are selected by name or ID. An image selected by ID is saved without names, and a repository without a tag
 * selects all of its tags. Layers in formats other than gzip are written uncompressed, because Docker supports zstd only
 * from version 23.0, and OCI has no media type for the others.
 * The images are pinned, so a concurrent removal does not affect the archive.
 *
 * @param isOmitted Selects, by diff ID, the layers that the reader already has.
 */
export async function* saveImages(
  content: ContentStore,
  imageRefs: readonly string[],
  signal: AbortSignal,
  isOmitted: (diffId: string) => boolean = () => false,
): AsyncGenerator<Buffer> {
  const lease = content.lease();
  try {
    const images: ArchiveImage[] = [];
    const omitted: Digest[] = [];
    for (const saved of collectImages(content, imageRefs, lease)) {
      const { diffIds } = content.config(saved.id);
      const image = await toArchiveImage(content, saved, signal);
      images.push(image);
      for (const [at, diffId] of diffIds.entries())
        if (isOmitted(diffId)) omitted.push(image.layers[at]?.digest ?? diffId);
    }
    yield* writeArchive(images, omitted);
  } finally {
    lease.release();
  }
}

/** Yields the verified files of an image's uncompressed layers. Each exists at least until the next one is requested. */
export async function* layerFiles(
  content: ContentStore,
  imageRef: string,
  signal: AbortSignal,
  isOmitted: (diffId: string) => boolean,
): AsyncGenerator<SpooledFile> {
  const lease = content.lease();
  try {
    const diffIds = collectImages(content, [imageRef], lease).flatMap(({ id }) => content.config(id).diffIds);
    const uncompressed = diffIds.filter((diffId) => content.layer(diffId).blob === diffId);
    for (const diffId of uncompressed) if (!isOmitted(diffId)) yield await content.blobs.verifiedFile(diffId, signal);
  } finally {
    lease.release();
  }
}

/** Resolves and pins all images synchronously, so that a later removal cannot delete blobs that the archive needs. */
function collectImages(content: ContentStore, imageRefs: readonly string[], lease: Lease): SavedImage[] {
  const images = new Map<Digest, Reference[]>();
  for (const { id, name } of imageRefs.flatMap((text) => requireImages(content.state, text))) {
    const names = images.get(id) ?? [];
    const isNew = name !== undefined && !names.some((each) => canonicalName(each) === canonicalName(name));
    if (isNew && name.digest === undefined) names.push(name);
    images.set(id, names);
    lease.pin(id);
    for (const diffId of content.config(id).diffIds) lease.pin(content.layer(diffId).blob);
  }
  return [...images].map(([id, names]) => ({ id, names }));
}

async function toArchiveImage(
  content: ContentStore,
  { id, names }: SavedImage,
  signal: AbortSignal,
): Promise<ArchiveImage> {
  const layers: ArchiveBlob[] = [];
  for (const diffId of content.config(id).diffIds) layers.push(await layerBlob(content, diffId, signal));
  return { config: storedBlob(content, id, MEDIA_TYPES.ociConfig, signal), names, layers };
}

async function layerBlob(content: ContentStore, diffId: Digest, signal: AbortSignal): Promise<ArchiveBlob> {
  const { blob, compression } = content.layer(diffId);
  const file = storedBlob(content, blob, MEDIA_TYPES.ociLayer + (compression === 'gzip' ? '+gzip' : ''), signal);
  if (compression === 'none' || compression === 'gzip') return file;
  const read = () => decompress(file.read());
  // The tar header needs the size first. Decompressing twice avoids buffering the layer on disk or in memory.
  let sizeBytes = 0;
  for await (const chunk of read()) sizeBytes += chunk.length;
  return { ...file, digest: diffId, sizeBytes, read };
}

function storedBlob(content: ContentStore, digest: Digest, mediaType: string, signal: AbortSignal): ArchiveBlob {
  const read = () => content.blobs.stream(digest, signal);
  return { digest, sizeBytes: content.blobs.sizeOf(digest) ?? 0, mediaType, read };
}
