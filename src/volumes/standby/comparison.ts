/**
 * Compares the files of one snapshot on a primary and on its standby. The pool has no checksums for data, so nothing else
 * would notice that a disk has changed some. Metadata has checksums, and is not compared. See docs/design/standby.md.
 *
 * The primary lists a checksum for each chunk of its files, and the standby checks its own files against that listing.
 * Neither keeps the listing in memory.
 */
import { hash } from 'node:crypto';
import { constants, type FileHandle, lstat, open, opendir } from 'node:fs/promises';
import * as Type from 'typebox';
import { type Clock, LineBuffer, Semaphore, sleep } from '../../base/index.ts';
import { findViolation } from '../../model/index.ts';
import { findNextExtent, undefinedIfNotFound } from '../../os/index.ts';
import { parseNodeJson } from '../../rpc/index.ts';
import { failed } from '../errors.ts';
import { allocateAligned } from '../pool/direct-io.ts';

const CHUNK_BYTES = 1024 ** 2;
/** The rate at which all comparisons on a node read together. That is about 35 GiB an hour. */
const BYTES_PER_MS = (10 * 1024 ** 2) / 1_000;
/** The pause after any other access, which limits a comparison to about 150 small files a second. */
const MIN_PAUSE_MS = 2;
/** A path has at most 4,096 bytes, and JSON escapes a byte with up to six characters. */
const MAX_LINE_LENGTH = 32 * 1024;
const EMPTY_CHUNK = hash('sha256', Buffer.alloc(CHUNK_BYTES));

/** One line of a listing. The path is relative to the volume, and has one Latin-1 character for each byte. */
const chunkSchema = Type.Object({
  path: Type.String({ maxLength: 4_096 }),
  offset: Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER, multipleOf: CHUNK_BYTES }),
  checksum: Type.String(),
});
type Chunk = Type.Static<typeof chunkSchema>;

/**
 * Reads the snapshots of one node for comparisons, at a low rate.
 *
 * It needs no jail, although containers have chosen the names and the links: a snapshot is read-only, so a file that
 * was reached only through directories cannot become a link before it is opened.
 */
export class SnapshotComparer {
  readonly #clock: Clock;
  /** Allows one access at a time. That guards the buffer, and a disk that hangs blocks only one of the I/O threads. */
  readonly #lock = new Semaphore(1);
  #buffer: Uint8Array | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs on the primary. It streams the listing of all regular files in a directory, and skips their large holes. */
  async *list(directory: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    await using root = await this.#access(() => open(directory), signal);
    for await (const path of this.#walk(root, '', signal)) {
      await using file = await this.#access(() => openDirect(root, path), signal);
      let offset: number | undefined = 0;
      while (offset !== undefined) {
        const { checksum, isLast } = await this.#read(file, offset, signal);
        yield Buffer.from(`${JSON.stringify({ path, offset, checksum } satisfies Chunk)}\n`);
        if (isLast) break;
        offset += CHUNK_BYTES;
        if (checksum === EMPTY_CHUNK) offset = await skipHole(file, offset);
      }
    }
  }

  /**
   * Runs on the standby. Returns the path of the first file that differs from a listing, or `undefined` if none does.
   *
   * @throws {RucheError} `volume-operation-failed` if the listing is invalid. The primary is not trusted.
   */
  async findDifference(
    directory: string,
    listing: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    await using root = await this.#access(() => open(directory), signal);
    for await (const { path, offset, checksum } of parseListing(listing)) {
      await using file = await this.#access(() => openListed(root, path), signal);
      const own = file && (await this.#read(file, offset, signal));
      if (own?.checksum !== checksum) return Buffer.from(path, 'latin1').toString();
    }
    return undefined;
  }

  /** Yields the paths of the regular files below `prefix`, which is empty or ends with a slash. */
  async *#walk(root: FileHandle, prefix: string, signal: AbortSignal): AsyncGenerator<string> {
    await using entries = await this.#access(() => opendir(pathBelow(root, prefix), { encoding: 'latin1' }), signal);
    for (;;) {
      const entry = await this.#access(() => entries.read(), signal);
      if (entry === null) return;
      if (entry.isDirectory()) yield* this.#walk(root, `${prefix}${entry.name}/`, signal);
      else if (entry.isFile()) yield prefix + entry.name;
    }
  }

  #read(file: FileHandle, offset: number, signal: AbortSignal): Promise<{ checksum: string; isLast: boolean }> {
    return this.#access(async () => {
      this.#buffer ??= allocateAligned(CHUNK_BYTES);
      const { bytesRead } = await file.read(this.#buffer, 0, CHUNK_BYTES, offset);
      await sleep(this.#clock, Math.floor(bytesRead / BYTES_PER_MS), signal);
      return { checksum: hash('sha256', this.#buffer.subarray(0, bytesRead)), isLast: bytesRead < CHUNK_BYTES };
    }, signal);
  }

  #access<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    return this.#lock.run(async () => {
      await sleep(this.#clock, MIN_PAUSE_MS, signal);
      signal.throwIfAborted();
      return await work();
    }, signal);
  }
}

/** Returns a path that starts at an open directory. The snapshot's own path could make a long one exceed `PATH_MAX`. */
function pathBelow(root: FileHandle, path: string): Buffer {
  return Buffer.from(`/proc/self/fd/${root.fd}/${path}`, 'latin1');
}

/** Opens a file for direct I/O, which reads what the disk has, and leaves the applications' page cache alone. */
function openDirect(root: FileHandle, path: string): Promise<FileHandle> {
  return open(pathBelow(root, path), constants.O_RDONLY | constants.O_DIRECT | constants.O_NOFOLLOW);
}

/** Opens a path that another node has named. Returns `undefined` unless it leads through directories to a regular file. */
async function openListed(root: FileHandle, path: string): Promise<FileHandle | undefined> {
  const names = path.split('/');
  for (let count = 1; count <= names.length; count++) {
    const stats = await lstat(pathBelow(root, names.slice(0, count).join('/'))).catch(undefinedIfNotFound);
    const isExpected = count < names.length ? stats?.isDirectory() : stats?.isFile();
    if (!isExpected) return undefined;
  }
  return await openDirect(root, path);
}

/** Returns the offset of the first chunk at or after `offset` that contains data, if there is one. */
async function skipHole(file: FileHandle, offset: number): Promise<number | undefined> {
  const start = await findNextExtent(file.fd, offset);
  // A sparse file can have data at offsets that a number cannot represent. That data is not compared.
  if (start === undefined || start > Number.MAX_SAFE_INTEGER - CHUNK_BYTES) return undefined;
  return Math.max(offset, start - (start % CHUNK_BYTES));
}

async function* parseListing(listing: AsyncIterable<Uint8Array>): AsyncGenerator<Chunk> {
  const decoder = new TextDecoder();
  const lines = new LineBuffer(MAX_LINE_LENGTH);
  for await (const bytes of listing) {
    for (const line of lines.push(decoder.decode(bytes, { stream: true }))) {
      const chunk = parseNodeJson(line);
      if (!isChunk(chunk) || !isPlainPath(chunk.path))
        throw failed('the primary has sent an invalid listing of its files');
      yield chunk;
    }
  }
}

function isChunk(value: unknown): value is Chunk {
  return findViolation(chunkSchema, value) === undefined;
}

/** Reports whether a path stays below its directory. Latin-1 would turn some other characters into dots and slashes. */
function isPlainPath(path: string): boolean {
  const isLatin1 = Buffer.from(path, 'latin1').toString('latin1') === path;
  return isLatin1 && path.split('/').every((name) => !['', '.', '..'].includes(name));
}
