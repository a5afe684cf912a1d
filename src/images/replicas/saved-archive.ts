import { createReadStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { COMMAND } from '../../model/index.ts';
import type { Digest } from '../digest.ts';
import { MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidArchive } from '../errors.ts';
import { ArchiveFiles } from '../operations/archive-files.ts';
import { type ArchivedImage, listImagesOfAllPlatforms, readDocument } from '../operations/load.ts';
import { familiarName } from '../reference.ts';
import { BlobStore, type SpooledFile } from '../store/blobs.ts';
import { platformOf } from './image-source.ts';

/** BuildKit stores attestations as images of this platform. */
const ATTESTATION_PLATFORM = 'unknown/unknown';
const READ_CHUNK_BYTES = 256 * 1024;

export interface SavedLayer {
  /** The digest of the uncompressed layer. */
  readonly diffId: Digest;
  /** The number of bytes that `read` yields. */
  readonly sizeBytes: number;
  readonly isCompressed: boolean;
  read(): AsyncIterable<Buffer>;
}

/** An image for one platform in the output of `docker save`. */
export interface SavedImage {
  readonly id: Digest;
  /** Its names in the archive, such as `app:v1`. The platforms of a multi-platform image have the same names. */
  readonly names: readonly string[];
  /** For example `linux/arm64/v8`. */
  readonly platform: string;
  readonly config: Buffer;
  readonly layers: readonly SavedLayer[];
}

/**
 * Reads the output of `docker save`, or an OCI image layout, and calls `use` with its images for all platforms. Their
 * layers are in a temporary directory until `use` settles. This needs no privileges and no other program.
 *
 * @throws {RucheError} `image-archive-invalid` if the archive is truncated or has no image.
 */
export async function withSavedImages<T>(
  archive: AsyncIterable<Buffer>,
  signal: AbortSignal,
  use: (images: readonly SavedImage[]) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-images-'));
  try {
    const files = await ArchiveFiles.spool(archive, await BlobStore.open(directory, directory), signal);
    // An archive can list an image several times: once for each name, and in both of its manifests.
    const images = new Map<Digest, SavedImage>();
    for (const archived of await listImagesOfAllPlatforms(files)) {
      const image = await toSavedImage(archived);
      if (image === undefined) continue;
      const names = new Set([...(images.get(image.id)?.names ?? []), ...image.names]);
      images.set(image.id, { ...image, names: [...names] });
    }
    if (images.size === 0) throw invalidArchive(`it contains no image; create it with ${COMMAND.dockerSave}`);
    return await use([...images.values()]);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Returns undefined for an attestation. */
async function toSavedImage(archived: ArchivedImage): Promise<SavedImage | undefined> {
  const config = await readDocument(archived.config, 'the image configuration', MAX_CONFIG_BYTES);
  const parsed = parseImageConfig(config);
  const platform = platformOf(parsed);
  if (platform === ATTESTATION_PLATFORM) return undefined;
  const layers = parsed.diffIds.map((diffId, at): SavedLayer => {
    const file = archived.layers[at];
    if (file === undefined) throw invalidArchive(`it does not contain layer ${diffId}`);
    return savedLayer(diffId, file);
  });
  return { id: archived.config.digest, names: archived.names.map(familiarName), platform, config, layers };
}

export function savedLayer(diffId: Digest, file: SpooledFile): SavedLayer {
  const read = () => createReadStream(file.path, { highWaterMark: READ_CHUNK_BYTES });
  return { diffId, sizeBytes: file.sizeBytes, isCompressed: file.digest !== diffId, read };
}
