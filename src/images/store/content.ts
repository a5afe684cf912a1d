import { readFileSync } from 'node:fs';
import { chmod, mkdir, readdir, rename, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { assert, type Clock, messageOf, type RucheError, Semaphore } from '../../base/index.ts';
import { readBoot, removeTree, syncDirectory } from '../../os/index.ts';
import type { Digest } from '../digest.ts';
import { type ImageConfig, MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { imageError } from '../errors.ts';
import { DEFAULT_LAYER_LIMITS, type LayerLimits } from '../layers/limits.ts';
import { type UnpackedLayer, type UnpackOptions, unpackLayer } from '../layers/unpack.ts';
import { BlobStore } from './blobs.ts';
import { emptyDirectory, explainDiskFull } from './files.ts';
import type { GrowingFile } from './growing-file.ts';
import { createFileLock, type KeyedLock, noopLock } from './keyed-lock.ts';
import { Lease, Pins } from './lease.ts';
import { type LayerRecord, Metadata, type StoreState } from './metadata.ts';
import { SingleFlight } from './single-flight.ts';
import { restoreUnsyncedLayers } from './unsynced-layers.ts';

/** The subset of the daemon's structured logger that the image store uses. */
export interface ImageLogger {
  info(fields: object, event: string): void;
  warn(fields: object, event: string): void;
}

export interface ContentOptions {
  /** The store's directory. It is created if missing, and only its owner can access it. */
  readonly directory: string;
  /** A unique name for this daemon among those that share the directory. Absent if the directory is not shared. */
  readonly sharedAs?: string;
  /** See `readBoot`. Daemons that share a store must agree on the boot, so they cannot use it. */
  readonly bootIdFile?: string;
  readonly clock: Clock;
  readonly log: ImageLogger;
  readonly limits?: LayerLimits;
}

/** The stored blob from which a layer is unpacked. */
export interface LayerSource {
  readonly blob: Digest;
  /** The expected digest of the uncompressed archive. Undefined for an import, where it is not known in advance. */
  readonly diffId: Digest | undefined;
  /** Set if the blob is not stored yet. */
  readonly arrival?: {
    readonly file: GrowingFile;
    readonly sizeBytes: number;
    /** Resolves when the blob is in this store. */
    readonly stored: Promise<void>;
  };
}

export interface EnsureOptions {
  readonly lease: Lease;
  readonly signal: AbortSignal;
  /** Called with the number of compressed bytes unpacked so far. */
  readonly onBytes: (sizeBytes: number) => void;
}

// <root>/images.json: metadata for images, layers and names
// <root>/blobs/sha256/…: image configs and layer archives
// <root>/l/<n>: unpacked layers, with short names because overlayfs mount options must fit in one page
// <root>/empty: the lower directory for an image without layers
// <root>/tmp: temporary files, emptied at startup; a shared store has one subdirectory per process
// <root>/locks: lock files of a shared store
/**
 * Stores blobs, unpacked layers and image metadata.
 *
 * Every blob that the metadata references is complete on disk, and an unpacked layer can be restored from its blob. Anything else is
 * deleted at the next startup or garbage collection, unless a lease pins it.
 *
 * Several daemons on one host may share a store. Each sees the others' additions immediately, and a layer is unpacked
 * only once. No daemon knows what the others use, so a shared store is never garbage collected and can only be deleted
 * as a whole.
 */
export class ContentStore {
  readonly root: string;
  readonly blobs: BlobStore;
  readonly metadata: Metadata;
  readonly limits: LayerLimits;
  readonly bootId: string;
  readonly #configs = new Map<Digest, ImageConfig>();
  /** Coordinates with other processes that share the store. */
  readonly locks: KeyedLock;
  readonly #unpacking: SingleFlight<Digest, number>;
  readonly #pins = new Pins();
  /** A collection ends only when the files that an earlier one has found are gone too. */
  readonly #collections = new Semaphore(1);

  private constructor(deps: Pick<ContentStore, 'root' | 'blobs' | 'metadata' | 'locks' | 'limits' | 'bootId'>) {
    this.root = deps.root;
    this.blobs = deps.blobs;
    this.metadata = deps.metadata;
    this.locks = deps.locks;
    this.#unpacking = new SingleFlight(deps.locks);
    this.limits = deps.limits;
    this.bootId = deps.bootId;
  }

  /** Opens or creates the store. */
  static async open(options: ContentOptions): Promise<ContentStore> {
    const { directory: root, sharedAs, clock, log, limits = DEFAULT_LAYER_LIMITS } = options;
    if (/[:,\\]/.test(root))
      throw imageError('image-store-unreadable', {
        path: root,
        reason: 'overlayfs does not support paths that contain a colon, comma or backslash',
      });
    await mkdir(join(root, 'l'), { recursive: true, mode: 0o700 });
    await mkdir(join(root, 'empty'), { recursive: true });
    // Layers contain setuid files and devices, so restrict access to the owner even if the directory already existed.
    await chmod(root, 0o700);
    await chmod(join(root, 'empty'), 0o755);
    const temporary = join(root, 'tmp', sharedAs ?? '');
    await emptyDirectory(temporary);
    const locks = sharedAs === undefined ? noopLock : createFileLock(join(root, 'locks'));
    const metadata = await Metadata.open(join(root, 'images.json'), locks);
    const blobs = await BlobStore.open(root, temporary, { isShared: sharedAs !== undefined, clock });
    for (const path of [dirname(blobs.directory), root, dirname(root)]) await syncDirectory(path);
    const { id: bootId } = await readBoot(options.bootIdFile);
    const content = new ContentStore({ root, blobs, metadata, locks, limits, bootId });
    await locks.withLock('restore', undefined, () => restoreUnsyncedLayers(content, log));
    // Skip the cleanup, because files that look orphaned may belong to another daemon's work in progress.
    if (content.isShared) return content;
    await content.#loadImages(log);
    await content.#sweepLayers();
    await content.collect();
    return content;
  }

  get state(): StoreState {
    return this.metadata.state;
  }

  get isShared(): boolean {
    return this.locks !== noopLock;
  }

  /** Creates a lease. Digests that it pins are not garbage collected until it is released. */
  lease(): Lease {
    return new Lease(this.#pins);
  }

  /** Returns the config of a stored image. */
  config(id: Digest): ImageConfig {
    const config = this.#configs.get(id) ?? (this.isShared ? this.#readConfig(id) : undefined);
    assert(config !== undefined, 'the config of a stored image is not loaded', { id });
    return config;
  }

  /** Reads the config of an image that another process has added. */
  #readConfig(id: Digest): ImageConfig {
    const config = parseImageConfig(readFileSync(this.blobs.pathOf(id)));
    this.#configs.set(id, config);
    return config;
  }

  layer(diffId: Digest): LayerRecord {
    const layer = this.state.layers.get(diffId);
    assert(layer !== undefined, 'a layer of a stored image is missing from the metadata', { diffId });
    return layer;
  }

  /**
   * Reports whether the store has a layer that it can also export. If only the archive is damaged, containers can still use the unpacked
   * files, but no other node can get the image. A build or a load then has to supply the archive again.
   */
  hasIntactLayer(diffId: Digest): boolean {
    const layer = this.state.layers.get(diffId);
    return layer !== undefined && !this.blobs.isDamaged(layer.blob);
  }

  /** Returns the lower directories for overlayfs, topmost first. */
  lowerDirectories(config: Pick<ImageConfig, 'diffIds'>): string[] {
    const paths: string[] = [];
    for (const diffId of config.diffIds.toReversed()) {
      const layer = this.layer(diffId);
      const path = join(this.root, 'l', layer.directory);
      // overlayfs rejects duplicate directories. The upper occurrence hides everything in the lower one anyway.
      if (!paths.includes(path)) paths.push(path);
      if (layer.hidesBelow) break;
    }
    return paths.length === 0 ? [join(this.root, 'empty')] : paths;
  }

  /** Unpacks a stored blob unless its layer exists, and returns the diff ID. Concurrent calls share one unpack. */
  async ensureLayer(source: LayerSource, options: EnsureOptions): Promise<Digest> {
    if (source.diffId !== undefined && this.#pinAndCheckLayer(source.diffId, options.lease)) return source.diffId;
    for (;;) {
      const diffId = await this.#unpacking.run(
        source.blob,
        { signal: options.signal, onProgress: options.onBytes },
        (signal, report) => this.#unpack(source, signal, report),
      );
      if (source.diffId !== undefined && source.diffId !== diffId) throw layerDigestError(source.diffId, diffId);
      if (this.#pinAndCheckLayer(diffId, options.lease)) return diffId;
    }
  }

  /** Adds an image whose blobs and layers are already stored and leased. Resolves when the image is durable. */
  async addImage(id: Digest, change: (state: StoreState) => StoreState): Promise<void> {
    const config = parseImageConfig(await this.blobs.read(id, MAX_CONFIG_BYTES));
    await this.metadata.update((state) => {
      for (const diffId of config.diffIds)
        assert(state.layers.has(diffId), 'layers must be stored before their image', { id, diffId });
      this.#configs.set(id, config);
      return change(state);
    });
  }

  /** Deletes layers and blobs that no image uses and no lease pins. Returns the deleted layers and their total size. */
  async collect(): Promise<{ readonly layers: readonly Digest[]; readonly sizeBytes: number }> {
    if (this.isShared) return { layers: [], sizeBytes: 0 };
    return await this.#collections.run(() => this.#collect());
  }

  async #collect() {
    const unusedLayers: Array<readonly [Digest, LayerRecord]> = [];
    await this.metadata.update((state) => {
      const live = this.#liveLayers(state);
      unusedLayers.push(...[...state.layers].filter(([diffId]) => !live.has(diffId) && !this.#pins.has(diffId)));
      if (unusedLayers.length === 0) return state;
      const unused = new Set(unusedLayers.map(([diffId]) => diffId));
      return { ...state, layers: new Map([...state.layers].filter(([diffId]) => !unused.has(diffId))) };
    });
    await this.#removeUnusedBlobs();
    // A layer that is added again gets a new directory, and the next start removes what a crash leaves here.
    for (const [, { directory }] of unusedLayers) await removeTree(join(this.root, 'l', directory));
    return {
      layers: unusedLayers.map(([diffId]) => diffId),
      sizeBytes: unusedLayers.reduce((sum, [, { sizeBytes }]) => sum + sizeBytes, 0),
    };
  }

  #pinAndCheckLayer(diffId: Digest, lease: Lease): boolean {
    lease.pin(diffId);
    return this.state.layers.has(diffId);
  }

  async #unpack(source: LayerSource, signal: AbortSignal, report: (sizeBytes: number) => void): Promise<Digest> {
    if (source.diffId !== undefined && this.state.layers.has(source.diffId)) return source.diffId;
    const directory = this.blobs.temporaryPath();
    try {
      const unpacked = await this.#unpackInto(directory, source, { limits: this.limits, signal, onBytes: report });
      if (source.diffId === undefined || source.diffId === unpacked.diffId)
        await this.#commitLayer(directory, source, unpacked);
      return unpacked.diffId;
    } catch (error) {
      throw explainDiskFull(error, this.root);
    } finally {
      await removeTree(directory);
    }
  }

  /** Resolves only when the blob is stored too, because the record of a layer refers to it. */
  async #unpackInto(directory: string, { blob, arrival }: LayerSource, options: UnpackOptions): Promise<UnpackedLayer> {
    if (arrival !== undefined) {
      const archive = { chunks: arrival.file.read(options.signal), sizeBytes: arrival.sizeBytes };
      const [early] = await Promise.allSettled([unpackLayer(archive, directory, { ...options, verifiedDigest: blob })]);
      await arrival.stored;
      if (early.status === 'fulfilled') return early.value;
      // The blob has arrived in another transfer than the one that was followed. If the layer itself is at fault, it fails again below.
      await removeTree(directory);
    }
    const verifiedDigest = (await this.blobs.isVerified(blob)) ? blob : undefined;
    return await unpackLayer(this.blobs.pathOf(blob), directory, { ...options, verifiedDigest });
  }

  async #commitLayer(
    from: string,
    source: LayerSource,
    { diffId, sizeBytes, isOpaque, compression, caveatPaths }: UnpackedLayer,
  ): Promise<void> {
    await this.metadata.update(async (state) => {
      if (state.layers.has(diffId)) return state;
      const directory = state.nextLayer.toString(36);
      const path = join(this.root, 'l', directory);
      // The directory may be left over from a failed metadata write. Nothing references it.
      await removeTree(path);
      await rename(from, path);
      const record: LayerRecord = {
        directory,
        sizeBytes,
        hidesBelow: isOpaque,
        blob: source.blob,
        compression,
        ...(caveatPaths && { caveatPaths }),
        unsyncedInBoot: this.bootId,
      };
      return { ...state, nextLayer: state.nextLayer + 1, layers: new Map([...state.layers, [diffId, record]]) };
    });
  }

  #liveLayers(state: StoreState): Set<Digest> {
    return new Set([...state.images.keys()].flatMap((id) => this.config(id).diffIds));
  }

  #removeUnusedBlobs(): Promise<void> {
    const live = new Set<Digest>([
      ...this.state.images.keys(),
      ...[...this.state.layers.values()].map(({ blob }) => blob),
    ]);
    for (const id of this.#configs.keys()) if (!this.state.images.has(id)) this.#configs.delete(id);
    const unused = this.blobs.list().filter((digest) => !live.has(digest) && !this.#pins.has(digest));
    return this.blobs.remove(unused);
  }

  /** Loads the image configs and drops images with missing or corrupt content. They are pulled again when needed. */
  async #loadImages(log: ImageLogger): Promise<void> {
    const { images, layers } = this.state;
    const intactLayers = new Set<Digest>();
    for (const [diffId, layer] of layers) {
      const stats = await stat(join(this.root, 'l', layer.directory)).catch(() => undefined);
      if (stats?.isDirectory() === true && this.blobs.sizeOf(layer.blob) !== undefined) intactLayers.add(diffId);
    }
    const broken = new Set<Digest>();
    for (const id of images.keys()) {
      try {
        const config = parseImageConfig(await this.blobs.read(id, MAX_CONFIG_BYTES));
        const missing = config.diffIds.find((diffId) => !intactLayers.has(diffId));
        if (missing !== undefined) throw new Error(`its layer ${missing} is missing`);
        this.#configs.set(id, config);
      } catch (error) {
        broken.add(id);
        log.warn({ image: id, reason: messageOf(error) }, 'dropped a corrupt image');
      }
    }
    if (broken.size === 0 && intactLayers.size === layers.size) return;
    await this.metadata.update((state) => ({
      ...state,
      layers: new Map([...state.layers].filter(([diffId]) => intactLayers.has(diffId))),
      images: new Map([...state.images].filter(([id]) => !broken.has(id))),
      names: new Map([...state.names].filter(([, id]) => !broken.has(id))),
    }));
  }

  async #sweepLayers(): Promise<void> {
    const referenced = new Set([...this.state.layers.values()].map(({ directory }) => directory));
    for (const name of await readdir(join(this.root, 'l'))) {
      if (!referenced.has(name)) await removeTree(join(this.root, 'l', name));
    }
  }
}

function layerDigestError(expected: Digest, actual: Digest): RucheError {
  return imageError('image-digest-mismatch', { what: 'layer content', expected, actual });
}
