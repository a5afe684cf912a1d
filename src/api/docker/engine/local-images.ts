import type { Readable } from 'node:stream';
import type { CommitRequest } from '../../../engine/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { Filters } from '../../http/filters.ts';

/** An Engine API document that is returned to the client unchanged. */
export type Document = object;

/** The embedded engine's image store. A reference is a name, digest, ID or ID prefix. Errors use Docker's messages. */
export interface LocalImages {
  list(filters: Filters): readonly Document[];
  inspect(reference: string): Document;
  /** Throws if the local image is for a different platform. */
  requirePlatform(reference: string, platform: string): void;
  history(reference: string): readonly Document[];
  tag(reference: string, target: string): Promise<void>;
  remove(reference: string, options: { readonly force: boolean }): Promise<readonly Document[]>;
  /** Pulls an image and streams progress messages. The last message names the pulled image. */
  pull(
    reference: string,
    options: { readonly registryAuth?: string; readonly platform?: string; readonly signal: AbortSignal },
  ): AsyncIterable<Document>;
  /** Pushes a tag, or all tags if the reference has none, and streams progress messages. */
  push(reference: string, registryAuth: string | undefined, signal: AbortSignal): AsyncIterable<Document>;
  /** Builds an image from a context archive and streams the output. `query` has the parameters of `POST /build`. */
  build(
    archive: Readable,
    options: {
      readonly query: URLSearchParams;
      readonly registryConfig: string | undefined;
      readonly signal: AbortSignal;
    },
  ): AsyncIterable<Document>;
  /** Returns the response to the JSON body of `POST /build/chunks`: the parts of a stack's context that are in the build cache. */
  findContextChunks(stack: string, request: string): Promise<Document>;
  /** Returns the `BuildCache` of `GET /system/df`. Sizes are in bytes. */
  buildCache(): Promise<ReadonlyArray<{ readonly Size: number }>>;
  /** Returns the response body of `POST /build/prune`. A cache smaller than `keepBytes` is kept. */
  pruneBuildCache(filters: Filters, keepBytes: number): Promise<Document>;
  /** Creates an image from a container, and returns its ID. */
  commit(container: ContainerId, request: CommitRequest): Promise<string>;
  /** Imports an archive and yields one message with the ID of the new image. */
  import(
    archive: Readable,
    options: {
      readonly reference?: string;
      readonly message?: string;
      readonly changes: readonly string[];
      readonly platform?: string;
      readonly signal: AbortSignal;
    },
  ): AsyncIterable<Document>;
  load(archive: Readable, options: { readonly quiet: boolean; readonly signal: AbortSignal }): AsyncIterable<Document>;
  /** Exports images as an archive that `load` can read. */
  save(references: readonly string[], signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Removes unused images and returns the response body of `POST /images/prune`. */
  prune(filters: Filters): Promise<Document>;
  /** Returns the image section of `GET /system/df`. Sizes are in bytes. */
  usage(): { readonly LayersSize: number; readonly Images: readonly Document[] };
  /** Fetches an image's descriptor from its registry, for clients that pin digests. */
  distribution(reference: string, registryAuth: string | undefined, signal: AbortSignal): Promise<Document>;
  /** Verifies an `AuthConfig` against its registry and returns the response body of `POST /auth`. */
  login(auth: Document, signal: AbortSignal): Promise<Document>;
}
