import { rm } from 'node:fs/promises';
import { posix } from 'node:path';
import { invalidArchive } from '../errors.ts';
import { decompress } from '../layers/decompress.ts';
import type { BlobStore, SpooledFile } from '../store/blobs.ts';
import { readTar } from '../tar/reader.ts';

/** An image archive has a few files per layer. This limit allows 100 images with 100 layers each. */
const MAX_FILES = 50_000;
/** Links in legacy archives point directly to a layer file, so a small limit is enough. */
const MAX_LINK_HOPS = 8;

/**
 * The files of a `docker save` archive, spooled to the store under generated names.
 *
 * Entry names from the archive are used only as in-memory keys, never as paths on disk.
 */
export class ArchiveFiles {
  readonly #files = new Map<string, SpooledFile>();
  readonly #links = new Map<string, string>();

  /** Spools the entire archive, which may be compressed. The caller must close the result. */
  static async spool(source: AsyncIterable<Buffer>, blobs: BlobStore, signal: AbortSignal): Promise<ArchiveFiles> {
    const archive = new ArchiveFiles();
    try {
      for await (const { header, body } of readTar(decompress(source))) {
        signal.throwIfAborted();
        const name = normalizePath(header.name);
        if (archive.#files.size + archive.#links.size >= MAX_FILES) {
          throw invalidArchive(`it has more than ${MAX_FILES} files`);
        }
        if (header.kind === 'symlink') archive.#links.set(name, normalizePath(`${name}/../${header.linkName}`));
        if (header.kind === 'hardLink') archive.#links.set(name, normalizePath(header.linkName));
        if (header.kind === 'file') await archive.#add(name, await blobs.spool(body(), { signal }));
      }
      return archive;
    } catch (error) {
      await archive.close();
      throw error;
    }
  }

  /** Looks up a file by its name in the archive, following links. */
  find(name: string): SpooledFile | undefined {
    let current = normalizePath(name);
    for (let hop = 0; hop < MAX_LINK_HOPS; hop++) {
      const target = this.#links.get(current);
      if (target === undefined) return this.#files.get(current);
      current = target;
    }
    return undefined;
  }

  require(name: string): SpooledFile {
    const file = this.find(name);
    if (file === undefined) throw invalidArchive(`it does not contain ${JSON.stringify(name)}`);
    return file;
  }

  /** Deletes the spooled files that still exist. */
  async close(): Promise<void> {
    for (const { path } of this.#files.values()) await rm(path, { force: true });
  }

  async #add(name: string, file: SpooledFile): Promise<void> {
    const existing = this.#files.get(name);
    if (existing !== undefined) await rm(existing.path, { force: true });
    this.#files.set(name, file);
  }
}

/** Removes `.`, `..` and redundant slashes. The result is relative to the root of the archive. */
function normalizePath(name: string): string {
  return posix.resolve('/', name).slice(1);
}
