import { type ImagesPort, uploadRejection } from '../../api/index.ts';
import { messageOf, RucheError } from '../../base/index.ts';
import { availableManagers } from '../../control/index.ts';
import {
  fetchWholeArchive,
  ImageReplicas,
  ImageReplicator,
  ImageUploads,
  ImageVolumes,
  isMiss,
  type LayerLoader,
  loadLayers,
  ManagerImageResolver,
  managerSource,
  queryRegistryCredentials,
  serveLayers,
  serveRegistryCredentials,
  serveWholeArchives,
  transferFailure,
} from '../../distribution/index.ts';
import { type OnCopyProgress, type PeerFetchResult, parseImageId } from '../../engine/index.ts';
import { fetchImageIds, hostPlatform, type ImageSource, imageError, parsePlatform } from '../../images/index.ts';
import {
  hasBuildTag,
  isImageName,
  isMutableReference,
  type NodeId,
  type PullCredentials,
  type TaskId,
} from '../../model/index.ts';
import { type DiskUsage, findShortage, measureDisk, spareBytes } from '../../os/index.ts';
import { replicationError } from '../../replication/index.ts';
import type { Commit, View } from '../../store/index.ts';
import { type ImageQuery, queryImageNeeded, serveNeededImages } from '../disk/needed-images.ts';
import { nodeError } from '../errors.ts';
import type { MemberContext } from '../member-context.ts';
import { registrySettings } from '../runtime/registry-settings.ts';
import type { MemberConnections } from './member-connections.ts';

/** Copies of images leave this much space for the Raft log, even if the disk pressure thresholds are turned off. */
const MIN_FREE_BYTES = 64 * 1024 * 1024;

export interface MemberImagesOptions {
  readonly context: MemberContext;
  readonly nodeId: NodeId;
  readonly connections: MemberConnections;
  /** The directory for a manager's copies of images. */
  readonly directory: string;
  readonly isWorker: () => boolean;
}

/** A member's part in the exchange of images without a registry. It fetches them, and as a manager it keeps and serves them. */
export class MemberImages implements ImagesPort {
  /** Only managers can use it. */
  readonly resolver: ManagerImageResolver;
  readonly #options: MemberImagesOptions;
  readonly #replicas: ImageReplicas;
  readonly #replicator: ImageReplicator;
  readonly #uploads: ImageUploads;
  readonly #volumes: ImageVolumes;

  constructor(options: MemberImagesOptions) {
    const { context, nodeId, connections, directory, isWorker } = options;
    const { clock, log, node } = context;
    const { peers } = connections;
    const manager = () => connections.manager;
    this.#options = options;
    const replicas = new ImageReplicas({
      ...{ nodeId, directory, peers, clock, log, engine: node.engine, layers: node.layers },
      hasSpace: () => this.#hasSpace(),
      managersFor: (id) => this.#managersFor(id),
      workers: () => this.#workers(),
      onChange: (id) => this.#replicator.sync(id),
    });
    this.#replicas = replicas;
    const settings = registrySettings(context.configuration);
    this.#volumes = new ImageVolumes({ engine: node.engine, replicas, settings, clock });
    this.#uploads = new ImageUploads(replicas, clock);
    this.#replicator = new ImageReplicator({
      ...{ nodeId, replicas, clock, log, isWorker },
      // The images of a simulated engine have no content to replicate.
      manager: () => node.layers && manager(),
      isNeeded: (id) => this.isNeeded({ references: [id] }),
      uploadedBlobs: () => this.#uploads.blobs(),
    });
    this.resolver = new ManagerImageResolver({
      ...{ nodeId, peers, clock, log, lookup: node.imageLookup },
      uploadRejection,
      prefersLocalImages: context.configuration.preferLocalImages,
      view: () => this.#view(),
      replicate: (...args) => this.replicate(...args),
      listImages: async (reference, architectures, credentials, signal) => {
        // A simulated engine has no registry.
        if (node.layers === undefined) return [];
        const lookup = { settings, clock, auth: credentials?.RegistryAuth, signal };
        const images = await fetchImageIds(reference, architectures, lookup);
        return images.map(({ id, architecture }) => ({ ID: id, Architecture: architecture }));
      },
    });
    serveLayers({ peers, clock, replicas, manager });
    serveWholeArchives({ ...node, peers, clock, replicas, manager });
    serveNeededImages(peers, manager);
    serveRegistryCredentials(peers, manager);
    this.#replicator.start();
  }

  onCommit(commit: Commit): void {
    this.#replicator.onCommit(commit);
  }

  /** Call it when the manager has caught up, because a snapshot brings objects without commits. */
  onCurrent(): void {
    this.#replicator.sync();
  }

  /** Loads an image into the engine from the first manager that can provide it. Rejects only if `signal` aborts. */
  async fetch(reference: string, signal: AbortSignal, onProgress: OnCopyProgress): Promise<PeerFetchResult> {
    const { nodeId, connections } = this.#options;
    const managers = [...(connections.manager === undefined ? [] : [nodeId]), ...this.#otherManagers()];
    let failure: Error | undefined;
    for (const manager of managers) {
      const result = await this.#fetchFrom(manager, reference, signal, onProgress);
      if (result.isAvailable) return result;
      failure ??= result.failure;
    }
    return { isAvailable: false, failure };
  }

  /**
   * Returns the source of an image on the first manager that can provide it.
   *
   * @throws {RucheError} `project-files-unavailable`, which is retryable.
   */
  async open(id: string, signal: AbortSignal): Promise<ImageSource> {
    const { context, nodeId, connections } = this.#options;
    let reason = 'no manager is known';
    for (const manager of [...(connections.manager === undefined ? [] : [nodeId]), ...this.#otherManagers()]) {
      try {
        if (manager === nodeId) return await this.#ownSource(id, signal);
        const source = managerSource({ peers: connections.peers, clock: context.clock }, manager, id);
        await source.sizes(signal);
        return source;
      } catch (error) {
        signal.throwIfAborted();
        reason = messageOf(error);
      }
    }
    throw nodeError('project-files-unavailable', { reason });
  }

  /** Asks a manager whether the cluster still needs the image with these references. */
  isNeeded(query: ImageQuery): Promise<boolean> {
    const { peers, authoritativeManager, knownManagers } = this.#options.connections;
    return queryImageNeeded({ peers, local: authoritativeManager, others: knownManagers.rotated() }, query);
  }

  /** See `ImageReplicator.reclaim`. */
  reclaimCopies(needsSpace: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    return this.#replicator.reclaim(needsSpace, signal);
  }

  /** Requests the cluster's credentials for the image of a task on this node. */
  credentialsFor(taskId: TaskId, signal: AbortSignal): Promise<PullCredentials | undefined> {
    const { nodeId, connections } = this.#options;
    const { peers, authoritativeManager: local } = connections;
    return queryRegistryCredentials({ nodeId, peers, local, others: this.#otherManagers() }, taskId, signal);
  }

  addLayer(...args: Parameters<ImagesPort['addLayer']>): Promise<void> {
    return this.#uploads.addLayer(...args);
  }

  async addImages(stack: string | undefined, configs: readonly Buffer[]): ReturnType<ImagesPort['addImages']> {
    return await this.#uploads.addImages(this.#view(), stack, configs);
  }

  settingsOf(...args: Parameters<ImagesPort['settingsOf']>): ReturnType<ImagesPort['settingsOf']> {
    return this.#volumes.settingsOf(...args);
  }

  changedPaths(...args: Parameters<ImagesPort['changedPaths']>): Promise<readonly string[]> {
    return this.#volumes.changedPaths(...args);
  }

  replicate(...args: Parameters<ImagesPort['replicate']>): Promise<void> {
    return this.#replicator.replicate(...args);
  }

  /** A stack's own uploads do not count, because an operator could then put code into the build of a privileged service. */
  async findBase(name: string, platform: string, signal: AbortSignal): Promise<string | undefined> {
    // The images with a build tag belong to one stack.
    const isSharedName = isImageName(name) && isMutableReference(name) && !hasBuildTag(name);
    if (!isSharedName || this.#options.connections.manager === undefined) return undefined;
    const pin = await this.resolver.findInCluster(
      { reference: name, stack: undefined, credentials: undefined },
      signal,
    );
    if (pin?.Source !== 'cluster') return undefined;
    const { architecture } = platform === '' ? hostPlatform() : parsePlatform(platform, hostPlatform());
    return pin.Images.find(({ Architecture = architecture }) => Architecture === architecture)?.ID;
  }

  async loadBase(id: string, signal: AbortSignal): Promise<void> {
    // No service needs the image, so the next sweep would delete the copy while it arrives.
    this.#replicas.retain(id);
    const { isAvailable, failure } = await this.fetch(id, signal, () => undefined);
    if (!isAvailable) throw failure ?? imageError('image-unknown', { name: id });
  }

  async *exportImage(id: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    await this.#replicas.ensure(id, 'cluster', signal);
    yield* this.#replicas.archive(id, signal);
  }

  importImage(...args: Parameters<ImagesPort['importImage']>): Promise<void> {
    return this.#replicas.addArchive(...args);
  }

  async close(): Promise<void> {
    await Promise.all([this.#replicator.stop(), this.#replicas.close()]);
  }

  #view(): View {
    const { manager } = this.#options.connections;
    if (manager === undefined) throw replicationError('manager-starting');
    return manager.view();
  }

  async #fetchFrom(
    manager: NodeId,
    reference: string,
    signal: AbortSignal,
    onProgress: OnCopyProgress,
  ): Promise<PeerFetchResult> {
    const { context, nodeId, connections } = this.#options;
    const { clock, log, node } = context;
    const { peers } = connections;
    const wholeArchive = async () =>
      manager === nodeId
        ? { isAvailable: false }
        : await fetchWholeArchive({ ...node, nodeId, peers, clock, log }, manager, reference, signal);
    const id = parseImageId(reference);
    if (id === undefined || node.layers === undefined) return await wholeArchive();
    try {
      const loader = { ...node, layers: node.layers, log };
      const loadedId =
        manager === nodeId
          ? await this.#loadOwnCopy(loader, id, signal, onProgress)
          : await loadLayers({ ...loader, onProgress }, managerSource({ peers, clock }, manager, id), id, signal);
      return { isAvailable: true, id: loadedId };
    } catch (error) {
      signal.throwIfAborted();
      const code = error instanceof RucheError ? error.code : undefined;
      if (isMiss(error)) return { isAvailable: false };
      log.warn({ image: id, manager, reason: messageOf(error) }, 'failed to fetch image from a manager');
      // The agent repeats a failed transfer.
      await context.space?.reclaimSpaceAfter(error);
      if (error instanceof Error && code === 'image-transfer-failed') return { isAvailable: false, failure: error };
      return transferFailure({ from: manager, to: nodeId }, error);
    }
  }

  /** The embedded engine unpacks each layer while this manager copies it. A Docker Engine gets an archive of the complete copy. */
  async #loadOwnCopy(
    loader: LayerLoader,
    id: string,
    signal: AbortSignal,
    onProgress: OnCopyProgress,
  ): Promise<string> {
    if (loader.layers.store === undefined)
      return await loadLayers({ ...loader, onProgress }, await this.#ownSource(id, signal, onProgress), id, signal);
    return await loadLayers(loader, await this.#replicas.arrivingSource(id, signal, onProgress), id, signal);
  }

  /** The connected managers come first, because a dead one costs a timeout. */
  #otherManagers(): readonly NodeId[] {
    const { peers, knownManagers } = this.#options.connections;
    const isConnected = (manager: NodeId) => peers.remoteOf(manager) !== undefined;
    const others = knownManagers.rotated();
    return [...others.filter(isConnected), ...others.filter((manager) => !isConnected(manager))];
  }

  async #ownSource(id: string, signal: AbortSignal, onProgress?: OnCopyProgress): Promise<ImageSource> {
    await this.#replicas.ensure(id, 'cluster', signal, onProgress);
    return this.#replicas.source(id);
  }

  /** Copies stop at the level at which disk pressure ends, so they never cause it. */
  async #hasSpace(): Promise<boolean> {
    const { context, directory } = this.#options;
    const isEnough = (usage: DiskUsage) =>
      usage.freeBytes >= MIN_FREE_BYTES && findShortage(usage, context.configuration, true) === undefined;
    const usage = await measureDisk(directory);
    if (isEnough(usage)) return true;
    const reservedBytes = usage.freeBytes - spareBytes(usage, context.configuration);
    await context.space?.reclaimSpace(directory, Math.max(MIN_FREE_BYTES, reservedBytes));
    return isEnough(await measureDisk(directory));
  }

  /** The managers that are known to have a copy come first. */
  #managersFor(id: string): readonly NodeId[] {
    const view = this.#options.connections.manager?.view();
    if (view === undefined) return [];
    const copies = view.get('replicatedImage', id)?.Spec.Copies ?? [];
    const others = availableManagers(view)
      .map(({ ID }) => ID)
      .filter((manager) => manager !== this.#options.nodeId);
    return [...others.filter((each) => copies.includes(each)), ...others.filter((each) => !copies.includes(each))];
  }

  #workers(): readonly NodeId[] {
    return [...(this.#options.connections.manager?.view().list('node') ?? [])]
      .filter(({ Internal }) => Internal.Role === 'worker')
      .map(({ ID }) => ID);
  }
}
