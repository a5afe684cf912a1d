import type { Readable } from 'node:stream';
import type { Filters } from '../http/filters.ts';

/** A document of the Engine API, as the engine made it: shown as it is. */
export type Document = object;

/** Images of the daemon's own engine. A reference is a name, digest, id or prefix of one; refusals carry Docker's texts. */
export interface LocalImages {
  list(filters: Filters): readonly Document[];
  inspect(reference: string): Document;
  /** Refuses an image that is here for another platform than the one that is asked for. */
  requirePlatform(reference: string, platform: string): void;
  history(reference: string): readonly Document[];
  tag(reference: string, target: string): Promise<void>;
  remove(reference: string, options: { readonly force: boolean }): Promise<readonly Document[]>;
  /** Lines of progress as they come, the last one says what was pulled. */
  pull(
    reference: string,
    options: { readonly registryAuth?: string; readonly platform?: string; readonly signal: AbortSignal },
  ): AsyncIterable<Document>;
  /** One line: the id of the new image. */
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
  /** An archive that `load` reads. */
  save(references: readonly string[], signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Removes what nothing uses; the answer of `POST /images/prune`. */
  prune(filters: Filters): Promise<Document>;
  /** Images with what they share and how many containers are made of each, and the bytes of all layers: a part of `GET /system/df`. */
  usage(): { readonly LayersSize: number; readonly Images: readonly Document[] };
  /** What a registry says of an image, for clients that pin digests. */
  distribution(reference: string, registryAuth: string | undefined, signal: AbortSignal): Promise<Document>;
  /** Checks credentials (the API's AuthConfig) at the registry that they name; the answer of `POST /auth`. */
  login(auth: Document, signal: AbortSignal): Promise<Document>;
}
