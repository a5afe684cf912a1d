import type { ResolvedImage } from '../../images/index.ts';
import type { ContainerId } from '../../model/index.ts';
import type { PullOptions } from '../interface/engine.ts';

/** The source of images for the embedded engine. The `images` package implements it. */
export interface ImageSource {
  /** Looks up a local image by name, digest, ID or unique ID prefix. Returns `undefined` if there is none. */
  resolve(reference: string): Promise<ResolvedImage | undefined>;
  /** Pulls an image. Rejects with the same errors as `Engine.pullImage`. */
  pull(reference: string, options: PullOptions): Promise<ResolvedImage>;
  /**
   * Keeps the image's layers on disk until `release`, even if the image is removed. Returns false if the image no
   * longer exists.
   *
   * References exist only in memory. At startup, the engine retains the image of every container again before any image
   * is removed.
   */
  retain(imageId: string, containerId: ContainerId): boolean;
  /** Drops the container's image reference, if it has one. */
  release(containerId: ContainerId): void;
}
