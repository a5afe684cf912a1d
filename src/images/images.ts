import { RucheError, wallTime } from '../base/index.ts';
import type { ContainerId } from '../model/index.ts';
import { type Digest, isDigest, shortId } from './digest.ts';
import type { ImageConfig } from './documents/image-config.ts';
import { hostPlatform, type Platform, parsePlatform, platformName, platformRank } from './documents/platform.ts';
import { imageError } from './errors.ts';
import { BuildStore } from './operations/build-store.ts';
import { commitImage } from './operations/commit.ts';
import { type DistributionInspect, inspectDistribution, resolveDigest } from './operations/distribution.ts';
import { type Filters, listImages, pruneCandidates } from './operations/filters.ts';
import { findImage, imageNames, nameKey, requireImage, requireImages, withNamedImage } from './operations/find.ts';
import { importImage } from './operations/import.ts';
import { loadImages } from './operations/load.ts';
import {
  digestName,
  type HistoryItem,
  type ImageInspect,
  type ImageSummary,
  type ImageUsage,
  sharedSizes,
  toImageHistory,
  toImageInspect,
} from './operations/present.ts';
import { Puller } from './operations/pull.ts';
import { Pusher, type PushRequest } from './operations/push.ts';
import { ImageReceiver, type ReceiveRequest } from './operations/receive.ts';
import { ImageReferences } from './operations/references.ts';
import { type Removal, type RemoveResult, removeImage } from './operations/remove.ts';
import { layerFiles, saveImages } from './operations/save.ts';
import type { CommitOptions, ImageEvent, ImagesOptions, ImportOptions, LoadOptions } from './options.ts';
import type { PullOptions } from './pull-options.ts';
import { familiarName, parseReference, withDefaultTag } from './reference.ts';
import type { ConnectOptions } from './registry/client.ts';
import { parseCredentials } from './registry/credentials.ts';
import { handleLogin, type LoginResponse } from './registry/login.ts';
import { DEFAULT_TIMEOUTS, type HttpResponse, HttpTransport } from './registry/transport.ts';
import type { NamedImage, ResolvedImage } from './resolved-image.ts';
import type { SpooledFile } from './store/blobs.ts';
import { ContentStore } from './store/content.ts';
import { syncLayersPeriodically } from './store/unsynced-layers.ts';

/** Opens the image store. Removes incomplete files left by a crash, and drops corrupt images with a warning. */
export async function openImages(options: ImagesOptions): Promise<Images> {
  return new Images(await ContentStore.open(options), options);
}

interface RegistryLookup {
  /** The value of the X-Registry-Auth header. */
  readonly auth?: string;
  readonly signal: AbortSignal;
}

/** The local image store. It accepts image names in their short form, and its errors use Docker's wording. */
export class Images {
  readonly #content: ContentStore;
  readonly #options: ImagesOptions;
  readonly #references: ImageReferences;
  readonly #transport: HttpTransport;
  readonly #puller: Puller;
  readonly #pusher: Pusher;
  readonly #receiver: ImageReceiver;
  readonly #host: Platform = hostPlatform();

  constructor(content: ContentStore, options: ImagesOptions) {
    this.#content = content;
    this.#options = options;
    this.#references = new ImageReferences(options.isRunning, !content.isShared);
    this.#transport = new HttpTransport(options.registries, options.timeouts ?? DEFAULT_TIMEOUTS);
    const registry = { settings: options.registries, transport: this.#transport, clock: options.clock };
    this.#puller = new Puller(content, registry);
    this.#pusher = new Pusher(content, registry);
    this.#receiver = new ImageReceiver(content, options.clock);
  }

  async resolve(reference: string): Promise<ResolvedImage | undefined> {
    const found = findImage(this.#content.state, reference);
    return found && this.#toResolvedImage(found.id);
  }

  /** Describes the image that has this name, whose tag defaults to `latest`. Unlike `resolve`, it matches no image ID. */
  describeName(reference: string): NamedImage | undefined {
    const { state } = this.#content;
    const key = nameKey(withDefaultTag(parseReference(reference)));
    const id = state.names.get(key);
    if (id === undefined) return undefined;
    const { architecture, created } = this.#content.config(id);
    const record = state.images.get(id);
    const repoDigests = imageNames(state, id).digests.map(digestName);
    return { id, repoDigests, architecture, created, taggedAt: record?.taggedAt, namedAt: record?.namedAt?.[key] };
  }

  /**
   * Pulls an image. `platform` works as in `docker pull --platform` and defaults to the host's. `isByUser` records the
   * time for `describeName`. A pull for a task or a build does not, because no user has chosen to move the name.
   */
  async pull(
    reference: string,
    options: PullOptions & { readonly platform?: string; readonly isByUser?: boolean },
  ): Promise<ResolvedImage> {
    const id = await this.#puller.pull({
      reference,
      namedAt: options.isByUser ? new Date(wallTime(this.#options.clock)).toISOString() : undefined,
      platform: this.#resolvePlatform(options.platform),
      credentials: parseCredentials(options.credentials?.RegistryAuth),
      onProgress: options.onProgress ?? (() => undefined),
      signal: options.signal,
    });
    const name = familiarName(withDefaultTag(parseReference(reference)));
    this.#emit('pull', name, name);
    // The image may have been removed concurrently.
    return this.#toResolvedImage(requireImage(this.#content.state, id).id);
  }

  /** Pushes a tag, or all tags if `name` has none. `auth` is the value of the X-Registry-Auth header. */
  async push(name: string, auth: string | undefined, request: Omit<PushRequest, 'credentials'>): Promise<void> {
    const reference = parseReference(name);
    await this.#pusher.push(reference, { ...request, credentials: parseCredentials(auth) });
    this.#emit('push', familiarName(reference), familiarName(reference));
  }

  /** Gives a build access to layers. Dispose of the result when the build ends. */
  openBuildStore(): BuildStore {
    return new BuildStore(this.#content);
  }

  /** Adds or tags the result of a build. Each of `tags` has the form `name:tag`. */
  async addBuilt(store: BuildStore, image: Digest | ImageConfig, tags: readonly string[]): Promise<Digest> {
    const taggedAt = new Date(wallTime(this.#options.clock)).toISOString();
    const id = await store.addImage(image, tags.map(parseReference), taggedAt);
    for (const tag of tags) this.#emit('tag', id, tag);
    return id;
  }

  /**
   * Requests a URL with the proxies and certificate authorities that registries use, and follows redirects. An untrusted
   * URL is treated like one that a registry refers to, so it reaches neither loopback nor a container network.
   */
  download(url: URL, { isUntrusted, signal }: { isUntrusted: boolean; signal: AbortSignal }): Promise<HttpResponse> {
    const credentials = Buffer.from(`${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`);
    const headers: Record<string, string> = {};
    if (url.username !== '') headers.authorization = `Basic ${credentials.toString('base64')}`;
    const address = url.origin + url.pathname + url.search;
    return this.#transport.send({
      method: 'GET',
      url: address,
      registry: isUntrusted ? undefined : url.origin,
      headers,
      isInsecure: false,
      signal,
    });
  }

  retain(imageId: string, containerId: ContainerId): boolean {
    if (!isDigest(imageId) || !this.#content.state.images.has(imageId)) return false;
    this.#references.retain(imageId, containerId);
    return true;
  }

  release(containerId: ContainerId): void {
    const image = this.#references.release(containerId);
    if (image === undefined || this.#content.state.images.get(image)?.isRemoved !== true) return;
    this.collectGarbage().catch((error: unknown) => {
      this.#options.log.warn({ image, reason: String(error) }, 'image garbage collection failed');
    });
  }

  /**
   * Deletes unreferenced content, including force-removed images that no longer have containers. Call this once at
   * startup, after every container has retained its image.
   *
   * @returns The number of bytes reclaimed.
   */
  async collectGarbage(): Promise<number> {
    await this.#content.metadata.update((state) => {
      const images = [...state.images].filter(
        ([id, image]) => image.isRemoved !== true || this.#references.mayBeInUse(id),
      );
      return images.length === state.images.size ? state : { ...state, images: new Map(images) };
    });
    return (await this.#content.collect()).sizeBytes;
  }

  /** Throws if the local image with this name does not match the requested platform. */
  requirePlatform(name: string, platform: string): void {
    const requested = this.#resolvePlatform(platform);
    const found = findImage(this.#content.state, name);
    if (found === undefined) return;
    const actual = this.#content.config(found.id);
    if (platformRank(actual, requested) !== undefined) return;
    const names = { requested: platformName(requested), actual: platformName(actual) };
    throw imageError('image-platform-mismatch', { name, ...names });
  }

  list(filters: Filters = new Map()): ImageSummary[] {
    return listImages(this.#content, filters, wallTime(this.#options.clock));
  }

  inspect(name: string): ImageInspect {
    return toImageInspect(this.#content, requireImage(this.#content.state, name).id);
  }

  history(name: string): HistoryItem[] {
    return toImageHistory(this.#content, requireImage(this.#content.state, name).id);
  }

  /** Adds a tag to an image. If another image has the tag, the tag moves. */
  async tag(name: string, target: string): Promise<void> {
    const reference = parseReference(target);
    if (reference.digest !== undefined) {
      throw imageError('image-tag-invalid', { text: 'refusing to create a tag with a digest reference' });
    }
    const tagged = withDefaultTag(reference);
    const taggedAt = new Date(wallTime(this.#options.clock)).toISOString();
    await this.#content.metadata.update((state) =>
      withNamedImage(state, requireImage(state, name).id, [tagged], taggedAt),
    );
    const id = this.#content.state.names.get(nameKey(tagged)) ?? name;
    this.#emit('tag', id, familiarName(tagged));
  }

  async remove(name: string, options: { readonly force?: boolean } = {}): Promise<readonly Removal[]> {
    return (await this.#remove(name, options.force ?? false)).removals;
  }

  async #remove(name: string, force: boolean): Promise<RemoveResult> {
    const removed = await removeImage(this.#content, this.#references, name, force);
    const { removals } = removed;
    const id = removals.find((removal) => 'Deleted' in removal)?.Deleted;
    for (const removal of removals) {
      if ('Untagged' in removal) this.#emit('untag', id ?? removal.Untagged, removal.Untagged);
    }
    if (id !== undefined) this.#emit('delete', id, id);
    return removed;
  }

  /** Removes dangling images, or all unused images with the filter `dangling=false`. */
  async prune(
    filters: Filters = new Map(),
  ): Promise<{ readonly ImagesDeleted: Removal[]; readonly SpaceReclaimed: number }> {
    const ImagesDeleted: Removal[] = [];
    // Sum the sizes per image, so that concurrent pulls do not distort the total.
    let SpaceReclaimed = 0;
    for (const id of pruneCandidates(this.#content, filters, wallTime(this.#options.clock))) {
      if (this.#references.isInUse(id) || !this.#content.state.images.has(id)) continue;
      // Another engine that shares the store may use this tag, and its next task would fail to find it.
      if (this.#references.mayBeInUse(id) && imageNames(this.#content.state, id).tags.length > 0) continue;
      const { removals, sizeBytes } = await this.#removeIfExists(id);
      ImagesDeleted.push(...removals);
      SpaceReclaimed += sizeBytes;
    }
    SpaceReclaimed += await this.collectGarbage();
    return { ImagesDeleted, SpaceReclaimed };
  }

  /** Removes an image and tolerates its concurrent removal by another caller. */
  async #removeIfExists(id: Digest): Promise<RemoveResult> {
    try {
      return await this.#remove(id, true);
    } catch (error) {
      if (error instanceof RucheError && error.code === 'image-unknown') return { removals: [], sizeBytes: 0 };
      throw error;
    }
  }

  /** Returns all images with their shared sizes and container counts. */
  usage(): ImageUsage {
    const shared = sharedSizes(this.#content);
    const Images = this.list().map((image) => ({
      ...image,
      SharedSize: shared(image.Id),
      Containers: isDigest(image.Id) ? this.#references.count(image.Id) : 0,
    }));
    const LayersSize = [...this.#content.state.layers.values()].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    return { LayersSize, Images };
  }

  /** Loads a plain or compressed `docker save` archive and returns the IDs of its images. */
  async load(source: AsyncIterable<Buffer>, options: LoadOptions): Promise<string[]> {
    const ids = await loadImages(this.#content, {
      source,
      platform: this.#resolvePlatform(options.platform),
      clock: this.#options.clock,
      onProgress: options.onProgress ?? (() => undefined),
      signal: options.signal,
    });
    for (const id of ids) this.#emit('load', id, imageNames(this.#content.state, id).tags.map(familiarName)[0] ?? id);
    return ids;
  }

  /** Creates an image from a file system archive and returns its ID. */
  async import(source: AsyncIterable<Buffer>, options: ImportOptions): Promise<string> {
    const name = options.reference === undefined ? undefined : withDefaultTag(parseReference(options.reference));
    if (name?.digest !== undefined) throw imageError('image-tag-invalid', { text: 'cannot import digest reference' });
    const id = await importImage(this.#content, {
      source,
      name,
      changes: options.changes ?? [],
      message: options.message,
      platform: this.#resolvePlatform(options.platform),
      clock: this.#options.clock,
      signal: options.signal,
    });
    this.#emit('import', id, name === undefined ? id : familiarName(name));
    return id;
  }

  /** Creates an image from another image and a layer, and returns its ID. */
  async commit(options: CommitOptions): Promise<string> {
    const names = options.reference === undefined ? [] : [withDefaultTag(parseReference(options.reference))];
    if (names.some(({ digest }) => digest !== undefined))
      throw imageError('image-tag-invalid', { text: 'refusing to create a tag with a digest reference' });
    const id = await commitImage(this.#content, options, names, new Date(wallTime(this.#options.clock)).toISOString());
    for (const name of names) this.#emit('tag', id, familiarName(name));
    return id;
  }

  /** Streams an archive for `docker load`. Throws synchronously for an unknown name, before the response starts. */
  save(names: readonly string[], signal: AbortSignal): AsyncGenerator<Buffer> {
    const found = names.flatMap((name) => requireImages(this.#content.state, name));
    for (const id of new Set(found.map((image) => image.id)))
      this.#options.onEvent?.({ action: 'save', actor: id, name: id });
    return saveImages(this.#content, names, signal);
  }

  /** Returns a registry's information about an image. */
  async distribution(name: string, lookup: RegistryLookup): Promise<DistributionInspect> {
    return await inspectDistribution(name, this.#connectOptions(lookup));
  }

  async registryDigest(name: string, lookup: RegistryLookup): Promise<string> {
    return await resolveDigest(name, this.#connectOptions(lookup));
  }

  #connectOptions({ auth, signal }: RegistryLookup): ConnectOptions {
    const { registries: settings, clock } = this.#options;
    return { settings, transport: this.#transport, clock, credentials: parseCredentials(auth), signal };
  }

  hasLayer(diffId: string): boolean {
    return isDigest(diffId) && this.#content.hasIntactLayer(diffId);
  }

  /** Exports the image with this ID without some of its layers. It emits no event, because no user requested it. */
  saveLayers(id: string, isOmitted: (diffId: string) => boolean, signal: AbortSignal): AsyncIterable<Buffer> {
    return saveImages(this.#content, [id], signal, isOmitted);
  }

  /** Yields the verified files of an image's uncompressed layers, for another store on this host to link. */
  layerFiles(id: string, isOmitted: (diffId: string) => boolean, signal: AbortSignal): AsyncIterable<SpooledFile> {
    return layerFiles(this.#content, id, signal, isOmitted);
  }

  /** Adds an image without names. It reads only the layers that this store lacks, and resolves with those. */
  async receive(request: ReceiveRequest): ReturnType<ImageReceiver['receive']> {
    const received = await this.#receiver.receive(request);
    this.#emit('load', request.contents.id, request.contents.id);
    return received;
  }

  /** Syncs the files of new layers in the background until `signal` aborts. It never rejects. */
  syncLayersPeriodically(signal: AbortSignal): Promise<void> {
    return syncLayersPeriodically(this.#content, this.#options, signal);
  }

  /** Checks credentials against a registry. `document` is the request body of `POST /auth`. */
  login(document: object, signal: AbortSignal): Promise<LoginResponse> {
    const { registries: settings } = this.#options;
    return handleLogin(document, { settings, transport: this.#transport, signal });
  }

  /** Closes registry connections. In-flight operations are canceled through their own signals. */
  async close(): Promise<void> {
    await this.#transport.close();
  }

  #toResolvedImage(id: Digest): ResolvedImage {
    const config = this.#content.config(id);
    const { digests } = imageNames(this.#content.state, id);
    const caveatPaths = config.diffIds.toReversed().flatMap((diffId) => this.#content.layer(diffId).caveatPaths ?? []);
    return {
      id,
      repoDigests: digests.map(digestName),
      config: config.run,
      layers: this.#content.lowerDirectories(config),
      ...(caveatPaths.length > 0 && { caveatPaths }),
    };
  }

  #resolvePlatform(text: string | undefined): Platform {
    return text === undefined || text === '' ? this.#host : parsePlatform(text, this.#host);
  }

  #emit(action: ImageEvent['action'], actor: string, name: string): void {
    this.#options.onEvent?.({ action, actor, name });
    this.#options.log.info({ action, image: shortId(actor), name }, 'image changed');
  }
}
