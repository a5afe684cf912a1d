import { type Clock, type Instant, type Log, messageOf, sleep, wallTime } from '../../base/index.ts';
import type { ImageLookup } from '../../engine/index.ts';
import { buildTagOf } from '../../model/index.ts';
import type { ImageStorage } from '../runtime/node-engine.ts';
import type { ImageQuery } from './needed-images.ts';

export const SWEEP_INTERVAL_MS = 30_000;
/** A new image is not needed until the user has confirmed the plan of its deployment, which may be on the next morning. */
export const DEPLOYMENT_GRACE_MS = 24 * 60 * 60_000;
/** Each check makes a manager scan its services. The next sweep continues with the remaining images. */
const MAX_CHECKS_PER_SWEEP = 50;

export interface BuiltImagesOptions {
  readonly storage: Pick<ImageStorage, 'listImages' | 'removeBuiltImage'>;
  readonly lookup: Pick<ImageLookup, 'describeTag'>;
  readonly clock: Clock;
  readonly log: Pick<Log, 'debug' | 'info' | 'warn'>;
  /** Reports whether the cluster needs an image with one of these references. Rejects if no manager responds. */
  readonly isNeeded: (query: ImageQuery) => Promise<boolean>;
}

/**
 * Removes the images that `ruche deploy` has built on this node, once no service and no kept revision needs them. It
 * recognizes them by a tag that repeats their ID, and it removes only that tag. An image with another name therefore stays.
 */
export class BuiltImages {
  readonly #options: BuiltImagesOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;
  /** A node that has just joined, created or restored a cluster may have images whose services are yet to come back. */
  readonly #startedAt: Instant;
  /** The tag time of each name when it was first needed. A later time means that another deployment has built it again. */
  readonly #deployed = new Map<string, Instant>();
  #unchecked: string[] = [];

  constructor(options: BuiltImagesOptions) {
    this.#options = options;
    this.#startedAt = wallTime(options.clock);
    this.#running = this.#run(this.#stopping.signal);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  /**
   * Removes images for as long as `needsSpace` resolves to true. That includes those of older revisions, of which a manager has a copy.
   */
  async reclaim(needsSpace: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    for (const name of await this.#listBuildNames(signal)) {
      if (!(await needsSpace())) return;
      // The first query records that the image has been deployed, so that it need not wait for its grace period.
      const isRemovable = (await this.#isObsolete(name, signal)) || (await this.#isObsolete(name, signal, true));
      if (isRemovable) await this.#remove(name, signal);
    }
  }

  async #listBuildNames(signal: AbortSignal): Promise<string[]> {
    const images = await this.#options.storage.listImages(signal);
    return images.flatMap(({ Id, RepoTags }) => RepoTags?.filter((name) => isBuildName(name, Id)) ?? []);
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    for (;;) {
      await sleep(clock, SWEEP_INTERVAL_MS, signal);
      if (signal.aborted) return;
      await this.#sweep(signal).catch((error: unknown) => {
        if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'failed to look for unused built images');
      });
    }
  }

  async #sweep(signal: AbortSignal): Promise<void> {
    if (this.#unchecked.length === 0) {
      this.#unchecked = await this.#listBuildNames(signal);
      const existing = new Set(this.#unchecked);
      for (const name of this.#deployed.keys()) if (!existing.has(name)) this.#deployed.delete(name);
    }
    for (const name of this.#unchecked.splice(0, MAX_CHECKS_PER_SWEEP)) {
      signal.throwIfAborted();
      if (await this.#isObsolete(name, signal)) await this.#remove(name, signal);
    }
  }

  async #isObsolete(name: string, signal: AbortSignal, isLowOnSpace = false): Promise<boolean> {
    const { lookup, clock, isNeeded, log } = this.#options;
    const image = await lookup.describeTag(name, signal);
    if (image === undefined || !isBuildName(name, image.id)) return false;
    if (await isNeeded({ references: [image.id, name], isLowOnSpace })) {
      if (this.#deployed.has(name)) return false;
      log.debug({ image: name }, 'a built image is in use');
      this.#deployed.set(name, image.taggedAt);
      return false;
    }
    const wasDeployed = this.#deployed.get(name) === image.taggedAt;
    const waitingSince = Math.max(image.taggedAt, this.#startedAt);
    if (!wasDeployed && wallTime(clock) - waitingSince < DEPLOYMENT_GRACE_MS) return false;
    // A deployment may have built the same image while the manager was answering.
    return (await lookup.describeTag(name, signal))?.taggedAt === image.taggedAt;
  }

  /** The engine refuses while a container uses the image, even a stopped one. A later sweep then tries again. */
  async #remove(name: string, signal: AbortSignal): Promise<void> {
    const { storage, log } = this.#options;
    try {
      await storage.removeBuiltImage(name, signal);
      log.info({ image: name }, 'removed a built image that no revision needs');
    } catch (error) {
      log.debug({ image: name, reason: messageOf(error) }, 'keeping a built image that cannot be removed');
    }
  }
}

const isBuildName = (name: string, id: string) => name.endsWith(`:${buildTagOf(id)}`);
