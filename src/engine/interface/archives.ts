import type { Images } from '../../images/index.ts';

/** Transfers images between engines as tar archives, in the format of `docker save` and `docker load`. */
export interface ImageArchives {
  /** Streams the image with the given name or ID. Throws before the first chunk if the image does not exist. */
  saveImage(reference: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Resolves when all images in the archive have been loaded and tagged with the names recorded in the archive. */
  loadImages(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
}

/** Lets a transfer leave out the layers that its destination has. A layer is identified by its diff ID. */
export interface ImageLayers {
  /** Returns those layers of an image, given bottom first, that `loadImages` accepts an archive without. */
  existingLayers(diffIds: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>>;
  /** Like `saveImage`, but the archive may lack the layers for which `isOmitted` returns true. */
  saveLayers(id: string, isOmitted: (diffId: string) => boolean, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** The embedded engine's store, which exchanges layers as files. That saves the copies and the hashing of an archive. */
  readonly store?: Pick<Images, 'receive' | 'layerFiles'>;
}

/** Returns `sha256:<hex>` if the reference is a full image ID (with or without the prefix), otherwise `undefined`. */
export function parseImageId(reference: string): string | undefined {
  const digits = /^(?:sha256:)?([0-9a-f]{64})$/.exec(reference)?.[1];
  return digits && `sha256:${digits}`;
}

/** The result of trying to fetch an image from other nodes. */
export interface PeerFetchResult {
  readonly isAvailable: boolean;
  /** The ID by which the engine knows the image. With Docker's containerd image store, it is not the requested ID. */
  readonly id?: string;
  /** The error from the last attempt. Set if another node has the image but the transfer failed. */
  readonly failure?: Error | undefined;
}

/** Receives the progress of a copy from another node. The total leaves out the layers that the engine already has. */
export type OnCopyProgress = (copiedBytes: number, totalBytes: number) => void;
