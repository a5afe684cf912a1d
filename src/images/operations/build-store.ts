import { computeDigest, type Digest } from '../digest.ts';
import { encodeImageConfig, type ImageConfig } from '../documents/image-config.ts';
import type { Reference } from '../reference.ts';
import { readChunks, type SpooledFile } from '../store/blobs.ts';
import type { ContentStore } from '../store/content.ts';
import type { Lease } from '../store/lease.ts';
import { requireImage, withNamedImage } from './find.ts';

/** One build's access to the image store. No layer that the build has used is deleted before it is disposed of. */
export class BuildStore implements Disposable {
  readonly #content: ContentStore;
  readonly #lease: Lease;

  constructor(content: ContentStore) {
    this.#content = content;
    this.#lease = content.lease();
  }

  /** Returns the ID and the configuration of a stored image, and keeps its layers. */
  useImage(name: string): { readonly id: Digest; readonly config: ImageConfig } {
    const { id } = requireImage(this.#content.state, name);
    return { id, config: this.useImageById(id) };
  }

  /** Like `useImage`, but it also finds an image that was removed and that a container still uses. */
  useImageById(id: Digest): ImageConfig {
    const config = this.#content.config(id);
    for (const digest of [id, ...config.diffIds]) this.#lease.pin(digest);
    return config;
  }

  /** Returns whether the store has an intact layer, and keeps it if so. */
  useLayer(diffId: Digest): boolean {
    this.#lease.pin(diffId);
    return this.#content.hasIntactLayer(diffId);
  }

  /**
   * Stores and unpacks a layer archive, and returns its diff ID. Throws if that is not `expected`. The store shares the file if it can,
   * so the caller may move or delete it afterward, but must not write to it.
   */
  async addLayer(file: SpooledFile, signal: AbortSignal, expected?: Digest): Promise<Digest> {
    this.#lease.pin(file.digest);
    if (await this.#content.blobs.link(file)) return await this.#unpack(file.digest, signal, expected);
    return await this.addLayerStream(readChunks(file.path, signal), signal, expected);
  }

  /** Like `addLayer`. The source is read to its end before the layer is unpacked. */
  async addLayerStream(source: AsyncIterable<Buffer>, signal: AbortSignal, expected?: Digest): Promise<Digest> {
    const { blobs } = this.#content;
    const file = await blobs.spool(source, { signal });
    this.#lease.pin(file.digest);
    await blobs.commit(file.path, file.digest, file.sizeBytes);
    return await this.#unpack(file.digest, signal, expected);
  }

  #unpack(blob: Digest, signal: AbortSignal, diffId: Digest | undefined): Promise<Digest> {
    return this.#content.ensureLayer({ blob, diffId }, { lease: this.#lease, signal, onBytes: () => undefined });
  }

  /** Returns the directories of unpacked layers, topmost first. */
  directories(diffIds: readonly Digest[]): string[] {
    return this.#content.lowerDirectories({ diffIds });
  }

  /** Stores and names an image whose layers this build uses, and returns its ID. An ID stands for an unchanged base image. */
  async addImage(image: Digest | ImageConfig, names: readonly Reference[], taggedAt: string): Promise<Digest> {
    const content = this.#content;
    const bytes = typeof image === 'string' ? undefined : encodeImageConfig(image);
    const id = bytes === undefined ? (image as Digest) : computeDigest(bytes);
    this.#lease.pin(id);
    if (bytes !== undefined) await content.blobs.put(bytes);
    await content.addImage(id, (state) => withNamedImage(state, id, names, taggedAt));
    return id;
  }

  [Symbol.dispose](): void {
    this.#lease.release();
  }
}
