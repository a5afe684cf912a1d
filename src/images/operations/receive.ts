import { type Clock, wallTime } from '../../base/index.ts';
import { imageError } from '../errors.ts';
import { type BlobInfo, type ImageContents, type ImageSource, totalSize } from '../replicas/image-source.ts';
import type { ContentStore } from '../store/content.ts';
import type { GrowingFile } from '../store/growing-file.ts';
import { createMemoryLock } from '../store/keyed-lock.ts';
import type { Lease } from '../store/lease.ts';
import { withNamedImage } from './find.ts';

/** A smaller layer has usually arrived before the program that unpacks it has started. */
const MIN_FOLLOWED_BYTES = 1024 * 1024;

export interface ReceiveRequest {
  readonly source: ImageSource;
  readonly contents: ImageContents;
  readonly signal: AbortSignal;
  /** The total leaves out the layers that the store already has. */
  readonly onProgress?: ((copiedBytes: number, totalBytes: number) => void) | undefined;
}

interface LayerOptions {
  readonly lease: Lease;
  readonly onBytes: (sizeBytes: number) => void;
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
          if (isMissing(layer)) await this.#addLayer(request, layer, { lease, onBytes });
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

  /** Unpacks a layer while its blob arrives. */
  async #addLayer(request: ReceiveRequest, layer: BlobInfo, { lease, onBytes }: LayerOptions): Promise<void> {
    const { digest, sizeBytes } = layer;
    const started = Promise.withResolvers<GrowingFile>();
    const onStart = sizeBytes < MIN_FOLLOWED_BYTES ? undefined : started.resolve;
    const stored = this.#storeBlob(request, layer, onBytes, onStart);
    try {
      const file = await Promise.race([started.promise, stored.then(() => undefined)]);
      const source = { blob: digest, diffId: digest, ...(file && { arrival: { file, sizeBytes, stored } }) };
      await this.#content.ensureLayer(source, { lease, signal: request.signal, onBytes: () => undefined });
    } finally {
      // The transfer must not outlive the lease, and its failure is the cause of any other.
      await stored;
    }
  }

  async #storeBlob(
    { source, signal }: ReceiveRequest,
    { digest, sizeBytes: limitBytes }: BlobInfo,
    onBytes: (sizeBytes: number) => void,
    onStart: ((file: GrowingFile) => void) | undefined,
  ): Promise<void> {
    const { blobs } = this.#content;
    const localFile = await source.verifiedFile?.(digest, signal, onStart);
    if (localFile !== undefined && (await blobs.link(localFile))) return onBytes(localFile.sizeBytes);

    const checkSize = (sizeBytes: number) => {
      if (sizeBytes > limitBytes) throw imageError('image-blob-too-large', { digest, limitBytes });
      onBytes(sizeBytes);
    };
    await blobs.add(digest, source.read(digest, signal), { signal, onBytes: checkSize, onStart });
  }
}
