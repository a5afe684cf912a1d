import type { RucheError } from '../../base/index.ts';
import { formatBytes } from '../../base/index.ts';
import { invalidArchive } from '../errors.ts';
import { ByteReader } from './byte-reader.ts';
import {
  BLOCK_BYTES,
  decodeHeader,
  decodePax,
  hasValidChecksum,
  MAX_COMMENT_BYTES,
  type RawHeader,
  type TarHeader,
  type TarKind,
  XATTR_PREFIX,
} from './header.ts';
import { fillHoles, type Region, readSparseFile, type SparseFile } from './sparse.ts';

/** Size limit for the names and attributes of one entry. It fits many attributes of Linux's maximum size, 64 KiB. */
const MAX_EXTENDED_HEADER_BYTES = 1024 * 1024;
/** Limit on extended headers per entry. Normally there are at most a pax header, a global one and two long names. */
const MAX_EXTENDED_HEADERS = 16;
/** Maximum size of each body chunk. */
const BODY_CHUNK_BYTES = 256 * 1024;
/** The largest user or group ID on Linux. The next value is reserved to mean "none". */
const MAX_ID = 2 ** 32 - 2;
/** Linux uses 12 bits for a device's major number and 20 bits for its minor number. */
const MAX_DEVICE_MAJOR = 2 ** 12 - 1;
const MAX_DEVICE_MINOR = 2 ** 20 - 1;
/** The largest time in an octal field (the year 2242). */
const MAX_MODIFIED_AT = 0o77777777777;

/** An archive entry. Any unread part of its body is skipped when the next entry is requested. */
export interface TarEntry {
  readonly header: TarHeader;
  body(): AsyncGenerator<Buffer>;
  /** The parts of a sparse file that are not holes. */
  readonly regions: readonly Region[] | undefined;
  /** An alternative to `body` that leaves out the holes. */
  storedBody(): AsyncGenerator<Buffer>;
}

interface ReadOptions {
  /** Rejects an archive without the end marker, or with data after it. Docker accepts both. */
  readonly requiresEnd?: boolean;
  /** Keeps a time before 1970 or after 2242. As in Docker, the default replaces it with the Unix epoch. */
  readonly keepsAnyTime?: boolean;
}

const KINDS: Readonly<Record<string, TarKind>> = {
  '\0': 'file',
  '0': 'file',
  '7': 'file',
  '1': 'hardLink',
  '2': 'symlink',
  '3': 'characterDevice',
  '4': 'blockDevice',
  '5': 'directory',
  '6': 'fifo',
};

/**
 * Yields the entries of a tar archive in order. Supports ustar, pax, GNU, star and v7 headers. The holes of sparse
 * files in pax archives are read as zeros. Like Docker, it rejects sparse files in the GNU format.
 *
 * The source is read to its end, past the end-of-archive marker, so that a digest computed upstream covers all of it.
 */
export async function* readTar(source: AsyncIterable<Buffer>, options: ReadOptions = {}): AsyncGenerator<TarEntry> {
  const { requiresEnd = false, keepsAnyTime = false } = options;
  const bytes = new ByteReader(source);
  try {
    for (
      let next = await nextMember(bytes, requiresEnd);
      next !== undefined;
      next = await nextMember(bytes, requiresEnd)
    ) {
      const { header, bodyBytes, sparse } = next;
      const body = new Body(bytes, bodyBytes);
      yield {
        header: keepsAnyTime || hasOrdinaryTime(header) ? header : { ...header, modifiedAt: '0' },
        body: () => (sparse ? fillHoles(sparse, (size) => body.read(size)) : body.read()),
        regions: sparse?.regions,
        storedBody: () => body.read(),
      };
      await body.skip();
    }
    await (requiresEnd ? requireOnlyZeros(bytes) : bytes.drain());
  } finally {
    await bytes.close();
  }
}

/** Returns whether data starts with a tar header, even if `readTar` would reject that entry or a later one. */
export async function startsWithTarHeader(source: AsyncIterable<Buffer>): Promise<boolean> {
  const bytes = new ByteReader(source);
  try {
    const block = await bytes.read(BLOCK_BYTES);
    return block.length === BLOCK_BYTES && hasValidChecksum(block);
  } finally {
    await bytes.close();
  }
}

class Body {
  readonly #bytes: ByteReader;
  #remainingBytes: number;
  #padding: number;

  constructor(bytes: ByteReader, sizeBytes: number) {
    this.#bytes = bytes;
    this.#remainingBytes = sizeBytes;
    this.#padding = (BLOCK_BYTES - (sizeBytes % BLOCK_BYTES)) % BLOCK_BYTES;
  }

  /** Yields the next `sizeBytes` of the body, which is all the rest by default. */
  async *read(sizeBytes = this.#remainingBytes): AsyncGenerator<Buffer> {
    const leftBytes = this.#remainingBytes - sizeBytes;
    while (this.#remainingBytes > leftBytes) {
      const chunk = await this.#bytes.readSome(Math.min(this.#remainingBytes - leftBytes, BODY_CHUNK_BYTES));
      if (chunk.length === 0) throw unexpectedEof();
      this.#remainingBytes -= chunk.length;
      yield chunk;
    }
  }

  async skip(): Promise<void> {
    while (this.#remainingBytes > 0) {
      const chunk = await this.#bytes.readSome(this.#remainingBytes);
      if (chunk.length === 0) throw unexpectedEof();
      this.#remainingBytes -= chunk.length;
    }
    // Some archives end right after the last body, such as the docker CLI's context with a Dockerfile from elsewhere.
    const { length } = await this.#bytes.read(this.#padding);
    if (length > 0 && length < this.#padding) throw unexpectedEof();
    this.#padding = 0;
  }
}

interface ExtendedHeaders {
  readonly records: Map<string, string>;
  longName?: string;
  longLinkName?: string;
}

interface NextMember {
  readonly header: TarHeader;
  /** The unread size of the body in the archive. Old tars stored one even for a directory that only a trailing slash identifies. */
  readonly bodyBytes: number;
  readonly sparse?: SparseFile;
}

async function nextMember(bytes: ByteReader, requiresEnd: boolean): Promise<NextMember | undefined> {
  const extended: ExtendedHeaders = { records: new Map() };
  for (let count = 0; count <= MAX_EXTENDED_HEADERS; count++) {
    const block = await bytes.read(BLOCK_BYTES);
    if (block.length === 0 && count === 0 && !requiresEnd) return undefined;
    if (block.length < BLOCK_BYTES) throw unexpectedEof();
    const raw = decodeHeader(block);
    if (raw === undefined) return await readEndOfArchive(bytes);
    if (await readExtendedHeader(bytes, raw, extended)) continue;
    const hasBody = KINDS[raw.type] === 'file';
    const bodyBytes = hasBody ? parseUnsigned(extended.records.get('size'), raw.sizeBytes) : 0;
    const header = combine(raw, bodyBytes, extended);
    const isSparse = [...extended.records.keys()].some((key) => key.startsWith('GNU.sparse.'));
    if (!isSparse) return { header, bodyBytes };
    const sparse =
      header.kind === 'file' ? await readSparseFile(bytes, header.name, extended.records, bodyBytes) : undefined;
    if (sparse === undefined) throw unsupportedSparseFile(header.name);
    return { header: { ...header, sizeBytes: sparse.sizeBytes }, bodyBytes: bodyBytes - sparse.mapBytes, sparse };
  }
  throw invalidArchive('too many extended headers before one entry');
}

/** Reads the second block of the end marker, if there is one. A single block of zeros before other data is a damaged header. */
async function readEndOfArchive(bytes: ByteReader): Promise<undefined> {
  const block = await bytes.read(BLOCK_BYTES);
  if (block.some((byte) => byte !== 0)) throw invalidArchive('it is corrupt: a header consists of zeros');
}

async function requireOnlyZeros(bytes: ByteReader): Promise<void> {
  for (;;) {
    const chunk = await bytes.readSome(BODY_CHUNK_BYTES);
    if (chunk.length === 0) return;
    if (chunk.some((byte) => byte !== 0)) throw invalidArchive('it has data after its end marker');
  }
}

/** Reads an extended header into `extended`. Returns false if the block is a regular header. */
async function readExtendedHeader(bytes: ByteReader, raw: RawHeader, extended: ExtendedHeaders): Promise<boolean> {
  if (!'xgLK'.includes(raw.type)) return false;
  const maxBytes = raw.type === 'g' ? MAX_COMMENT_BYTES : MAX_EXTENDED_HEADER_BYTES;
  if (raw.sizeBytes > maxBytes) throw invalidArchive(`an extended header is larger than ${formatBytes(maxBytes)}`);
  const body = await readExactly(bytes, raw.sizeBytes);
  await readExactly(bytes, (BLOCK_BYTES - (raw.sizeBytes % BLOCK_BYTES)) % BLOCK_BYTES);
  if (raw.type === 'x') for (const [key, value] of decodePax(body)) extended.records.set(key, value);
  if (raw.type === 'L') extended.longName = body.toString('latin1').replace(/\0.*$/s, '');
  if (raw.type === 'K') extended.longLinkName = body.toString('latin1').replace(/\0.*$/s, '');
  // Global headers ('g') hold comments, such as git commit IDs. Docker ignores them too.
  return true;
}

function combine(raw: RawHeader, bodyBytes: number, { records, longName, longLinkName }: ExtendedHeaders): TarHeader {
  const name = records.get('GNU.sparse.name') || records.get('path') || longName || raw.name;
  const kind = (raw.type === '0' || raw.type === '\0') && name.endsWith('/') ? 'directory' : KINDS[raw.type];
  if (raw.type === 'S') throw unsupportedSparseFile(name);
  if (kind === undefined)
    throw invalidArchive(`the entry ${JSON.stringify(name)} is of unknown type ${JSON.stringify(raw.type)}`);
  if (raw.deviceMajor > MAX_DEVICE_MAJOR || raw.deviceMinor > MAX_DEVICE_MINOR) {
    throw invalidArchive(`the entry ${JSON.stringify(name)} has a device number that is too large`);
  }
  return {
    name,
    kind,
    mode: raw.mode,
    uid: parseId(records.get('uid'), raw.uid),
    gid: parseId(records.get('gid'), raw.gid),
    sizeBytes: kind === 'file' ? bodyBytes : 0,
    modifiedAt: parseTime(records.get('mtime'), raw.modifiedAt),
    linkName: records.get('linkpath') || longLinkName || raw.linkName,
    deviceMajor: raw.deviceMajor,
    deviceMinor: raw.deviceMinor,
    xattrs: parseXattrs(records),
  };
}

function parseXattrs(records: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const xattrs = new Map<string, string>();
  for (const [key, value] of records) {
    if (key.startsWith(XATTR_PREFIX)) xattrs.set(key.slice(XATTR_PREFIX.length), value);
  }
  return xattrs;
}

function parseTime(record: string | undefined, fallback: number): string {
  return record !== undefined && /^-?\d{1,11}(\.\d{1,9})?$/.test(record) ? record : String(fallback);
}

function hasOrdinaryTime({ modifiedAt }: TarHeader): boolean {
  return !modifiedAt.startsWith('-') && Number(modifiedAt) <= MAX_MODIFIED_AT;
}

function parseId(record: string | undefined, fallback: number): number {
  const id = parseUnsigned(record, fallback);
  if (id > MAX_ID) throw invalidArchive(`the user or group ID ${id} is too large`);
  return id;
}

function parseUnsigned(record: string | undefined, fallback: number): number {
  if (record === undefined || record === '') return fallback;
  const value = /^\d{1,16}$/.test(record) ? Number(record) : Number.NaN;
  if (!Number.isSafeInteger(value)) throw invalidArchive('a pax header has an invalid number');
  return value;
}

async function readExactly(bytes: ByteReader, length: number): Promise<Buffer> {
  const buffer = await bytes.read(length);
  if (buffer.length < length) throw unexpectedEof();
  return buffer;
}

function unsupportedSparseFile(name: string): RucheError {
  const advice = 'create the archive with --format=posix or without --sparse';
  return invalidArchive(`the entry ${JSON.stringify(name)} is a sparse file in an old format; ${advice}`);
}

const unexpectedEof = (): RucheError => invalidArchive('unexpected EOF');
