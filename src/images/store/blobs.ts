import { createHash } from 'node:crypto';
import { createReadStream, statSync } from 'node:fs';
import { link, mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { assert, type Clock, formatBytes, type Instant, RucheError, Semaphore } from '../../base/index.ts';
import { errorCode, syncDirectory, undefinedIfNotFound } from '../../os/index.ts';
import { computeDigest, type Digest, digestHex, isDigest } from '../digest.ts';
import { invalidDocument } from '../documents/json.ts';
import { imageError } from '../errors.ts';
import { explainDiskFull } from './files.ts';
import { GrowingFile } from './growing-file.ts';

/** Each chunk passes through several threads, and waits for a CPU each time on a busy host. It must also fit in one RPC message. */
const READ_BYTES = 512 * 1024;
/**
 * A blob is not hashed again for this long after it was verified, which covers the steps of one release. The limit exists because a disk
 * can corrupt a file without changing its modification time.
 */
export const VERIFIED_FOR_MS = 600_000;
/** The errors of link(2) after which a caller can still copy the file, or find out why it is gone. */
const LINK_FAILURES = ['EXDEV', 'EPERM', 'EMLINK', 'ENOTSUP', 'ENOENT'];

export interface BlobStoreOptions {
  /** True if other processes also add blobs. */
  readonly isShared?: boolean;
  /** Without a clock, every read of a blob verifies it. */
  readonly clock?: Pick<Clock, 'now'>;
}

export interface IngestOptions {
  readonly signal: AbortSignal;
  /** Called with the bytes written so far. */
  readonly onBytes?: (sizeBytes: number) => void;
}

export interface AddOptions extends IngestOptions {
  /** Called before the first byte is written. */
  readonly onStart?: ((file: GrowingFile) => void) | undefined;
}

/**
 * Content-addressed storage in the OCI image layout, `blobs/sha256/<hex>`. A blob appears under its digest only after
 * it is complete, verified and synced to disk.
 */
export class BlobStore {
  readonly directory: string;
  readonly #temporary: string;
  readonly #sizes = new Map<Digest, number>();
  readonly #options: BlobStoreOptions;
  /** When this process last verified each blob, and the modification time that its file had then. */
  readonly #verifications = new Map<Digest, { readonly at: Instant; readonly modifiedAtMs: number }>();
  /** The blobs that this process has failed to read or to verify. */
  readonly #damaged = new Set<Digest>();
  /** Keeps a removal from deleting the file of a blob that was added again. */
  readonly #fileChanges = new Semaphore(1);
  #nextTemporaryId = 0;

  private constructor(directory: string, temporary: string, options: BlobStoreOptions) {
    this.directory = directory;
    this.#temporary = temporary;
    this.#options = options;
  }

  /**
   * Opens the store under `root`.
   *
   * @param temporary An empty directory on the same file system, used only by this process.
   */
  static async open(root: string, temporary: string, options: BlobStoreOptions = {}): Promise<BlobStore> {
    const store = new BlobStore(join(root, 'blobs', 'sha256'), temporary, options);
    await mkdir(store.directory, { recursive: true, mode: 0o700 });
    for (const name of await readdir(store.directory)) {
      const digest = `sha256:${name}`;
      if (isDigest(digest)) store.#sizes.set(digest, (await stat(join(store.directory, name))).size);
    }
    return store;
  }

  /** Returns the blob's size in bytes, or undefined if it is not in the store. */
  sizeOf(digest: Digest): number | undefined {
    return this.#sizes.get(digest) ?? (this.#options.isShared ? this.#statBlob(digest) : undefined);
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

  /** Reports whether a blob's content has matched its digest within `VERIFIED_FOR_MS`, and has not been written to since. */
  async isVerified(digest: Digest): Promise<boolean> {
    const verification = this.#verifications.get(digest);
    const now = this.#options.clock?.now();
    if (verification === undefined || now === undefined || now - verification.at >= VERIFIED_FOR_MS) return false;
    const file = await stat(this.pathOf(digest)).catch(undefinedIfNotFound);
    return file?.mtimeMs === verification.modifiedAtMs && file.size === this.#sizes.get(digest);
  }

  /** Reports whether a read has found a blob to be damaged. The next `commit` or `link` of that digest replaces its file. */
  isDamaged(digest: Digest): boolean {
    return this.#damaged.has(digest);
  }

  /**
   * Yields the chunks of a blob, and verifies them unless that has happened recently.
   *
   * @throws {RucheError} `image-blob-damaged` after the last chunk, if the content no longer has its digest.
   */
  async *stream(digest: Digest, signal?: AbortSignal): AsyncGenerator<Buffer> {
    const path = this.pathOf(digest);
    try {
      if (await this.isVerified(digest)) return yield* readChunks(path, signal);
      const { mtimeMs } = await stat(path);
      yield* verifyBlob(readChunks(path, signal), digest);
      this.#recordVerification(digest, mtimeMs);
    } catch (error) {
      if (isBlobDamage(error) && this.#sizes.has(digest)) {
        this.#damaged.add(digest);
        this.#verifications.delete(digest);
      }
      throw error;
    }
  }

  /**
   * Returns the file of a blob, for another store to link.
   *
   * @throws {RucheError} `image-blob-damaged` if the content no longer has its digest.
   */
  async verifiedFile(digest: Digest, signal: AbortSignal): Promise<SpooledFile> {
    const path = this.pathOf(digest);
    if (!(await this.isVerified(digest))) for await (const _chunk of this.stream(digest, signal));
    return { path, digest, sizeBytes: (await stat(path)).size };
  }

  /**
   * Adds a verified file as a hard link, so that its content is neither read nor stored again. Nothing may write to the file afterward.
   *
   * @returns False if the file cannot be linked, for example because it is on another file system. The caller must then copy it.
   */
  async link({ path, digest, sizeBytes }: SpooledFile): Promise<boolean> {
    const temporary = this.temporaryPath();
    try {
      await link(path, temporary);
    } catch (error) {
      if (LINK_FAILURES.includes(String(errorCode(error)))) return false;
      throw explainDiskFull(error, this.directory);
    }
    await this.commit(temporary, digest, sizeBytes);
    return true;
  }

  #recordVerification(digest: Digest, modifiedAtMs: number): void {
    this.#damaged.delete(digest);
    const at = this.#options.clock?.now();
    if (at !== undefined && this.#sizes.has(digest)) this.#verifications.set(digest, { at, modifiedAtMs });
  }

  #isIntact(digest: Digest): boolean {
    return this.sizeOf(digest) !== undefined && !this.isDamaged(digest);
  }

  async put(bytes: Uint8Array): Promise<Digest> {
    const digest = computeDigest(bytes);
    if (this.#isIntact(digest)) return digest;
    const path = this.temporaryPath();
    await this.#cleanUpOnError(path, async () => {
      const handle = await open(path, 'wx', 0o600);
      await handle.writeFile(bytes).finally(() => handle.close());
      await this.commit(path, digest, bytes.byteLength);
    });
    return digest;
  }

  /**
   * Stores a layer whose digest is known in advance.
   *
   * @throws {RucheError} `image-digest-mismatch` if the stream has other content.
   */
  async add(expected: Digest, source: AsyncIterable<Uint8Array>, options: AddOptions): Promise<void> {
    const file = new GrowingFile(this.temporaryPath());
    const onBytes = (sizeBytes: number) => {
      options.onBytes?.(sizeBytes);
      file.grow(sizeBytes);
    };
    options.onStart?.(file);
    try {
      const { digest, sizeBytes } = await this.#write(file.path, source, { signal: options.signal, onBytes });
      if (digest !== expected) {
        await rm(file.path);
        throw imageError('image-digest-mismatch', { what: 'layer', expected, actual: digest });
      }
      await this.commit(file.path, digest, sizeBytes);
      file.end('verified');
    } catch (error) {
      file.end('failed');
      throw error;
    }
  }

  /** Writes a stream to a temporary file, which the caller must commit or delete. */
  spool(source: AsyncIterable<Uint8Array>, options: IngestOptions): Promise<SpooledFile> {
    return this.#write(this.temporaryPath(), source, options);
  }

  async #write(path: string, source: AsyncIterable<Uint8Array>, options: IngestOptions): Promise<SpooledFile> {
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
    if (this.#isIntact(digest)) return await rm(path, { force: true });
    const { mtimeMs } = await this.#cleanUpOnError(path, async () => {
      const stats = await stat(path);
      const handle = await open(path, 'r+');
      await handle.sync().finally(() => handle.close());
      await this.#fileChanges.run(() => rename(path, this.pathOf(digest)));
      // A rename does nothing if both names are links to the same file.
      await rm(path, { force: true });
      await syncDirectory(this.directory);
      return stats;
    });
    this.#sizes.set(digest, sizeBytes);
    this.#recordVerification(digest, mtimeMs);
  }

  /** Deletes blobs. Lookups miss them as soon as this is called, and a later commit waits until the files are gone. */
  async remove(digests: readonly Digest[]): Promise<void> {
    for (const digest of digests) {
      assert(this.#sizes.delete(digest), 'cannot remove a blob that is not in the store', { digest });
      this.#verifications.delete(digest);
      this.#damaged.delete(digest);
    }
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

/** Reports whether a read of a blob has failed because its file is corrupt, unreadable or missing. */
export function isBlobDamage(error: unknown): boolean {
  const isCorrupt = error instanceof RucheError && error.code === 'image-blob-damaged';
  return isCorrupt || errorCode(error) === 'ENOENT' || errorCode(error) === 'EIO';
}

export function readChunks(path: string, signal: AbortSignal | undefined): AsyncIterable<Buffer> {
  return createReadStream(path, { highWaterMark: READ_BYTES, signal });
}

/** Reads a file to compute its digest. */
export async function hashFile(path: string, signal: AbortSignal): Promise<SpooledFile> {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const chunk of readChunks(path, signal)) {
    hash.update(chunk);
    sizeBytes += chunk.length;
  }
  return { path, sizeBytes, digest: `sha256:${hash.digest('hex')}` as Digest };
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

/** A file whose digest is known. */
export interface SpooledFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly digest: Digest;
}
