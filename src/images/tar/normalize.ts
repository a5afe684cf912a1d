import { invalidArchive } from '../errors.ts';
import { END_OF_ARCHIVE, encodeHeader, encodeSparseStart, padding } from './encode.ts';
import { BLOCK_BYTES, type TarHeader } from './header.ts';
import { readTar, type TarEntry } from './reader.ts';
import type { Region } from './sparse.ts';

/** Headers and small files are joined into chunks of this size, because each chunk costs a write. */
const OUTPUT_BYTES = 64 * 1024;

/**
 * Reads an untrusted archive, and writes its entries as a new one that has only one meaning.
 *
 * Programs disagree about global headers, repeated records, the size of a link and much else, so an archive can show one entry to a check
 * and another one to `tar`. No header of the source is therefore passed on. The result has only what `TarHeader` describes, and holes.
 *
 * It throws unless the source is complete and all of its names are below its root. The `tar` program accepts an archive that was cut
 * between two entries, so the end marker is written only after the source has ended.
 *
 * @param admit Returns the header to write. It can throw to reject an entry.
 * @throws {RucheError} `image-archive-invalid`. An error of `source` is rethrown.
 */
export async function* normalizeTar(
  source: AsyncIterable<Uint8Array>,
  admit: (header: TarHeader) => TarHeader = (header) => header,
): AsyncGenerator<Buffer> {
  let pending: Buffer[] = [];
  let pendingBytes = 0;
  for await (const entry of readTar(asBuffers(source), { requiresEnd: true, keepsAnyTime: true })) {
    requireUnambiguous(entry.header);
    for await (const chunk of encodeEntry(admit(entry.header), entry)) {
      pending.push(chunk);
      pendingBytes += chunk.length;
      if (pendingBytes < OUTPUT_BYTES) continue;
      yield pending.length === 1 ? chunk : Buffer.concat(pending);
      pending = [];
      pendingBytes = 0;
    }
  }
  yield Buffer.concat([...pending, END_OF_ARCHIVE]);
}

async function* asBuffers(source: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
  for await (const bytes of source) yield Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

async function* encodeEntry(header: TarHeader, { regions, storedBody }: TarEntry): AsyncGenerator<Buffer> {
  yield regions === undefined ? encodeHeader(header) : encodeSparseStart(header, alignedRegions(header, regions));
  // A directory can have a body in the source, but not in the result.
  if (header.kind !== 'file') return;
  let storedBytes = 0;
  for await (const chunk of storedBody()) {
    storedBytes += chunk.length;
    yield chunk;
  }
  yield padding(storedBytes);
}

/** GNU tar starts each region at a new block, and other programs do not. They agree only if the regions consist of whole blocks. */
function alignedRegions({ name }: TarHeader, regions: readonly Region[]): readonly Region[] {
  const filled = regions.filter(({ sizeBytes }) => sizeBytes > 0);
  if (filled.slice(0, -1).some(({ sizeBytes }) => sizeBytes % BLOCK_BYTES !== 0))
    throw invalidArchive(`the sparse file ${JSON.stringify(name)} has a region that ends inside a block`);
  return filled;
}

function requireUnambiguous({ name, kind, linkName, xattrs }: TarHeader): void {
  const invalid = (reason: string) => invalidArchive(`the entry ${JSON.stringify(name)} ${reason}`);
  // A program that is written in C reads `..\0x` as `..`.
  if ([name, linkName, ...xattrs.keys()].some((text) => text.includes('\0')))
    throw invalid('has a null byte in a name');
  // Some programs take such an entry for a directory, and its body for further headers.
  if (kind !== 'directory' && /(^|\/)\.?$/.test(name)) throw invalid('has the name of a directory, but is none');
  requireRelativePath(name);
  if (kind === 'hardLink') requireRelativePath(linkName);
}

function requireRelativePath(path: string): void {
  if (path.startsWith('/') || path.split('/').includes('..'))
    throw invalidArchive(`the path ${JSON.stringify(path)} is absolute or contains ".."`);
}
