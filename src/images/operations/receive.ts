import { rm } from 'node:fs/promises';
import { type Clock, wallTime } from '../../base/index.ts';
import { imageError } from '../errors.ts';
import { type BlobInfo, type ImageContents, type ImageSource, totalSize } from '../replicas/image-source.ts';
import type { ContentStore } from '../store/content.ts';
import { createMemoryLock } from '../store/keyed-lock.ts';
import { withNamedImage } from './find.ts';

export interface ReceiveRequest {
  readonly source: ImageSource;
  readonly contents: ImageContents;
  readonly signal: AbortSignal;
  /** The total leaves out the layers that the store already has. */
  readonly onProgress?: ((copiedBytes: number, totalBytes: number) => void) | undefined;
}

/** Adds images from the managers' copies. It links the layers of a copy on this host, and downloads and verifies all others. */
export class ImageReceiver {
  readonly #content: ContentStore;
  readonly #clock: Clock;
  /** Images that arrive together download a common layer only once. */
  readonly #layerLocks = createMemoryLock();

  constructor(content: ContentStore, clock: Clock) {
    this.#content = content;
    this.#clock = clock;
  }

  /** Resolves with the layers that the store lacked, when the image is durable. */
  async receive(request: ReceiveRequest): Promise<readonly BlobInfo[]> {
    const content = this.#content;
    const { contents, signal, onProgress } = request;
    const lease = content.lease();
    try {
      lease.pin(contents.id);
      for (const { digest } of contents.layers) lease.pin(digest);
      const isMissing = ({ digest }: BlobInfo) => !content.state.layers.has(digest);
      const missing = contents.layers.filter(isMissing);
      const totalBytes = totalSize(missing);
      for (const [at, layer] of missing.entries()) {
        const earlierBytes = totalSize(missing.slice(0, at));
        const onBytes = (sizeBytes: number) => onProgress?.(earlierBytes + sizeBytes, totalBytes);
        await this.#layerLocks.withLock(layer.digest, signal, async () => {
          if (!isMissing(layer)) return;
          await this.#storeBlob(request, layer, onBytes);
          const source = { blob: layer.digest, diffId: layer.digest };
          await content.ensureLayer(source, { lease, signal, onBytes: () => undefined });
        });
      }
      const id = await content.blobs.put(contents.config);
      const addedAt = new Date(wallTime(this.#clock)).toISOString();
      await content.addImage(id, (state) => withNamedImage(state, id, [], addedAt));
      return missing;
    } finally {
      lease.release();
    }
  }

  async #storeBlob(
    { source, signal }: ReceiveRequest,
    layer: BlobInfo,
    onBytes: (sizeBytes: number) => void,
  ): Promise<void> {
    const { blobs } = this.#content;
    const { digest, sizeBytes: limitBytes } = layer;
    const localFile = await source.verifiedFile?.(digest, signal);
    if (localFile !== undefined && (await blobs.link(localFile))) return onBytes(localFile.sizeBytes);

    const checkSize = (sizeBytes: number) => {
      if (sizeBytes > limitBytes) throw imageError('image-blob-too-large', { digest, limitBytes });
      onBytes(sizeBytes);
    };
    const file = await blobs.spool(source.read(digest, signal), { signal, onBytes: checkSize });
    if (file.digest === digest) return await blobs.commit(file.path, digest, file.sizeBytes);
    await rm(file.path);
    throw imageError('image-digest-mismatch', { what: 'layer', expected: digest, actual: file.digest });
  }
}
