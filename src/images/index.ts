/**
 * The image store and the registry client: pull, push, load, import, commit, tag, list and remove. `dockerfile/` parses Dockerfiles
 * for the embedded engine's builder and for the client.
 *
 * - Every image in the metadata is complete after a crash or a power failure. All other files are removed at startup.
 * - Content is addressed by digest, and every digest is verified before use. Each layer is unpacked once into its own
 *   immutable directory, which all images with that layer share.
 * - No layer entry can escape its directory (`layers/rewrite.ts`). As in Docker, layers keep devices, setuid bits and
 *   owners, so only root can access the store's directory.
 * - Container references to images exist only in memory. The engine restores them at startup and then calls
 *   `collectGarbage`.
 * - The store depends on no engine and on none of the Engine API's routes. It knows containers only by their IDs.
 */

export { computeDigest, type Digest, digestHex, isDigest, parseDigest, shortId } from './digest.ts';
export { BuildArguments, proxyEnvironment } from './dockerfile/arguments.ts';
export {
  assembleChunks,
  type ChunkStore,
  encodeChunk,
  encodeChunkReference,
  MAX_CHUNK_BYTES,
} from './dockerfile/context-chunks.ts';
export { contextSources } from './dockerfile/context-sources.ts';
export { emptyArguments } from './dockerfile/empty-arguments.ts';
export { buildError, explainFailure } from './dockerfile/errors.ts';
export { contentOf, type Ownership, parseBoolean, parseMount, type StepMount } from './dockerfile/mounts.ts';
export {
  argsWithHeredocs,
  type Instruction,
  parseDockerfile,
  parseTrigger,
  type StageSource,
  splitArguments,
  splitStages,
} from './dockerfile/parser.ts';
export { sourceImages } from './dockerfile/source-images.ts';
export {
  encodeImageConfig,
  type ImageConfig,
  MAX_LAYERS,
  parseImageConfig,
  type RunConfig,
} from './documents/image-config.ts';
export { integer, list, parseDocument, struct, text, textMap } from './documents/json.ts';
export { hostPlatform, parsePlatform, platformName, platformRank } from './documents/platform.ts';
export { imageError, invalidArchive } from './errors.ts';
export { type Images, openImages } from './images.ts';
export { caveatOfFile } from './layers/caveats.ts';
export { decompress } from './layers/decompress.ts';
export { writeArchive } from './operations/archive-writer.ts';
export type { BuildStore } from './operations/build-store.ts';
export { type Change, CONFIG_INSTRUCTIONS, parseCommand, variablesOf } from './operations/changes.ts';
export { fetchImageConfig, fetchImageIds } from './operations/distribution.ts';
export { pruneCutoff } from './operations/filters.ts';
export { expand, expandDocument, parseJsonList, splitRawWords, type Variables } from './operations/shell-words.ts';
export { extractVerifiedImage } from './operations/verify-archive.ts';
export type { ImageEvent } from './options.ts';
export { packImages } from './pack/pack.ts';
export type { PullOptions, PullProgress } from './pull-options.ts';
export { familiarName, parseReference, withDefaultTag } from './reference.ts';
export { selectRegistryAuth } from './registry/credentials.ts';
export { proxyFromEnvironment, type RegistrySettings } from './registry/settings.ts';
export { findChangedPaths, type ReadableLayer } from './replicas/changed-paths.ts';
export {
  type BlobInfo,
  describeImage,
  type ImageContents,
  type ImageSource,
  loadableImage,
  platformOf,
  readContents,
  totalSize,
  verifiedChunks,
} from './replicas/image-source.ts';
export { PushTarget } from './replicas/push-target.ts';
export { ReplicaStore } from './replicas/replica-store.ts';
export { type SavedImage, type SavedLayer, withSavedImages } from './replicas/saved-archive.ts';
export type { ImageRunConfig, ResolvedImage } from './resolved-image.ts';
export { hashFile, readChunks, type SpooledFile } from './store/blobs.ts';
export { createMemoryLock } from './store/keyed-lock.ts';
export { SingleFlight } from './store/single-flight.ts';
