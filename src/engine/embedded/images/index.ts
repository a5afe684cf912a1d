/**
 * The embedded engine's image store: pull, push, load, import, tag, list and remove.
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
export { writeArchive } from './operations/archive-writer.ts';
export { extractVerifiedImage } from './operations/verify-archive.ts';
export type { ImageEvent } from './options.ts';
export { packImages } from './pack/pack.ts';
export { proxyFromEnvironment } from './registry/settings.ts';
