/** Images on their way from one engine to another, as `docker save` writes them and `docker load` reads them. */
export interface ImageArchives {
  /** By name or id. Rejects before the first bytes when the image is not here. */
  saveImage(reference: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Resolves when all images of the archive are here, under the names that it gives them. */
  loadImages(archive: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
}

/** `sha256:` and its digits, where an image is named by its whole id. */
export function imageIdOf(reference: string): string | undefined {
  const digits = /^(?:sha256:)?([0-9a-f]{64})$/.exec(reference)?.[1];
  return digits && `sha256:${digits}`;
}

/** What came of asking other nodes for an image. */
export interface Fetched {
  readonly isHere: boolean;
  /** Where a node has it and it did not arrive: `image-not-brought`, of the last try. */
  readonly failure?: Error | undefined;
}
