import { readFile } from 'node:fs/promises';
import { isRetryable, type Log, messageOf } from '../../base/index.ts';
import { type Engine, type EngineImage, parseImageId } from '../../engine/index.ts';
import { errorCode, replaceFile } from '../../os/index.ts';
import type { ImageStorage } from '../runtime/node-engine.ts';
import type { ImageQuery } from './needed-images.ts';

/** Limits on the recorded images and on the references of each. The oldest are forgotten first. */
const MAX_IMAGES = 2_000;
const MAX_REFERENCES = 32;

export interface PulledImagesOptions {
  readonly file: string;
  readonly engine: Pick<Engine, 'findImage'>;
  readonly storage: Pick<ImageStorage, 'tagsOf' | 'removeImage'>;
  readonly log: Pick<Log, 'debug' | 'info' | 'warn'>;
  /** Reports whether a service needs an image with one of these references. Rejects if no manager responds. */
  readonly isNeeded: (query: ImageQuery) => Promise<boolean>;
}

/**
 * Records the images that the agent pulled for tasks, and removes them when disk space is needed. An image that is not
 * recorded here is left alone, because it may have been built, loaded or imported, and may exist nowhere else.
 */
export class PulledImages {
  readonly #options: PulledImagesOptions;
  /** The references by which each image ID was pulled, least recently pulled first. */
  readonly #images: Map<string, readonly string[]>;
  #saving: Promise<void> = Promise.resolve();
  #removingCopies: Promise<void> = Promise.resolve();
  readonly #closing = new AbortController();

  private constructor(options: PulledImagesOptions, images: Map<string, readonly string[]>) {
    this.#options = options;
    this.#images = images;
  }

  /** An unreadable file is logged and ignored. The images that it listed are then kept. */
  static async open(options: PulledImagesOptions): Promise<PulledImages> {
    try {
      const entries: unknown = JSON.parse(await readFile(options.file, 'utf8'));
      if (!Array.isArray(entries) || !entries.every(isEntry)) throw new TypeError('the file has an unknown format');
      return new PulledImages(options, new Map(entries));
    } catch (error) {
      if (errorCode(error) !== 'ENOENT')
        options.log.warn({ file: options.file, reason: messageOf(error) }, 'ignoring the list of pulled images');
      return new PulledImages(options, new Map());
    }
  }

  /** Records a pull. `previous` is the image that the reference resolved to before it. */
  record(reference: string, { id }: Pick<EngineImage, 'id'>, previous: EngineImage | undefined): void {
    const references = this.#images.get(id);
    // A user put this image on the node, and the pull only confirmed it.
    if (previous?.id === id && references?.includes(reference) !== true) return;
    const isKnown = references?.includes(reference) === true;
    this.#images.delete(id);
    this.#images.set(id, isKnown ? references : [...(references ?? []), reference].slice(-MAX_REFERENCES));
    const [oldest] = this.#images.keys();
    if (this.#images.size > MAX_IMAGES && oldest !== undefined) this.#images.delete(oldest);
    if (!isKnown) this.#save();
  }

  /**
   * Records an image that was fetched from a manager by the ID `reference`, and starts to remove the earlier such images
   * that are no longer needed. They have no names, so they would never be used again.
   */
  recordCopy(reference: string, id: string): void {
    if (this.#images.has(id)) return;
    const earlier = [...this.#images].filter(([, references]) => references.every(isImageId));
    this.record(reference, { id }, undefined);
    const { signal } = this.#closing;
    this.#removingCopies = this.#removingCopies
      .then(() => this.#removeUnused(earlier, signal))
      .catch((error: unknown) => {
        if (!signal.aborted) this.#options.log.warn({ reason: messageOf(error) }, 'failed to remove unused images');
      });
  }

  /** Removes unused images, least recently pulled first, for as long as `needsSpace` resolves to true. */
  reclaim(needsSpace: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    return this.#removeUnused([...this.#images], signal, needsSpace);
  }

  /** Stops removing images, and resolves when all changes have been written. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#removingCopies;
    await this.flush();
  }

  /** @param needsSpace Set if the node is low on space. The removals end when it resolves to false. */
  async #removeUnused(
    candidates: ReadonlyArray<readonly [string, readonly string[]]>,
    signal: AbortSignal,
    needsSpace?: () => Promise<boolean>,
  ): Promise<void> {
    const isLowOnSpace = needsSpace !== undefined;
    const { engine, isNeeded } = this.#options;
    for (const [id, references] of candidates) {
      if (signal.aborted || (isLowOnSpace && !(await needsSpace()))) return;
      const image = await engine.findImage(id, signal);
      if (image !== undefined) {
        const current = await this.#currentReferences(id, references, signal);
        const names = [id, ...current, ...image.repoDigests.slice(0, MAX_REFERENCES)];
        if (await isNeeded({ references: names, isLowOnSpace })) continue;
        if (!(await this.#remove(id, current, signal))) continue;
      }
      this.#images.delete(id);
      this.#save();
    }
  }

  /** Resolves when all changes have been written. */
  flush(): Promise<void> {
    return this.#saving;
  }

  /** Omits the tags that have moved to another image since the pull. A service with such a tag no longer uses this one. */
  async #currentReferences(id: string, references: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
    const current: string[] = [];
    for (const reference of references)
      if (!isTag(reference) || (await this.#options.engine.findImage(reference, signal))?.id === id)
        current.push(reference);
    return current;
  }

  /** Returns whether the image was removed. The engine rejects the removal if any container uses the image. */
  async #remove(id: string, references: readonly string[], signal: AbortSignal): Promise<boolean> {
    const { engine, storage, log } = this.#options;
    const pulledTags = references.filter(isTag);
    // A user who added a tag wants to keep the image.
    if ((await storage.tagsOf(id, signal)).length > pulledTags.length) return false;
    try {
      for (const name of [...pulledTags, id])
        if ((await engine.findImage(name, signal))?.id === id) await storage.removeImage(name, signal);
    } catch (error) {
      if (isRetryable(error)) throw error;
      log.debug({ image: id, reason: messageOf(error) }, 'keeping an image that cannot be removed');
      return false;
    }
    log.info({ image: id, references }, 'removed an unused image to free disk space');
    return true;
  }

  /** A failed write is repeated with the next change. Until then, the records exist only in memory. */
  #save(): void {
    const { file, log } = this.#options;
    this.#saving = this.#saving
      .then(() => replaceFile(file, JSON.stringify([...this.#images])))
      .catch((error: unknown) =>
        log.warn({ file, reason: messageOf(error) }, 'failed to save the list of pulled images'),
      );
  }
}

const isImageId = (reference: string) => parseImageId(reference) !== undefined;
const isTag = (reference: string) => !reference.includes('@') && !isImageId(reference);

function isEntry(entry: unknown): entry is [string, string[]] {
  if (!Array.isArray(entry)) return false;
  const [id, references]: unknown[] = entry;
  return typeof id === 'string' && Array.isArray(references) && references.every((name) => typeof name === 'string');
}
