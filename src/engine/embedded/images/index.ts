/**
 * The embedded engine's image store: pull, load, import, tag, list and remove.
 *
 * - Every image in the metadata is complete on disk, even after a crash. All other files are removed at startup.
 * - Content is addressed by digest, and every digest is verified before use. Each layer is unpacked once into its own
 *   immutable directory, which all images with that layer share.
 * - No layer entry can escape its directory (`layers/rewrite.ts`). As in Docker, layers keep devices, setuid bits and
 *   owners, so only root can access the store's directory.
 * - Container references to images exist only in memory. The engine restores them at startup and then calls
 *   `collectGarbage`.
 * - The store depends on neither the Engine API's routes nor containers, apart from their IDs.
 */

export { type Images, openImages } from './images.ts';
export { DEFAULT_LAYER_LIMITS, type LayerLimits } from './layers/limits.ts';
export { writeArchive } from './operations/archive-writer.ts';
export type { DistributionInspect } from './operations/distribution.ts';
export type { Filters } from './operations/filters.ts';
export type { LoadProgress } from './operations/load.ts';
export type { HistoryItem, ImageInspect, ImageSummary } from './operations/present.ts';
export type { Removal } from './operations/remove.ts';
export { extractVerifiedImage } from './operations/verify-archive.ts';
export type { ImageEvent, ImagesOptions, ImportOptions, LoadOptions } from './options.ts';
export { packImages } from './pack/pack.ts';
export {
  canonicalName,
  familiarName,
  familiarRepository,
  parseReference,
  type Reference,
  withDefaultTag,
} from './reference.ts';
export type { LoginResponse } from './registry/login.ts';
export { type ProxySettings, proxyFromEnvironment, type RegistrySettings } from './registry/settings.ts';
export type { ImageLogger } from './store/content.ts';
