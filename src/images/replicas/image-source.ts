import { createHash } from 'node:crypto';
import { formatBytes } from '../../base/index.ts';
import type { ImageDescription } from '../../model/index.ts';
import { computeDigest, type Digest } from '../digest.ts';
import { type ImageConfig, MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidDocument } from '../documents/json.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { platformName } from '../documents/platform.ts';
import { imageError } from '../errors.ts';
import { type ArchiveImage, encodeManifest, writeArchive } from '../operations/archive-writer.ts';
import type { SpooledFile } from '../store/blobs.ts';
import type { GrowingFile } from '../store/growing-file.ts';

/** The platform is text from an image, and it is stored in the cluster state and shown to users. */
const PLATFORM_NAME = /^[\w.-]{1,32}\/[\w.-]{0,32}(\/[\w.-]{1,32})?$/;

/** A configuration or an uncompressed layer. The digest of a layer is its diff ID. */
export interface BlobInfo {
  readonly digest: Digest;
  readonly sizeBytes: number;
}

/** The sizes of an image's blobs, in bytes. The layers are in the order of the configuration. */
export interface ImageSizes {
  readonly configBytes: number;
  readonly layerBytes: readonly number[];
}

/** A place from which the blobs of one image can be read. Its content is not trusted. */
export interface ImageSource {
  sizes(signal: AbortSignal): Promise<ImageSizes>;
  read(digest: Digest, signal: AbortSignal): AsyncIterable<Buffer>;
  /**
   * Returns the file of a blob, which the source has verified. Only a store on this host has this method.
   *
   * @param onArrival Called if the store is still receiving the blob.
   */
  verifiedFile?(digest: Digest, signal: AbortSignal, onArrival?: (file: GrowingFile) => void): Promise<SpooledFile>;
}

/** An image whose configuration matches its ID. */
export interface ImageContents {
  readonly id: Digest;
  readonly config: Buffer;
  readonly platform: string;
  readonly layers: readonly BlobInfo[];
}

/** Returns the platform of an image, such as `linux/arm64/v8`. Throws if it is not a plausible name. */
export function platformOf(config: ImageConfig): string {
  const name = platformName(config);
  if (!PLATFORM_NAME.test(name)) throw invalidDocument('the image configuration', 'its platform is not valid');
  return name;
}

export function describeImage({ id, platform, layers }: Omit<ImageContents, 'config'>): ImageDescription {
  return { ID: id, Platform: platform, SizeBytes: totalSize(layers) };
}

/** Returns the sum of the blobs' sizes, in bytes. */
export function totalSize(blobs: readonly BlobInfo[]): number {
  return blobs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** Reads and verifies the configuration of the image `id`, which then vouches for the digests of the layers. */
export async function readContents(source: ImageSource, id: Digest, signal: AbortSignal): Promise<ImageContents> {
  const where = 'the image configuration';
  const { configBytes, layerBytes } = await source.sizes(signal);
  if (configBytes > MAX_CONFIG_BYTES)
    throw invalidDocument(where, `it is larger than ${formatBytes(MAX_CONFIG_BYTES)}`);
  const chunks = verifiedChunks(source.read(id, signal), { digest: id, sizeBytes: configBytes });
  const config = Buffer.concat(await Array.fromAsync(chunks));
  const parsed = parseImageConfig(config);
  if (parsed.diffIds.length !== layerBytes.length)
    throw invalidDocument(where, `it lists ${parsed.diffIds.length} layers, but its source has ${layerBytes.length}`);
  const layers = parsed.diffIds.map((digest, at) => ({ digest, sizeBytes: layerBytes[at] ?? 0 }));
  return { id, config, platform: platformOf(parsed), layers };
}

/** Yields the chunks of a blob. Throws as soon as there are too many bytes, or after the last chunk if they differ. */
export async function* verifiedChunks(
  chunks: AsyncIterable<Buffer>,
  { digest, sizeBytes }: BlobInfo,
): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  let receivedBytes = 0;
  for await (const chunk of chunks) {
    receivedBytes += chunk.length;
    if (receivedBytes > sizeBytes) throw imageError('image-blob-too-large', { digest, limitBytes: sizeBytes });
    hash.update(chunk);
    yield chunk;
  }
  const actual = `sha256:${hash.digest('hex')}`;
  if (actual !== digest) throw imageError('image-digest-mismatch', { what: 'layer', expected: digest, actual });
  if (receivedBytes < sizeBytes) throw invalidDocument(digest, 'it is smaller than its source reported');
}

/** An archive for `docker load`, without names. */
export interface LoadableImage {
  /** The ID that the image gets in Docker's containerd image store, which uses the digest of the manifest. */
  readonly manifestDigest: Digest;
  /**
   * Streams the archive without the layers in `existing`. A layer that fails verification ends the stream with an error
   * before the manifest, and an engine loads nothing without a manifest.
   */
  archive(existing: ReadonlySet<string>): AsyncIterable<Buffer>;
}

export function loadableImage(source: ImageSource, contents: ImageContents, signal: AbortSignal): LoadableImage {
  const config = {
    digest: contents.id,
    sizeBytes: contents.config.length,
    mediaType: MEDIA_TYPES.ociConfig,
    async *read() {
      yield contents.config;
    },
  };
  const layers = contents.layers.map((layer) => ({
    ...layer,
    mediaType: MEDIA_TYPES.ociLayer,
    read: () => verifiedChunks(source.read(layer.digest, signal), layer),
  }));
  const image: ArchiveImage = { config, names: [], layers };
  return {
    manifestDigest: computeDigest(encodeManifest(image)),
    archive: (existing) => writeArchive([image], existing),
  };
}
