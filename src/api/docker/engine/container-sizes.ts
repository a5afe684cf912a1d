import { RucheError } from '../../../base/index.ts';
import type { ContainerListOptions, LocalEngine } from '../../../engine/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { LocalImages } from './local-images.ts';

/** The size in bytes of a container's writable layer (-1 if unknown), and the total including its image. */
export interface ContainerSize {
  readonly SizeRw: number;
  readonly SizeRootFs: number;
}

/** Computes container sizes for requests with the `size` parameter. This scans every file in the writable layers. */
export class ContainerSizes {
  readonly #engine: LocalEngine;
  readonly #images: LocalImages;

  constructor(engine: LocalEngine, images: LocalImages) {
    this.#engine = engine;
    this.#images = images;
  }

  /** Returns the items of `GET /containers/json` with their sizes. */
  async list(options: ContainerListOptions, signal: AbortSignal): Promise<readonly object[]> {
    const summaries = this.#engine.listContainerSummaries(options);
    const sizes = await this.measure(
      // The engine's summaries always have string IDs.
      summaries.map(({ Id, ImageID }) => ({ id: Id as ContainerId, imageId: String(ImageID) })),
      signal,
    );
    return summaries.map((summary, index) => ({ ...summary, ...sizes[index] }));
  }

  async measure(
    containers: ReadonlyArray<{ readonly id: ContainerId; readonly imageId: string }>,
    signal: AbortSignal,
  ): Promise<readonly ContainerSize[]> {
    const layerSizes = await this.#engine.writableLayerSizes(
      containers.map(({ id }) => id),
      signal,
    );
    return containers.map(({ imageId }, index) => {
      const SizeRw = layerSizes[index] ?? -1;
      return { SizeRw, SizeRootFs: Math.max(0, SizeRw) + this.#imageSize(imageId) };
    });
  }

  /** Returns 0 for a force-removed image, although its containers still use its layers. */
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
