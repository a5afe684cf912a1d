import { RucheError } from '../../base/index.ts';
import type { ContainerListOptions, LocalEngine } from '../../engine/index.ts';
import type { ContainerId } from '../../model/index.ts';
import type { LocalImages } from './local-images.ts';

/** Bytes that a container has written, and those together with its image's. -1: not known. */
export interface ContainerSize {
  readonly SizeRw: number;
  readonly SizeRootFs: number;
}

/** Answers how large containers are, for requests that ask with `size`: every file that they have written is looked at. */
export class ContainerSizes {
  readonly #engine: LocalEngine;
  readonly #images: LocalImages;

  constructor(engine: LocalEngine, images: LocalImages) {
    this.#engine = engine;
    this.#images = images;
  }

  /** Items of `GET /containers/json` with their sizes. */
  async list(options: ContainerListOptions, signal: AbortSignal): Promise<readonly object[]> {
    const summaries = this.#engine.listContainerSummaries(options);
    const sizes = await this.of(
      // The engine's own items: ids are texts there.
      summaries.map(({ Id, ImageID }) => ({ id: Id as ContainerId, imageId: String(ImageID) })),
      signal,
    );
    return summaries.map((summary, at) => ({ ...summary, ...sizes[at] }));
  }

  async of(
    containers: ReadonlyArray<{ readonly id: ContainerId; readonly imageId: string }>,
    signal: AbortSignal,
  ): Promise<readonly ContainerSize[]> {
    const written = await this.#engine.writtenSizes(
      containers.map(({ id }) => id),
      signal,
    );
    return containers.map(({ imageId }, at) => {
      const SizeRw = written[at] ?? -1;
      return { SizeRw, SizeRootFs: Math.max(0, SizeRw) + this.#imageSize(imageId) };
    });
  }

  /** An image that was taken away by force is still below its containers, but nobody counts it any more. */
  #imageSize(imageId: string): number {
    try {
      const image = this.#images.inspect(imageId);
      return 'Size' in image && typeof image.Size === 'number' ? image.Size : 0;
    } catch (cause) {
      if (cause instanceof RucheError && cause.kind === 'notFound') return 0;
      throw cause;
    }
  }
}
