import type { ContainerId } from '../../model/index.ts';
import type { Digest } from '../digest.ts';

/** Tracks in memory which containers use which images. The engine registers its containers again after each start. */
export class ImageReferences {
  readonly #images = new Map<ContainerId, Digest>();
  readonly #isRunning: (container: ContainerId) => boolean;
  readonly #isExclusive: boolean;

  /** @param isExclusive True if no other engine has containers that use these images. */
  constructor(isRunning: (container: ContainerId) => boolean, isExclusive = true) {
    this.#isRunning = isRunning;
    this.#isExclusive = isExclusive;
  }

  retain(image: Digest, container: ContainerId): void {
    this.#images.set(container, image);
  }

  release(container: ContainerId): Digest | undefined {
    const image = this.#images.get(container);
    this.#images.delete(container);
    return image;
  }

  isInUse(image: Digest): boolean {
    return this.findContainer(image) !== undefined;
  }

  /** Like `isInUse`, but always true for a shared store, because other engines' containers are not visible. */
  mayBeInUse(image: Digest): boolean {
    return !this.#isExclusive || this.isInUse(image);
  }

  /** Returns the number of containers that use the image. */
  count(image: Digest): number {
    let count = 0;
    for (const each of this.#images.values()) if (each === image) count++;
    return count;
  }

  /** Returns any container that uses the image, regardless of its state. */
  findContainer(image: Digest): ContainerId | undefined {
    return this.#find(image, () => true);
  }

  findRunning(image: Digest): ContainerId | undefined {
    return this.#find(image, (container) => this.#isRunning(container));
  }

  findStopped(image: Digest): ContainerId | undefined {
    return this.#find(image, (container) => !this.#isRunning(container));
  }

  #find(image: Digest, matches: (container: ContainerId) => boolean): ContainerId | undefined {
    for (const [container, each] of this.#images) if (each === image && matches(container)) return container;
    return undefined;
  }
}
