import { type Clock, compareText, type Log, messageOf, RucheError, withTimeout } from '../base/index.ts';
import {
  clusterCredentials,
  findUpload,
  type ImageQuery,
  type ImageResolver,
  managersWithCopy,
} from '../control/index.ts';
import type { ImageLookup } from '../engine/index.ts';
import {
  buildKey,
  type ClusterImage,
  digestOfReference,
  type ImageOrigin,
  type ImagePin,
  type ImageUpload,
  isFromRegistry,
  type Node,
  type NodeId,
  ociArchitecture,
  originOf,
  type PullCredentials,
  pinDigest,
  pinnedReference,
  pinOf,
  type ServiceSpec,
} from '../model/index.ts';
import { imageDescribe, imageResolve, type Peers } from '../rpc/index.ts';
import type { View } from '../store/index.ts';
import { distributionError } from './errors.ts';

export interface ManagerImageResolverOptions {
  /** The local node's ID. */
  readonly nodeId: NodeId;
  readonly peers: Pick<Peers, 'call' | 'handleCall'>;
  readonly lookup: ImageLookup;
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  /** Whether this node treats the images that it has pulled like those that were built on it. */
  readonly prefersLocalImages: boolean;
  /** Returns why the access rules forbid a service to run an upload, if they do. */
  readonly uploadRejection: (view: View, upload: ImageUpload, spec: ServiceSpec) => string | undefined;
  /** Returns the local manager's store. It throws if this node is not a running manager. */
  readonly view: () => View;
  /** See `ImageReplicator.replicate`. */
  readonly replicate: (id: string, signal: AbortSignal, copies: 1 | 2) => Promise<void>;
  /** Reads from the registry which images a reference with a digest has for these architectures. */
  readonly listImages: (
    reference: string,
    architectures: readonly string[],
    credentials: PullCredentials | undefined,
    signal: AbortSignal,
  ) => Promise<readonly ClusterImage[]>;
}

/** The image that has a tag on one manager. */
interface Copy {
  readonly nodeId: NodeId;
  readonly id: string;
  readonly architecture: string;
  readonly taggedAt: number;
  /** Whether the image was pulled from the tag's repository or pushed to it. */
  readonly followsRegistry: boolean;
}

const LIST_IMAGES_TIMEOUT_MS = 10_000;

const DIGEST = /^sha256:[0-9a-f]{64}$/;

/**
 * Resolves image tags on a manager: first among the uploads and the images of the managers, and then in the registry.
 *
 * Workers are never queried, because a compromised worker could then choose what the other nodes run.
 */
export class ManagerImageResolver implements ImageResolver {
  readonly #options: ManagerImageResolverOptions;

  /** Also starts to serve the requests of the other managers. */
  constructor(options: ManagerImageResolverOptions) {
    this.#options = options;
    options.peers.handleCall(imageDescribe, ({ image }, { signal }) => this.#describeLocally(image, signal));
    options.peers.handleCall(imageResolve, async ({ image, credentials }, { signal }) => ({
      digest: await this.#queryRegistry(image, credentials, signal),
    }));
  }

  async findInCluster(query: ImageQuery, signal: AbortSignal): Promise<ImagePin | undefined> {
    return (await this.#searchCluster(query, signal)).pin;
  }

  async resolve(query: ImageQuery, signal: AbortSignal): Promise<ImagePin> {
    const Digest = digestOfReference(query.reference);
    if (Digest !== undefined) {
      const list = (credentials: PullCredentials | undefined) => this.#listImages(query.reference, credentials, signal);
      return { Source: 'registry', Digest, Images: await this.#withCredentials(query, list, signal) };
    }
    const pin = await this.#resolve(query, signal);
    if (pin.Source !== 'cluster') return pin;
    const copies = query.isForDeployment ? 1 : 2;
    await Promise.all(pin.Images.map(({ ID }) => this.#options.replicate(ID, signal, copies)));
    return pin;
  }

  async #resolve(query: ImageQuery, signal: AbortSignal): Promise<ImagePin> {
    const { pin, registryCopy } = await this.#searchCluster(query, signal);
    if (pin !== undefined) return pin;
    try {
      return await this.#withCredentials(query, (credentials) => this.#pinWith(credentials, query, signal), signal);
    } catch (error) {
      // Engines record pulls and pushes for a repository, not for a tag. A tag that the registry has never had was
      // therefore added with `docker tag`.
      const isLocalTag = isNotFound(error) && query.lastPin?.Source !== 'registry';
      if (registryCopy !== undefined && isLocalTag) return clusterPin(registryCopy);
      throw error;
    }
  }

  /**
   * Determines whether the cluster has an image of this name for the query's stack. If the managers have different images
   * under the name, the one that was tagged or uploaded last counts. A stack's own upload always counts.
   *
   * @returns `pin` if that image was built or loaded, and `registryCopy` if it was pulled or pushed.
   */
  async #searchCluster(query: ImageQuery, signal: AbortSignal): Promise<{ pin?: ImagePin; registryCopy?: Copy }> {
    const upload = this.#usableUpload(query);
    if (upload?.Spec.Stack !== undefined) return { pin: uploadPin(upload) };
    const { copies, responded } = await this.#collectCopies(query.reference, signal);
    // The sort is stable, so this manager wins a tie.
    const [newest] = copies.toSorted((a, b) => b.taggedAt - a.taggedAt);
    const origin = query.lastPin?.Source === 'cluster' ? query.lastPin.Origin : undefined;
    const lastTaggedAt = Math.max(newest?.taggedAt ?? -1, origin?.TaggedAt ?? -1);
    if (upload !== undefined && Date.parse(upload.UpdatedAt) >= lastTaggedAt) return { pin: uploadPin(upload) };
    // Without these checks, the loss of a manager or a `docker image prune` on it would replace its build with an older
    // one, or with a registry's image.
    const isLostBuild = ({ NodeID, TaggedAt }: ImageOrigin) =>
      !copies.some(({ nodeId }) => nodeId === NodeID) && (newest?.taggedAt ?? -1) < TaggedAt;
    const isPinnedImageNewest = query.lastPin !== undefined && pinDigest(query.lastPin) === newest?.id;
    if (origin !== undefined && isLostBuild(origin) && !isPinnedImageNewest) {
      if (query.lastPin !== undefined && this.#outlivesManager(query.lastPin, origin))
        return { pin: this.#lostBuild(query.reference, copies) ?? query.lastPin };
      throw distributionError('image-origin-unavailable', {
        nodeId: origin.NodeID,
        isUntagged: responded.has(origin.NodeID),
      });
    }
    const lostBuild = isPinnedImageNewest ? undefined : this.#lostBuild(query.reference, copies);
    if (lostBuild !== undefined) return { pin: lostBuild };
    if (newest === undefined) return upload === undefined ? {} : { pin: uploadPin(upload) };
    const isPublished = copies.some(({ id, followsRegistry }) => id === newest.id && followsRegistry);
    return isPublished ? { registryCopy: newest } : { pin: clusterPin(newest) };
  }

  /** Reports whether the manager of a build is known to be lost, while another one has a copy. A slow manager may have a newer build. */
  #outlivesManager(pin: ImagePin, { NodeID }: ImageOrigin): boolean {
    if ([this.#options.nodeId, ...this.#otherManagers()].includes(NodeID)) return false;
    const view = this.#options.view();
    return managersWithCopy(view, view.get('replicatedImage', pinDigest(pin))).some(({ ID }) => ID !== NodeID);
  }

  /** A rejected upload is ignored, so that an operator cannot block a service either. The status reports it. */
  #usableUpload({ reference, stack, spec }: ImageQuery): ImageUpload | undefined {
    const view = this.#options.view();
    const upload = findUpload(view, stack, reference);
    const isRejected = upload !== undefined && this.#options.uploadRejection(view, upload, spec ?? {}) !== undefined;
    return isRejected ? findUpload(view, undefined, reference) : upload;
  }

  /**
   * Returns the newest build of this name that a service runs, if it is newer than all copies and its manager has none.
   * The name of a build thereby outlives its tag and its manager for as long as a service uses it, because the managers
   * have copies.
   */
  #lostBuild(reference: string, copies: readonly Copy[]): ImagePin | undefined {
    const view = this.#options.view();
    if (view.count('replicatedImage') === 0) return undefined;
    const origins = [...view.buildOrigins()].filter((origin) => !copies.some(({ nodeId }) => nodeId === origin));
    const services = origins.flatMap((origin) => [...view.find('service', 'build', buildKey(origin, reference))]);
    let newest: ImagePin | undefined;
    let newestTaggedAt = Math.max(-1, ...copies.map(({ taggedAt }) => taggedAt));
    for (const { Internal } of services) {
      const origin = originOf(Internal.Image);
      if (origin === undefined || origin.TaggedAt <= newestTaggedAt) continue;
      newest = pinOf(Internal.Image);
      newestTaggedAt = origin.TaggedAt;
    }
    return newest;
  }

  async #collectCopies(image: string, signal: AbortSignal): Promise<{ copies: Copy[]; responded: Set<NodeId> }> {
    const { nodeId: self, peers, log } = this.#options;
    const responded = new Set<NodeId>();
    const query = async (nodeId: NodeId): Promise<Copy[]> => {
      try {
        const { found } = await (nodeId === self
          ? this.#describeLocally(image, signal)
          : peers.call(nodeId, imageDescribe, { image }, { signal }));
        responded.add(nodeId);
        return found === undefined ? [] : [{ ...found, nodeId }];
      } catch (error) {
        signal.throwIfAborted();
        log.warn({ image, manager: nodeId, reason: messageOf(error) }, "resolving a tag without a manager's images");
        return [];
      }
    };
    const copies = await Promise.all([self, ...this.#otherManagers()].map(query));
    return { copies: copies.flat(), responded };
  }

  async #describeLocally(image: string, signal: AbortSignal): Promise<{ found?: Omit<Copy, 'nodeId'> }> {
    const { clock, lookup, prefersLocalImages } = this.#options;
    const deadline = { what: `looking up image ${image}`, timeoutMs: imageDescribe.timeoutMs, signal };
    const tagged = await withTimeout(clock, deadline, (inner) => lookup.describeTag(image, inner));
    if (tagged === undefined) return {};
    const { id, architecture, taggedAt, repoDigests } = tagged;
    const followsRegistry = !prefersLocalImages && isFromRegistry(image, repoDigests);
    return { found: { id, architecture, taggedAt, followsRegistry } };
  }

  /** Tries the service's own credentials first, and then the cluster's, because the first may have expired. */
  async #withCredentials<Result>(
    query: ImageQuery,
    request: (credentials: PullCredentials | undefined) => Promise<Result>,
    signal: AbortSignal,
  ): Promise<Result> {
    const stored = clusterCredentials(this.#options.view(), query.stack, query.reference);
    try {
      return await request(query.credentials ?? stored);
    } catch (error) {
      if (signal.aborted || query.credentials === undefined || stored === undefined) throw error;
      return await request(stored);
    }
  }

  /** A pin without its images works for as long as the registry does, and `imageListingJob` adds them later. */
  async #pinWith(credentials: PullCredentials | undefined, query: ImageQuery, signal: AbortSignal): Promise<ImagePin> {
    const pin = { Source: 'registry', Digest: await this.#resolveWith(credentials, query, signal) } as const;
    if (query.lastPin?.Source === 'registry' && query.lastPin.Digest === pin.Digest) return query.lastPin;
    const image = pinnedReference(query.reference, pin, undefined);
    try {
      const Images = await this.#listImages(image, credentials, signal);
      return Images.length === 0 ? pin : { ...pin, Images };
    } catch (error) {
      signal.throwIfAborted();
      this.#options.log.warn(
        { image, reason: messageOf(error) },
        'pinning an image that the nodes can get only from its registry',
      );
      return pin;
    }
  }

  #listImages(
    image: string,
    credentials: PullCredentials | undefined,
    signal: AbortSignal,
  ): Promise<readonly ClusterImage[]> {
    const { clock, listImages, view } = this.#options;
    const deadline = { what: `listing the images of ${image}`, timeoutMs: LIST_IMAGES_TIMEOUT_MS, signal };
    return withTimeout(clock, deadline, (inner) => listImages(image, architecturesOf(view()), credentials, inner));
  }

  /** Queries the registry from this manager. If that fails, the others try, because they may have another route to it. */
  async #resolveWith(
    credentials: PullCredentials | undefined,
    query: ImageQuery,
    signal: AbortSignal,
  ): Promise<string> {
    try {
      return await this.#queryRegistry(query.reference, credentials, signal);
    } catch (error) {
      if (signal.aborted || isNotFound(error)) throw error;
      const request = { image: query.reference, ...(credentials && { credentials }) };
      const calls = this.#otherManagers().map((id) => this.#options.peers.call(id, imageResolve, request, { signal }));
      // If all fail, this manager's reason stands for theirs.
      return (await Promise.any(calls).catch(() => Promise.reject(error))).digest;
    }
  }

  async #queryRegistry(image: string, credentials: PullCredentials | undefined, signal: AbortSignal): Promise<string> {
    const { clock, lookup } = this.#options;
    const deadline = { what: `querying the registry for ${image}`, timeoutMs: imageResolve.timeoutMs, signal };
    const digest = await withTimeout(clock, deadline, (inner) => lookup.registryDigest(image, credentials, inner));
    if (!DIGEST.test(digest)) throw distributionError('image-digest-unsupported', { image });
    return digest;
  }

  #otherManagers(): readonly NodeId[] {
    const isOtherManager = ({ ID, Internal, Status }: Node) =>
      Internal.Role === 'manager' && Status.State !== 'down' && ID !== this.#options.nodeId;
    return [...this.#options.view().list('node')].filter(isOtherManager).map(({ ID }) => ID);
  }
}

function architecturesOf(view: View): string[] {
  const machines = [...view.list('node')].map(({ Description }) => Description?.Platform?.Architecture);
  return [...new Set(machines.flatMap((machine) => ociArchitecture(machine) ?? []))].sort();
}

function clusterPin({ id, architecture, nodeId, taggedAt }: Copy): ImagePin {
  const image = { ID: id, ...(architecture !== '' && { Architecture: architecture }) };
  return { Source: 'cluster', Images: [image], Origin: { NodeID: nodeId, TaggedAt: taggedAt } };
}

function uploadPin({ Spec }: ImageUpload): ImagePin {
  // The order is fixed, so that uploading the same images again does not look like a new version.
  const sorted = Spec.Images.toSorted((a, b) => compareText(a.Platform, b.Platform));
  const Images = sorted.map(({ ID, Platform }) => {
    const [, Architecture] = Platform.split('/');
    return { ID, ...(Architecture && { Architecture }) };
  });
  return { Source: 'cluster', Images };
}

function isNotFound(error: unknown): boolean {
  return error instanceof RucheError && error.kind === 'notFound';
}
