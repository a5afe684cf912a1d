/**
 * Reads the files of build contexts as chunks of a tar archive.
 *
 * A context has thousands of small files, and an awaited call costs more than reading one. So the calls are synchronous, and the event
 * loop runs between chunks.
 */
import { createHash, hash } from 'node:crypto';
import { closeSync, openSync, readlinkSync, readSync, type Stats } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { MAX_CHUNK_BYTES } from '../../../../images/index.ts';
import { BARE_HEADER, encodeHeader, padding } from '../../../../images/tar/index.ts';
import { deployBuildError } from './errors.ts';

/** A larger file gets chunks without its header, so that the builder recognizes them in a clone that has other modification times. */
const MAX_SMALL_FILE_BYTES = 256 * 1024;
/** A chunk of small files ends after this many bytes of content, unless a name has ended it before. */
const SMALL_FILES_BYTES = 1024 * 1024;
/** The names alone could form a longer run, whose headers would exceed `MAX_CHUNK_BYTES`. */
const MAX_CHUNK_ENTRIES = 256;
const MEAN_CHUNK_ENTRIES = 32;
const MAX_CACHED_BYTES = 128 * 1024 * 1024;
/** FAT has the coarsest timestamps. A second write within one tick could leave all of a file's metadata as it was. */
const TIMESTAMP_TICK_MS = 2000;

export interface Entry {
  /** The path in the context, with one character for each byte, as in a tar header. */
  readonly name: string;
  readonly path: Buffer;
  readonly stats: Stats;
  /** The permissions that the builder gets. */
  readonly mode: number;
  readonly isTracked: boolean;
  /** The result of `versionOf`. */
  readonly version: string | undefined;
}

/** Returns a part of an archive, of at most `MAX_CHUNK_BYTES`. It throws if a file is unreadable or has shrunk. */
export type Chunk = () => Promise<Buffer>;

/**
 * Returns a text that changes with every write to a file, or `undefined` if the last change is too recent to rely on that.
 * It includes the change time, which a program cannot set.
 */
export function versionOf(path: Buffer, { ino, size, mtimeMs, ctimeMs }: Stats): string | undefined {
  if (Date.now() - ctimeMs < TIMESTAMP_TICK_MS) return undefined;
  return `${ino} ${size} ${mtimeMs} ${ctimeMs} ${path.toString('latin1')}`;
}

/**
 * Serves one deployment, which needs a context three times: to decide whether to build, to send it, and to check that it has not changed
 * during the build. The reader keeps contents and digests for as long as the versions of their files stay the same.
 */
export class ContextReader {
  readonly #contents = new Map<string, Buffer>();
  readonly #digests = new Map<string, string>();
  #cachedBytes = 0;

  /** Returns the SHA-256 of the entries as a tar stream without modification times, followed by `suffix`. */
  async digest(entries: readonly Entry[], suffix = ''): Promise<string> {
    const isStable = entries.every(({ version }) => version !== undefined);
    const key = hash(
      'sha256',
      JSON.stringify([suffix, entries.map(({ name, mode, version }) => [name, mode, version])]),
    );
    const known = this.#digests.get(key);
    if (known !== undefined) return known;

    const stream = createHash('sha256');
    for (const read of this.#chunks(entries, () => 0)) stream.update(await read());
    const digest = stream.update(suffix).digest('hex');
    if (isStable) this.#digests.set(key, digest);
    return digest;
  }

  /** Returns the entries as a tar stream without its end. Sockets and devices are left out. */
  chunks(entries: readonly Entry[]): Chunk[] {
    return [...this.#chunks(entries, ({ stats }) => stats.mtimeMs)];
  }

  /** The names decide where most chunks end, so that a new, changed or removed file leaves the other chunks as they are. */
  *#chunks(entries: readonly Entry[], modifiedAtMsOf: (entry: Entry) => number): Generator<Chunk> {
    let parts: Array<() => Buffer> = [];
    let entryCount = 0;
    let contentBytes = 0;
    const finishChunk = (): Chunk => {
      const chunk = chunkOf(parts);
      [parts, entryCount, contentBytes] = [[], 0, 0];
      return chunk;
    };

    for (const entry of entries) {
      const sizeBytes = entry.stats.isFile() ? entry.stats.size : 0;
      parts.push(() => headerOf(entry, modifiedAtMsOf(entry)));
      entryCount++;
      if (sizeBytes > MAX_SMALL_FILE_BYTES) {
        yield finishChunk();
        for (let offset = 0; offset < sizeBytes; offset += MAX_CHUNK_BYTES)
          yield chunkOf([() => this.#read(entry, offset)]);
      } else if (sizeBytes > 0) {
        parts.push(() => this.#read(entry, 0));
        contentBytes += sizeBytes;
      }
      parts.push(() => padding(sizeBytes));
      const isFull = entryCount >= MAX_CHUNK_ENTRIES || contentBytes >= SMALL_FILES_BYTES;
      if (isFull || endsChunk(entry.name)) yield finishChunk();
    }
    yield finishChunk();
  }

  /** Returns a file's content from `offset`, up to the size of a chunk. */
  #read(entry: Entry, offset: number): Buffer {
    const key = `${offset} ${entry.version}`;
    const known = this.#contents.get(key);
    if (known !== undefined) return known;

    const bytes = readRange(entry.path, offset, Math.min(MAX_CHUNK_BYTES, entry.stats.size - offset));
    if (entry.version !== undefined && this.#cachedBytes + bytes.length <= MAX_CACHED_BYTES) {
      this.#contents.set(key, bytes);
      this.#cachedBytes += bytes.length;
    }
    return bytes;
  }
}

function chunkOf(parts: ReadonlyArray<() => Buffer>): Chunk {
  return async () => {
    await setImmediate();
    return Buffer.concat(parts.map((read) => read()));
  };
}

function endsChunk(name: string): boolean {
  return hash('sha256', name, 'buffer').readUInt8() % MEAN_CHUNK_ENTRIES === 0;
}

function headerOf({ name, path, stats, mode }: Entry, modifiedAtMs: number): Buffer {
  const modifiedAt = String(Math.max(0, Math.floor(modifiedAtMs / 1000)));
  const header = { ...BARE_HEADER, name, mode, modifiedAt };
  if (stats.isFile()) return encodeHeader({ ...header, sizeBytes: stats.size });
  if (stats.isDirectory()) return encodeHeader({ ...header, kind: 'directory' });
  if (stats.isFIFO()) return encodeHeader({ ...header, kind: 'fifo' });
  if (stats.isSymbolicLink())
    return encodeHeader({ ...header, kind: 'symlink', linkName: readlinkSync(path, 'latin1') });
  return Buffer.alloc(0);
}

function readRange(path: Buffer, offset: number, sizeBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(sizeBytes);
  const descriptor = openSync(path, 'r');
  try {
    for (let filled = 0; filled < sizeBytes;) {
      const count = readSync(descriptor, bytes, filled, sizeBytes - filled, offset + filled);
      if (count === 0)
        throw deployBuildError('deploy-build-stopped', { reason: `${path} changed while it was being read` });
      filled += count;
    }
    return bytes;
  } finally {
    closeSync(descriptor);
  }
}
