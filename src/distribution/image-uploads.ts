import { type Clock, type Instant, Semaphore } from '../base/index.ts';
import type { UploadProgress } from '../contract/index.ts';
import { imagesOfStack } from '../control/index.ts';
import { computeDigest, parseDigest, parseImageConfig, platformOf } from '../images/index.ts';
import { type ImageDescription, parentStackOf } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { distributionError } from './errors.ts';
import type { ImageReplicas } from './image-replicas.ts';

/** How long the layers of an unfinished upload are kept, so that the next attempt can continue it. */
export const UNFINISHED_UPLOAD_MS = 3_600_000;
/** The number of layers of unfinished uploads that one stack can have on a manager. */
const MAX_UNFINISHED_LAYERS = 2_000;
/** A decompressor can use 256 MiB. */
const MAX_CONCURRENT_LAYERS = 4;
/** A client can send a layer as slowly as it likes, so one stack must not be able to occupy all slots. */
const MAX_CONCURRENT_LAYERS_PER_STACK = 2;

/** The size that the images and unfinished uploads of a stack may reach. A layer counts once. */
interface UploadLimit {
  readonly view: View;
  readonly maxBytes: number;
}

/**
 * Receives images from clients.
 *
 * A stack can use only the layers that it has uploaded itself or that its images already have. Otherwise an operator could
 * find out whether another stack has a layer, and read it by naming its digest in an image.
 */
export class ImageUploads {
  readonly #replicas: ImageReplicas;
  readonly #clock: Clock;
  /** For each stack, the layers of its unfinished uploads and the times at which they expire. */
  readonly #unfinished = new Map<string | undefined, Map<string, Instant>>();
  readonly #receiving = new Semaphore(MAX_CONCURRENT_LAYERS);
  /** The slots of each stack that has requests in progress, and the number of those requests. */
  readonly #stackSlots = new Map<string | undefined, { readonly slots: Semaphore; requests: number }>();

  constructor(replicas: ImageReplicas, clock: Clock) {
    this.#replicas = replicas;
    this.#clock = clock;
  }

  /** Lists the layers of unfinished uploads, which must not be deleted. */
  *blobs(): Iterable<string> {
    const now = this.#clock.now();
    for (const [stack, layers] of this.#unfinished) {
      for (const [digest, expiresAt] of layers) if (now >= expiresAt) layers.delete(digest);
      if (layers.size === 0) this.#unfinished.delete(stack);
      yield* layers.keys();
    }
  }

  async addLayer(
    stack: string | undefined,
    diffId: string,
    chunks: AsyncIterable<Buffer>,
    signal: AbortSignal,
    limit?: UploadLimit,
  ): Promise<void> {
    const digest = parseDigest(diffId, 'the request');
    if ((this.#unfinished.get(quotaKeyOf(stack))?.size ?? 0) >= MAX_UNFINISHED_LAYERS)
      throw distributionError('image-uploads-unfinished');
    const store = await this.#replicas.store();
    const share = this.#stackSlots.get(quotaKeyOf(stack)) ?? {
      slots: new Semaphore(MAX_CONCURRENT_LAYERS_PER_STACK),
      requests: 0,
    };
    this.#stackSlots.set(quotaKeyOf(stack), share);
    const receive = async () => {
      await store.addLayer(digest, chunks, signal, await this.#sizeCheck(stack, limit));
      // This precedes the release of the slot, so that the stack's next request counts this layer.
      this.#hold(stack, digest);
    };
    share.requests++;
    try {
      await share.slots.run(() => this.#receiving.run(receive, signal), signal);
    } finally {
      share.requests--;
      if (share.requests === 0) this.#stackSlots.delete(quotaKeyOf(stack));
    }
  }

  /** Stores the images with these configurations if all of their layers are present, or else lists the missing layers. */
  async addImages(view: View, stack: string | undefined, configs: readonly Buffer[]): Promise<UploadProgress> {
    const parsed = configs.map(parseImageConfig);
    // Nodes choose an image by its architecture, so two variants of one architecture cannot share a name.
    const platforms = parsed.map((config) => platformOf(config).split('/', 2).join('/'));
    const duplicate = platforms.find((platform, at) => platforms.indexOf(platform) !== at);
    if (duplicate !== undefined) throw distributionError('image-platform-repeated', { platform: duplicate });

    const store = await this.#replicas.store();
    const ownLayers = stack === undefined ? undefined : await this.#layersOfStack(view, stack);
    const isPresent = (digest: string) => store.hasBlob(digest) && (ownLayers === undefined || ownLayers.has(digest));
    const layers = [...new Set(parsed.flatMap(({ diffIds }) => diffIds))];
    for (const digest of layers.filter(isPresent)) this.#hold(stack, digest);
    const missing = layers.filter((digest) => !isPresent(digest));
    if (missing.length > 0) return { missing };

    const images: ImageDescription[] = [];
    for (const config of configs) {
      this.#replicas.retain(computeDigest(config));
      const id = await store.addConfig(config);
      const image = await this.#replicas.describe(id);
      if (image === undefined) throw distributionError('image-upload-incomplete', { image: id });
      images.push(image);
    }
    for (const digest of layers) this.#unfinished.get(quotaKeyOf(stack))?.delete(digest);
    return { images };
  }

  async #layersOfStack(view: View, stack: string): Promise<Set<string>> {
    const store = await this.#replicas.store();
    const layers = new Set<string>(this.#unfinished.get(quotaKeyOf(stack))?.keys());
    for (const id of imagesOfStack(view, stack))
      for (const digest of (await store.layersOf(id)) ?? []) layers.add(digest);
    return layers;
  }

  /** Returns a function that throws if a new layer of some size would exceed the limit. */
  async #sizeCheck(stack: string | undefined, limit: UploadLimit | undefined) {
    if (stack === undefined || limit === undefined) return undefined;
    const { view, maxBytes } = limit;
    const store = await this.#replicas.store();
    let usedBytes = 0;
    for (const digest of await this.#layersOfStack(view, stack)) usedBytes += store.sizeOf(digest);
    return (sizeBytes: number) => {
      if (usedBytes + sizeBytes > maxBytes)
        throw distributionError('image-upload-limit', { stack, usedBytes, maxBytes });
    };
  }

  #hold(stack: string | undefined, digest: string): void {
    const layers = this.#unfinished.get(quotaKeyOf(stack)) ?? new Map<string, Instant>();
    this.#unfinished.set(quotaKeyOf(stack), layers.set(digest, this.#clock.now() + UNFINISHED_UPLOAD_MS));
  }
}

/** All previews of a stack share their limits, because anyone who may deploy one can choose further names. */
function quotaKeyOf(stack: string | undefined): string | undefined {
  const parent = parentStackOf(stack);
  return parent === undefined ? stack : `previews of ${parent}`;
}
