// Exchanges images with buildah through directories. See containers-transports(5) for the formats `dir` and `oci`.
import { createReadStream } from 'node:fs';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { computeDigest, type Digest, digestHex } from '../digest.ts';
import { parseImageConfig } from '../documents/image-config.ts';
import { invalidDocument } from '../documents/json.ts';
import { encodeDockerManifest, MEDIA_TYPES, parseManifest } from '../documents/manifest.ts';
import type { Reference } from '../reference.ts';
import type { ContentStore } from '../store/content.ts';
import { blobPath } from './archive-writer.ts';
import { withNamedImage } from './find.ts';

/** Presents an image at `path` in the `dir` format, without copying it. The files are valid while `use` runs. */
export async function withImageDirectory(
  content: ContentStore,
  id: Digest,
  path: string,
  use: () => Promise<unknown>,
): Promise<void> {
  const { blobs } = content;
  const lease = content.lease();
  try {
    const layers = content.config(id).diffIds.map((diffId) => content.layer(diffId).blob);
    const digests = new Set([id, ...layers]);
    for (const digest of digests) lease.pin(digest);
    await mkdir(path);
    for (const digest of digests) await symlink(blobs.pathOf(digest), join(path, digestHex(digest)));
    const describe = (digest: Digest) => ({ digest, sizeBytes: blobs.sizeOf(digest) ?? 0 });
    // buildah detects the compression of each layer from its content.
    await writeFile(join(path, 'manifest.json'), encodeDockerManifest(describe(id), layers.map(describe)));
    await use();
  } finally {
    lease.release();
  }
}

export interface BuiltImage {
  /** The image configuration in Docker's format. The layout's copy lacks fields such as the health check. */
  readonly config: Buffer;
  readonly layout: string;
  /** Writes the image as an OCI layout in the directory `layout`. It is called only if the store lacks a layer. */
  readonly writeLayout: () => Promise<unknown>;
  readonly signal: AbortSignal;
}

/** Adds an image to the store and returns its ID. Only new layers are copied. */
export async function addBuiltImage(
  content: ContentStore,
  image: BuiltImage,
  names: readonly Reference[],
  taggedAt: string,
): Promise<Digest> {
  const { config, signal } = image;
  const id = computeDigest(config);
  const { diffIds } = parseImageConfig(config);
  const lease = content.lease();
  try {
    for (const digest of [id, ...diffIds]) lease.pin(digest);
    const existing = diffIds.filter((diffId) => content.state.layers.has(diffId));
    const paths = existing.length === diffIds.length ? [] : await writeLayers(image, existing);
    for (const [at, path] of paths.entries()) {
      const diffId = diffIds[at];
      if (diffId === undefined || existing.includes(diffId)) continue;
      const file = await content.blobs.spool(createReadStream(path), { signal });
      lease.pin(file.digest);
      await content.blobs.commit(file.path, file.digest, file.sizeBytes);
      await content.ensureLayer({ blob: file.digest, diffId }, { lease, signal, onBytes: () => undefined });
    }
    await content.blobs.put(config);
    const change: Parameters<ContentStore['addImage']>[1] = (state) => withNamedImage(state, id, names, taggedAt);
    // An image that is already stored needs no flush of the file system.
    let isStored = false;
    await content.metadata.update((state) => {
      isStored = state.images.has(id);
      return isStored ? change(state) : state;
    });
    if (!isStored) await content.addImage(id, change);
    return id;
  } finally {
    lease.release();
  }
}

/** Returns the paths of the layers, from the lowest. The files of the `existing` layers are placeholders. */
async function writeLayers({ layout, writeLayout }: BuiltImage, existing: readonly Digest[]): Promise<string[]> {
  const pathOf = (digest: Digest) => join(layout, blobPath(digest));
  await mkdir(join(layout, 'blobs/sha256'), { recursive: true });
  // buildah skips a layer if the layout has a file with its name.
  for (const diffId of existing) await writeFile(pathOf(diffId), '-');
  await writeLayout();
  const index = parseManifest(await readFile(join(layout, 'index.json')), MEDIA_TYPES.ociIndex);
  const entry = index.kind === 'index' ? index.manifests[0] : undefined;
  const manifest = entry && parseManifest(await readFile(pathOf(entry.digest)), entry.mediaType);
  if (manifest?.kind !== 'image') throw invalidDocument('the built image', 'it has no manifest');
  return manifest.layers.map(({ digest }) => pathOf(digest));
}
