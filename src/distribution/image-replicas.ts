import { stat } from 'node:fs/promises';
import { type Clock, type Instant, type Log, messageOf, RucheError, Semaphore } from '../base/index.ts';
import type { Engine, ImageLayers, OnCopyProgress } from '../engine/index.ts';
import {
  createMemoryLock,
  describeImage,
  type ImageSource,
  imageError,
  loadableImage,
  parseDigest,
  ReplicaStore,
  readContents,
  SingleFlight,
} from '../images/index.ts';
import type { ImageDescription, NodeId } from '../model/index.ts';
import { undefinedIfNotFound } from '../os/index.ts';
import type { Peers } from '../rpc/index.ts';
import { toBuffers } from './byte-streams.ts';
import { ImageSearch, transferFailure } from './image-search.ts';
import { managerSource } from './manager-source.ts';

/** A copy stays for this long after it was last needed or requested. That covers a redeployment, and a pin in progress. */
export const UNUSED_COPY_GRACE_MS = 60_000;

const MAX_CONCURRENT_EXPORTS = 2;
/** Each copy has one blob in transit, and `imageChunks` allows eight per connection. */
const MAX_CONCURRENT_COPIES = 3;

export interface ImageReplicasOptions {
  readonly nodeId: NodeId;
  readonly directory: string;
  readonly hasSpace: () => Promise<boolean>;
  readonly engine: Pick<Engine, 'findImage'>;
  /** Undefined for a simulated engine, whose images have no layers. */
  readonly layers: ImageLayers | undefined;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly log: Log;
  /** Lists the other managers to query for an image, in order. */
  readonly managersFor: (id: string) => readonly NodeId[];
  readonly workers: () => readonly NodeId[];
  /** Called when the set of complete copies may have changed: with the ID of a new one, or without after a loss. */
  readonly onChange: (id?: string) => void;
}

/** `nearby` covers this node's engine and the workers that are connected to it. `cluster` adds the other managers. */
type Reach = 'nearby' | 'cluster';

type CopiedBytes = Parameters<OnCopyProgress>;

type Origin = 'engine' | 'managers' | 'workers';

/** Where to look for an image, in order. */
const ORIGINS: Readonly<Record<Reach, readonly Origin[]>> = {
  nearby: ['engine', 'workers'],
  cluster: ['engine', 'managers', 'workers'],
};

/** A manager's copies of the images without a registry. It gets them on request, from wherever they are. */
export class ImageReplicas {
  readonly #options: ImageReplicasOptions;
  readonly #search: ImageSearch;
  readonly #transfers = new SingleFlight<boolean, CopiedBytes>();
  readonly #exporting = new Semaphore(MAX_CONCURRENT_EXPORTS);
  readonly #exportsByBase = createMemoryLock();
  readonly #copying = new Semaphore(MAX_CONCURRENT_COPIES);
  readonly #retainedAt = new Map<string, Instant>();
  /** The store is opened on first use, so a cluster that pulls all of its images has none. */
  #store: Promise<ReplicaStore> | undefined;

  constructor(options: ImageReplicasOptions) {
    this.#options = options;
    const addArchive = async (id: string, archive: AsyncIterable<Buffer>, signal: AbortSignal) => {
      const store = await this.store();
      return await store.addArchive(parseDigest(id, 'the image ID'), () => archive, signal);
    };
    this.#search = new ImageSearch({ ...options, addArchive });
  }

  store(): Promise<ReplicaStore> {
    const { directory, clock, hasSpace, log, onChange } = this.#options;
    const onDamaged = (digest: string) => {
      log.warn({ digest }, 'deleted a damaged blob from the copies of images');
      onChange();
    };
    this.#store ??= ReplicaStore.open({ directory, clock, hasSpace, onDamaged }).catch((error: unknown) => {
      this.#store = undefined;
      throw error;
    });
    return this.#store;
  }

  /** Returns the store only if this node has ever had a copy. */
  async existingStore(): Promise<ReplicaStore | undefined> {
    if (this.#store !== undefined) return await this.#store;
    const directory = await stat(this.#options.directory).catch(undefinedIfNotFound);
    return directory === undefined ? undefined : await this.store();
  }

  async has(id: string): Promise<boolean> {
    return (await this.describe(id)) !== undefined;
  }

  /** Describes an image if this node has a complete copy. */
  async describe(id: string): Promise<ImageDescription | undefined> {
    const store = await this.existingStore();
    const image = await store?.find(id);
    return image && describeImage(image);
  }

  /** Keeps an image for another `UNUSED_COPY_GRACE_MS`. */
  retain(id: string): void {
    this.#retainedAt.set(id, this.#options.clock.now());
  }

  /** Ends the grace period of an image. */
  release(id: string): void {
    this.#retainedAt.delete(id);
  }

  /** Returns the IDs of the images that were retained within the grace period. */
  retained(): ReadonlySet<string> {
    const now = this.#options.clock.now();
    for (const [id, at] of this.#retainedAt) if (now - at >= UNUSED_COPY_GRACE_MS) this.#retainedAt.delete(id);
    return new Set(this.#retainedAt.keys());
  }

  /**
   * Resolves when this node has a complete copy. Concurrent callers share the transfers.
   *
   * @param onProgress Receives the progress of a copy from another manager.
   * @throws {RucheError} `image-unknown` if no node within reach has the image, or else the first failure of a transfer.
   */
  async ensure(id: string, reach: Reach, signal: AbortSignal, onProgress?: OnCopyProgress): Promise<void> {
    this.retain(id);
    if (await this.has(id)) return;
    const waiter = { signal, onProgress: (bytes: CopiedBytes) => onProgress?.(...bytes) };
    let failure: unknown;
    for (const origin of ORIGINS[reach]) {
      try {
        const isCopied = await this.#transfers.run(`${origin} ${id}`, waiter, (transferSignal, report) =>
          this.#copyFrom(origin, id, transferSignal, (...bytes) => report(bytes)),
        );
        if (isCopied) return this.#options.onChange(id);
      } catch (error) {
        signal.throwIfAborted();
        failure ??= error;
      }
    }
    throw failure ?? imageError('image-unknown', { name: id });
  }

  /** Returns the source that reads this node's copy. It yields no blob of another image. */
  source(id: string): ImageSource {
    const open = async (digest = id) => {
      const store = await this.store();
      // The ID of an image is the digest of its configuration.
      const isOwnBlob = digest === id || (await store.layersOf(id))?.some((layer) => layer === digest);
      if (!isOwnBlob) throw imageError('image-unknown', { name: id });
      return store.source(id);
    };
    return {
      sizes: async (signal) => (await open()).sizes(signal),
      async *read(digest, signal) {
        yield* (await open(digest)).read(digest, signal);
      },
      verifiedFile: async (digest, signal) => (await open(digest)).verifiedFile(digest, signal),
    };
  }

  /**
   * Starts to get a copy like `ensure`, and returns a source that reads it as it arrives. The source throws the errors of `ensure`.
   * It also yields the blobs of other images, so it must not be served to a peer.
   */
  async arrivingSource(id: string, signal: AbortSignal, onProgress: OnCopyProgress): Promise<ImageSource> {
    const store = await this.store();
    return store.arrivingSource(id, this.ensure(id, 'cluster', signal, onProgress));
  }

  /** Streams this node's copy as an archive for `docker load`. */
  async *archive(id: string, signal: AbortSignal): AsyncGenerator<Buffer> {
    const source = this.source(id);
    const contents = await readContents(source, parseDigest(id, 'the image ID'), signal);
    yield* loadableImage(source, contents, signal).archive(new Set());
  }

  /** Stores a copy from the result of `archive`. */
  async addArchive(id: string, archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const store = await this.store();
    await store.addArchive(parseDigest(id, 'the image ID'), () => toBuffers(archive), signal);
    this.#options.onChange(id);
  }

  /** Aborts the searches among workers. The other transfers end with the signals of their callers. */
  close(): Promise<void> {
    return this.#search.close();
  }

  /** Tries to get a copy from one origin, and reports whether the image was there. */
  async #copyFrom(origin: Origin, id: string, signal: AbortSignal, onProgress: OnCopyProgress): Promise<boolean> {
    try {
      if (origin === 'engine') return await this.#copyFromEngine(id, signal);
      if (origin === 'managers') return await this.#copyFromManagers(id, signal, onProgress);
      return await this.#copyFromWorkers(id);
    } finally {
      // The transfer may have taken longer than the grace period.
      this.retain(id);
    }
  }

  async #copyFromEngine(id: string, signal: AbortSignal): Promise<boolean> {
    const { engine, layers, log } = this.#options;
    if (layers === undefined) return false;
    const image = await engine.findImage(id, signal);
    if (image === undefined) return false;
    const store = await this.store();
    const save = (isPresent: (diffId: string) => boolean) => toBuffers(layers.saveLayers(id, isPresent, signal));
    const engineStore = layers.store;
    const localFiles =
      engineStore && ((isPresent: (diffId: string) => boolean) => engineStore.layerFiles(id, isPresent, signal));
    const addImage = () => store.addArchive(parseDigest(id, 'the image ID'), save, signal, localFiles);
    // Images with the same base are exported one at a time, so that only the first archive has their shared layers.
    await this.#exportsByBase.withLock(image.baseLayer ?? id, signal, () => this.#exporting.run(addImage, signal));
    log.info({ image: id }, 'stored a copy of an image from the engine');
    return true;
  }

  async #copyFromManagers(id: string, signal: AbortSignal, onProgress: OnCopyProgress): Promise<boolean> {
    const { nodeId, managersFor, log } = this.#options;
    let failure: Error | undefined;
    for (const manager of managersFor(id)) {
      const source = managerSource(this.#options, manager, id);
      let hasImage = false;
      try {
        // The other manager may take minutes to get its own copy, which must not occupy a slot here.
        await source.sizes(signal);
        hasImage = true;
        const store = await this.store();
        const digest = parseDigest(id, 'the image ID');
        await this.#copying.run(() => store.copyFrom(source, digest, signal, onProgress), signal);
        log.info({ image: id, manager }, 'stored a copy of an image from another manager');
        return true;
      } catch (error) {
        signal.throwIfAborted();
        if (!hasImage && isMiss(error)) continue;
        log.warn({ image: id, manager, reason: messageOf(error) }, 'failed to copy an image from another manager');
        failure ??= transferFailure({ from: manager, to: nodeId }, error).failure;
      }
    }
    if (failure !== undefined) throw failure;
    return false;
  }

  async #copyFromWorkers(id: string): Promise<boolean> {
    const { isAvailable, failure } = await this.#search.fetch(id);
    if (failure !== undefined) throw failure;
    return isAvailable;
  }
}

/** Reports whether a manager responded that it cannot provide an image, as opposed to failing. */
export function isMiss(error: unknown): boolean {
  return error instanceof RucheError && error.code === 'image-unknown';
}
