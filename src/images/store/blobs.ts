import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { assert, formatBytes, Semaphore } from '../../base/index.ts';
import { syncDirectory } from '../../os/index.ts';
import { computeDigest, type Digest, digestHex, isDigest } from '../digest.ts';
import { invalidDocument } from '../documents/json.ts';
import { imageError } from '../errors.ts';
import { explainDiskFull } from './files.ts';

export interface IngestOptions {
  readonly signal: AbortSignal;
  /** Called with the bytes written so far. */
  readonly onBytes?: (sizeBytes: number) => void;
}

/**
 * Content-addressed storage in the OCI image layout, `blobs/sha256/<hex>`. A blob appears under its digest only after
 * it is complete, verified and synced to disk.
 */
export class BlobStore {
  readonly directory: string;
  readonly #temporary: string;
  readonly #sizes = new Map<Digest, number>();
  readonly #isShared: boolean;
  /** Keeps a removal from deleting the file of a blob that was added again. */
  readonly #fileChanges = new Semaphore(1);
  #nextTemporaryId = 0;

  private constructor(directory: string, temporary: string, isShared: boolean) {
    this.directory = directory;
    this.#temporary = temporary;
    this.#isShared = isShared;
  }

  /**
   * Opens the store under `root`.
   *
   * @param temporary An empty directory on the same file system, used only by this process.
   * @param isShared True if other processes also add blobs.
   */
  static async open(root: string, temporary: string, isShared = false): Promise<BlobStore> {
    const store = new BlobStore(join(root, 'blobs', 'sha256'), temporary, isShared);
    await mkdir(store.directory, { recursive: true, mode: 0o700 });
    for (const name of await readdir(store.directory)) {
      const digest = `sha256:${name}`;
      if (isDigest(digest)) store.#sizes.set(digest, (await stat(join(store.directory, name))).size);
    }
    return store;
  }

  /** Returns the blob's size in bytes, or undefined if it is not in the store. */
  sizeOf(digest: Digest): number | undefined {
    return this.#sizes.get(digest) ?? (this.#isShared ? this.#statBlob(digest) : undefined);
  }

  /** Checks the disk for a blob that another process has added. */
  #statBlob(digest: Digest): number | undefined {
    const size = statSync(this.pathOf(digest), { throwIfNoEntry: false })?.size;
    if (size !== undefined) this.#sizes.set(digest, size);
    return size;
  }

  pathOf(digest: Digest): string {
    return join(this.directory, digestHex(digest));
  }

  list(): readonly Digest[] {
    return [...this.#sizes.keys()];
  }

  /** Returns a new temporary path inside the store. Leftover temporary files are deleted at the next start. */
  temporaryPath(): string {
    return join(this.#temporary, String(this.#nextTemporaryId++));
  }

  /** Reads a blob into memory. Throws if it is missing or larger than `maxBytes`. */
  async read(digest: Digest, maxBytes: number): Promise<Buffer> {
    const size = this.sizeOf(digest);
    if (size === undefined) throw invalidDocument(digest, 'it is not in the store');
    if (size > maxBytes) throw invalidDocument(digest, `it is larger than ${formatBytes(maxBytes)}`);
    return await readFile(this.pathOf(digest));
  }

  async put(bytes: Uint8Array): Promise<Digest> {
    const digest = computeDigest(bytes);
    if (this.sizeOf(digest) !== undefined) return digest;
    const path = this.temporaryPath();
    await this.#cleanUpOnError(path, async () => {
      const handle = await open(path, 'wx', 0o600);
      await handle.writeFile(bytes).finally(() => handle.close());
      await this.commit(path, digest, bytes.byteLength);
    });
    return digest;
  }

  /** Writes a stream to a temporary file, which the caller must commit or delete. */
  async spool(source: AsyncIterable<Uint8Array>, options: IngestOptions): Promise<SpooledFile> {
    const path = this.temporaryPath();
    return await this.#cleanUpOnError(path, async () => {
      const handle = await open(path, 'wx', 0o600);
      const hash = createHash('sha256');
      let sizeBytes = 0;
      try {
        for await (const chunk of source) {
          options.signal.throwIfAborted();
          hash.update(chunk);
          await handle.writeFile(chunk);
          sizeBytes += chunk.byteLength;
          options.onBytes?.(sizeBytes);
        }
      } finally {
        await handle.close();
      }
      return { path, sizeBytes, digest: `sha256:${hash.digest('hex')}` as Digest };
    });
  }

  /** Moves a complete temporary file into the store. The caller must have verified the digest. */
  async commit(path: string, digest: Digest, sizeBytes: number): Promise<void> {
    if (this.sizeOf(digest) !== undefined) return await rm(path, { force: true });
    await this.#cleanUpOnError(path, async () => {
      const handle = await open(path, 'r+');
      await handle.sync().finally(() => handle.close());
      await this.#fileChanges.run(() => rename(path, this.pathOf(digest)));
      await syncDirectory(this.directory);
    });
    this.#sizes.set(digest, sizeBytes);
  }

  /** Deletes blobs. Lookups miss them as soon as this is called, and a later commit waits until the files are gone. */
  async remove(digests: readonly Digest[]): Promise<void> {
    for (const digest of digests)
      assert(this.#sizes.delete(digest), 'cannot remove a blob that is not in the store', { digest });
    await this.#fileChanges.run(async () => {
      for (const digest of digests) await rm(this.pathOf(digest), { force: true });
    });
  }

  async #cleanUpOnError<T>(path: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      await rm(path, { force: true });
      throw explainDiskFull(error, this.directory);
    }
  }
}

/**
 * Yields the chunks of a stored blob.
 *
 * @throws {RucheError} `image-blob-damaged` after the last chunk, if the content no longer has its digest.
 */
export async function* verifyBlob(source: AsyncIterable<Buffer>, digest: Digest): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const chunk of source) {
    hash.update(chunk);
    yield chunk;
  }
  if (hash.digest('hex') !== digestHex(digest)) throw imageError('image-blob-damaged', { digest });
}

export interface SpooledFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly digest: Digest;
}
