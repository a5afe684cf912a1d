import { EventEmitter, once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, RucheError } from '../../base/index.ts';
import { type Digest, isDigest } from '../digest.ts';
import { MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { imageError, invalidArchive } from '../errors.ts';
import { decompress } from '../layers/decompress.ts';
import { DEFAULT_LAYER_LIMITS } from '../layers/limits.ts';
import { type AddOptions, BlobStore, isBlobDamage, type SpooledFile } from '../store/blobs.ts';
import { emptyDirectory } from '../store/files.ts';
import type { GrowingFile } from '../store/growing-file.ts';
import { createMemoryLock } from '../store/keyed-lock.ts';
import { Lease, Pins } from '../store/lease.ts';
import { readTar } from '../tar/reader.ts';
import {
  type BlobInfo,
  type ImageContents,
  type ImageSizes,
  type ImageSource,
  platformOf,
  readContents,
  totalSize,
} from './image-source.ts';

/** The free space is checked again after this many bytes of a blob. */
const SPACE_CHECK_BYTES = 8 * 1024 * 1024;

export interface ReplicaStoreOptions {
  readonly directory: string;
  readonly clock: Pick<Clock, 'now'>;
  /** Reports whether the file system has space to spare. It may also hold the Raft log, which must never run out. */
  readonly hasSpace: () => Promise<boolean>;
  /** Called after a blob was found damaged and was deleted. */
  readonly onDamaged: (digest: Digest) => void;
}

/**
 * A manager's copies of the images that have no registry.
 *
 * The store is separate from the engine's, so that it works with every engine and platform, and `docker image prune`
 * cannot delete a copy. It holds configurations and uncompressed layers under their digests, and it never unpacks them.
 * The embedded engine shares the files of layers with it through hard links, so either store can delete its own name for one.
 * It has no index: an image is present if its configuration and all of the layers that it lists are.
 */
export class ReplicaStore {
  readonly #options: ReplicaStoreOptions;
  readonly #blobs: BlobStore;
  readonly #pins = new Pins();
  readonly #layerCopies = createMemoryLock();
  /** The images and the layers that `copyFrom` is receiving. Each change of either, and the end of each copy, emits `change`. */
  readonly #arrivingImages = new Map<string, ImageSizes>();
  readonly #arrivingLayers = new Map<Digest, GrowingFile>();
  readonly #arrivals = new EventEmitter().setMaxListeners(0);
  /** The parsed configurations. Their content is immutable, so an entry is valid for as long as its blob exists. */
  readonly #configs = new Map<Digest, { readonly platform: string; readonly diffIds: readonly Digest[] }>();

  private constructor(options: ReplicaStoreOptions, blobs: BlobStore) {
    this.#options = options;
    this.#blobs = blobs;
  }

  /** Opens or creates the store, and deletes what interrupted transfers have left. */
  static async open(options: ReplicaStoreOptions): Promise<ReplicaStore> {
    const temporary = join(options.directory, 'tmp');
    await emptyDirectory(temporary);
    return new ReplicaStore(options, await BlobStore.open(options.directory, temporary, { clock: options.clock }));
  }

  get isEmpty(): boolean {
    return this.#blobs.list().length === 0;
  }

  /** Returns the size of a blob in bytes, or 0 if it is missing. */
  sizeOf(digest: string): number {
    return isDigest(digest) ? (this.#blobs.sizeOf(digest) ?? 0) : 0;
  }

  hasBlob(digest: string): boolean {
    return isDigest(digest) && this.#blobs.sizeOf(digest) !== undefined;
  }

  /** Returns the digests of an image's layers, whether or not they are present, or undefined without its configuration. */
  async layersOf(id: string): Promise<readonly Digest[] | undefined> {
    return (await this.#config(id))?.diffIds;
  }

  /** Describes an image if it is complete. */
  async find(id: string): Promise<Omit<ImageContents, 'config'> | undefined> {
    const config = await this.#config(id);
    if (config === undefined || !isDigest(id)) return undefined;
    const layers: BlobInfo[] = [];
    for (const digest of config.diffIds) {
      const sizeBytes = this.#blobs.sizeOf(digest);
      if (sizeBytes === undefined) return undefined;
      layers.push({ digest, sizeBytes });
    }
    return { id, platform: config.platform, layers };
  }

  /** Returns the IDs of the complete images. It reads every small blob, so it is meant for rare use. */
  async listImages(): Promise<Digest[]> {
    const ids: Digest[] = [];
    for (const digest of this.#blobs.list()) if ((await this.find(digest)) !== undefined) ids.push(digest);
    return ids;
  }

  /** Returns a source that reads one image from this store, and rejects with `image-unknown` if it is not complete. */
  source(id: string): Required<ImageSource> {
    return {
      sizes: async () => {
        const image = await this.find(id);
        if (image === undefined) throw imageError('image-unknown', { name: id });
        const layerBytes = image.layers.map(({ sizeBytes }) => sizeBytes);
        return { configBytes: this.#blobs.sizeOf(image.id) ?? 0, layerBytes };
      },
      read: (digest, signal) => this.#read(digest, signal),
      verifiedFile: (digest, signal) => this.#verifiedFile(digest, signal),
    };
  }

  /**
   * Like `source`, but for an image that may still be arriving. Each method waits only for what it returns.
   *
   * @param copy Settles when the image is complete, or cannot be obtained. It may make several calls of `copyFrom`.
   */
  arrivingSource(id: string, copy: Promise<void>): Required<ImageSource> {
    let hasEnded = false;
    const onEnd = () => {
      hasEnded = true;
      this.#arrivals.emit('change');
    };
    copy.then(onEnd, onEnd);
    const until = async (isDone: () => boolean, signal: AbortSignal) => {
      while (!isDone()) {
        if (hasEnded) return await copy;
        await once(this.#arrivals, 'change', { signal });
      }
    };
    const complete = this.source(id);
    const hasBlob = (digest: Digest) => this.hasBlob(digest);
    return {
      sizes: async (signal) => {
        await until(() => this.#arrivingImages.has(id), signal);
        return this.#arrivingImages.get(id) ?? (await complete.sizes(signal));
      },
      async *read(digest, signal) {
        await until(() => hasBlob(digest), signal);
        yield* complete.read(digest, signal);
      },
      verifiedFile: async (digest, signal, onArrival) => {
        await until(() => hasBlob(digest) || this.#arrivingLayers.has(digest), signal);
        const file = this.#arrivingLayers.get(digest);
        if (file !== undefined) onArrival?.(file);
        await until(() => hasBlob(digest), signal);
        return await complete.verifiedFile(digest, signal);
      },
    };
  }

  /** Copies the blobs of an image that this store lacks. The blobs that arrive before a failure are kept for a retry. */
  async copyFrom(
    source: ImageSource,
    id: Digest,
    signal: AbortSignal,
    onProgress?: (copiedBytes: number, totalBytes: number) => void,
  ): Promise<void> {
    const { config, layers } = await readContents(source, id, signal);
    await this.#withLease(async (lease) => {
      for (const digest of [id, ...layers.map((layer) => layer.digest)]) lease.pin(digest);
      await this.addConfig(config);
      const layerBytes = layers.map(({ sizeBytes }) => sizeBytes);
      using _arrival = this.#announce(this.#arrivingImages, id, { configBytes: config.length, layerBytes });
      const missing = layers.filter(({ digest }) => !this.hasBlob(digest));
      const totalBytes = totalSize(missing);
      let copiedBytes = 0;
      async function* read(digest: Digest): AsyncGenerator<Buffer> {
        for await (const chunk of source.read(digest, signal)) {
          copiedBytes += chunk.length;
          onProgress?.(copiedBytes, totalBytes);
          yield chunk;
        }
      }
      // The copy of another image may be adding the same layer. If that fails, this one uses its own source.
      for (const layer of layers)
        await this.#layerCopies.withLock(layer.digest, signal, async () => {
          if (this.hasBlob(layer.digest)) return;
          using arrival = new DisposableStack();
          const onStart = (file: GrowingFile) => arrival.use(this.#announce(this.#arrivingLayers, layer.digest, file));
          await this.#add(layer, read(layer.digest), { signal, onStart });
        });
    });
  }

  /** Lists something as arriving until the result is disposed. */
  #announce<Key, Value>(arriving: Map<Key, Value>, key: Key, value: Value): Disposable {
    arriving.set(key, value);
    this.#arrivals.emit('change');
    return {
      [Symbol.dispose]: () => {
        arriving.delete(key);
        this.#arrivals.emit('change');
      },
    };
  }

  /**
   * Stores one image from a `docker save` archive. The archive's manifest and names are ignored, because the digests of
   * its files identify them.
   *
   * @param save Streams the archive. It may leave out the layers for which `isPresent` returns true.
   * @param localFiles Yields verified files of the image's layers on this host. They are linked instead of being read from the archive.
   */
  async addArchive(
    id: Digest,
    save: (isPresent: (diffId: string) => boolean) => AsyncIterable<Buffer>,
    signal: AbortSignal,
    localFiles?: (isPresent: (diffId: string) => boolean) => AsyncIterable<SpooledFile>,
  ): Promise<void> {
    const files = new Map<Digest, SpooledFile>();
    await this.#withLease(async (lease) => {
      const isPresent = (digest: string): boolean => {
        if (isDigest(digest)) lease.pin(digest);
        return this.hasBlob(digest);
      };
      for await (const file of localFiles?.(isPresent) ?? []) {
        // A link takes no space now, but it keeps the space in use when the engine removes the image.
        await this.#requireSpace();
        await this.#blobs.link(file);
      }
      try {
        for await (const { header, body } of readTar(save(isPresent))) {
          // Docker 25 and later name the files after their digests, which saves writing the known ones.
          if (header.kind !== 'file' || isPresent(header.name.replace('blobs/sha256/', 'sha256:'))) continue;
          const file = await this.#spool(decompress(body()), id, DEFAULT_LAYER_LIMITS.maxBytes, signal);
          if (isPresent(file.digest) || files.has(file.digest)) await rm(file.path);
          else files.set(file.digest, file);
        }
        const commit = async (digest: Digest): Promise<void> => {
          if (isPresent(digest)) return;
          const file = files.get(digest);
          if (file === undefined) throw invalidArchive(`it does not contain ${digest}`);
          await this.#blobs.commit(file.path, digest, file.sizeBytes);
        };
        await commit(id);
        const layers = await this.layersOf(id);
        if (layers === undefined) throw imageError('image-id-not-config', { id });
        for (const digest of layers) await commit(digest);
      } finally {
        for (const { path } of files.values()) await rm(path, { force: true });
      }
    });
  }

  /**
   * Stores a layer, which may be compressed. `diffId` is the digest of its uncompressed content.
   *
   * @param checkSize Receives the number of uncompressed bytes so far, and throws to reject the layer.
   * @throws {RucheError} `image-archive-invalid` if the content could pass as an image configuration.
   */
  async addLayer(
    diffId: Digest,
    chunks: AsyncIterable<Buffer>,
    signal: AbortSignal,
    checkSize?: (sizeBytes: number) => void,
  ): Promise<void> {
    async function* content(): AsyncGenerator<Buffer> {
      let sizeBytes = 0;
      for await (const chunk of rejectingText(decompress(chunks))) {
        sizeBytes += chunk.length;
        checkSize?.(sizeBytes);
        yield chunk;
      }
    }
    await this.#add({ digest: diffId, sizeBytes: DEFAULT_LAYER_LIMITS.maxBytes }, content(), { signal });
  }

  /** Stores an image configuration, and returns the image ID. */
  async addConfig(config: Buffer): Promise<Digest> {
    await this.#requireSpace();
    return await this.#blobs.put(config);
  }

  /**
   * Deletes all blobs except those of the images in `keep`, the blobs in `keep` themselves, and those of a transfer in
   * progress. Returns the number of deleted bytes.
   *
   * @param keep Returns digests. It is called last, so that it can include what was added during this call.
   */
  async collect(keep: () => Iterable<string>): Promise<number> {
    for (const id of keep()) await this.#config(id);
    const kept = new Set<string>();
    for (const digest of keep()) {
      kept.add(digest);
      if (isDigest(digest)) for (const layer of this.#configs.get(digest)?.diffIds ?? []) kept.add(layer);
    }
    const unused = this.#blobs.list().filter((digest) => !kept.has(digest) && !this.#pins.has(digest));
    const freedBytes = unused.reduce((sum, digest) => sum + (this.#blobs.sizeOf(digest) ?? 0), 0);
    await this.#remove(unused);
    return freedBytes;
  }

  /** Returns undefined if the blob is missing, is damaged or is not an image configuration. */
  async #config(id: string) {
    if (!isDigest(id)) return undefined;
    const cached = this.#configs.get(id);
    const sizeBytes = this.#blobs.sizeOf(id);
    if (cached !== undefined || sizeBytes === undefined || sizeBytes > MAX_CONFIG_BYTES) return cached;
    try {
      const parsed = parseImageConfig(Buffer.concat(await Array.fromAsync(this.#read(id))));
      // The parser accepts any JSON object, such as a manifest. Every real configuration has an architecture or layers.
      if (parsed.architecture === '' && parsed.diffIds.length === 0) return undefined;
      if (this.hasBlob(id)) this.#configs.set(id, { platform: platformOf(parsed), diffIds: parsed.diffIds });
      return this.#configs.get(id);
    } catch (error) {
      if (error instanceof RucheError) return undefined;
      throw error;
    }
  }

  async *#read(digest: Digest, signal?: AbortSignal): AsyncGenerator<Buffer> {
    if (!this.hasBlob(digest)) throw imageError('image-unknown', { name: digest });
    try {
      yield* this.#blobs.stream(digest, signal);
    } catch (error) {
      throw await this.#handleReadError(digest, error);
    }
  }

  async #verifiedFile(digest: Digest, signal: AbortSignal): Promise<SpooledFile> {
    if (!this.hasBlob(digest)) throw imageError('image-unknown', { name: digest });
    try {
      return await this.#blobs.verifiedFile(digest, signal);
    } catch (error) {
      throw await this.#handleReadError(digest, error);
    }
  }

  /** Deletes a damaged blob, so that the image is incomplete and is copied again. Returns the error to throw. */
  async #handleReadError(digest: Digest, error: unknown): Promise<unknown> {
    if (!isBlobDamage(error)) return error;
    if (this.hasBlob(digest)) {
      await this.#remove([digest]);
      this.#options.onDamaged(digest);
    }
    return imageError('image-copy-damaged', { digest, cause: error });
  }

  #remove(digests: readonly Digest[]): Promise<void> {
    for (const digest of digests) this.#configs.delete(digest);
    return this.#blobs.remove(digests);
  }

  /** @param expected Its size is an upper bound. */
  #add({ digest, sizeBytes }: BlobInfo, chunks: AsyncIterable<Buffer>, options: AddOptions): Promise<void> {
    return this.#blobs.add(digest, this.#withinLimits(chunks, digest, sizeBytes), options);
  }

  #spool(chunks: AsyncIterable<Buffer>, digest: Digest, limitBytes: number, signal: AbortSignal): Promise<SpooledFile> {
    return this.#blobs.spool(this.#withinLimits(chunks, digest, limitBytes), { signal });
  }

  async *#withinLimits(chunks: AsyncIterable<Buffer>, digest: Digest, limitBytes: number): AsyncGenerator<Buffer> {
    let totalBytes = 0;
    let nextCheckBytes = 0;
    for await (const chunk of chunks) {
      totalBytes += chunk.length;
      if (totalBytes > limitBytes) throw imageError('image-blob-too-large', { digest, limitBytes });
      if (totalBytes > nextCheckBytes) {
        await this.#requireSpace();
        nextCheckBytes = totalBytes + SPACE_CHECK_BYTES;
      }
      yield chunk;
    }
  }

  async #requireSpace(): Promise<void> {
    const { directory, hasSpace } = this.#options;
    if (!(await hasSpace())) throw imageError('image-disk-low', { directory });
  }

  async #withLease(work: (lease: Lease) => Promise<void>): Promise<void> {
    const lease = new Lease(this.#pins);
    try {
      await work(lease);
    } finally {
      lease.release();
    }
  }
}

/**
 * Layers and configurations share one namespace of digests. A configuration that was stored as a layer would be a complete
 * image, with any layers that it cares to list. Every tar archive has a null byte, and JSON has none.
 */
async function* rejectingText(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let isEmpty = true;
  let hasNullByte = false;
  for await (const chunk of chunks) {
    isEmpty &&= chunk.length === 0;
    hasNullByte ||= chunk.includes(0);
    yield chunk;
  }
  if (!isEmpty && !hasNullByte) throw invalidArchive('the layer is not a tar archive');
}
