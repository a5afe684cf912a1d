import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import { compareText } from '../../base/index.ts';
import type { Digest } from '../digest.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { imageError } from '../errors.ts';
import type { ArchiveBlob } from '../operations/archive-writer.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER, type TarHeader } from '../tar/header.ts';

/** One file of a layer. */
export interface LayerFile {
  /** The name has no leading slash. A directory name ends in a slash. */
  readonly header: TarHeader;
  /** The content, or the path of the host file that contains it. */
  readonly body?: Buffer | string;
}

/** Converts a tar name to bytes. File names are raw bytes, held in latin1 strings with one character per byte. */
export const nameBytes = (name: string): Buffer => Buffer.from(name, 'latin1');

/** Converts a Unicode string to a tar name: its UTF-8 bytes as a latin1 string. */
export const toTarName = (text: string): string => Buffer.from(text).toString('latin1');

/** Creates a reproducible layer. The files are read twice, because the digest is needed before the content. */
export async function packLayer(files: readonly LayerFile[]): Promise<ArchiveBlob> {
  const sorted = withDirectories(files);
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const chunk of encodeLayer(sorted)) {
    hash.update(chunk);
    sizeBytes += chunk.length;
  }
  const digest = `sha256:${hash.digest('hex')}` as Digest;
  return { digest, sizeBytes, mediaType: MEDIA_TYPES.ociLayer, read: () => verifyDigest(encodeLayer(sorted), digest) };
}

/**
 * Adds missing parent directories and sorts by name, so that each directory precedes its contents. Not all engines
 * create directories that an archive omits.
 */
function withDirectories(files: readonly LayerFile[]): LayerFile[] {
  const byName = new Map(files.map((file) => [file.header.name, file]));
  for (const { header } of files) {
    for (let end = header.name.indexOf('/'); end >= 0; end = header.name.indexOf('/', end + 1)) {
      const name = header.name.slice(0, end + 1);
      if (!byName.has(name)) byName.set(name, directory(name));
    }
  }
  return [...byName].sort(([a], [b]) => compareText(a, b)).map(([, file]) => file);
}

/** Creates a directory entry. `name` must end in a slash. */
export function directory(name: string, mode = 0o755): LayerFile {
  return { header: { ...BARE_HEADER, name, kind: 'directory', mode } };
}

async function* encodeLayer(files: readonly LayerFile[]): AsyncGenerator<Buffer> {
  for (const { header, body } of files) {
    yield encodeHeader(header);
    if (typeof body === 'string') yield* readFileChunks(body, header.sizeBytes);
    else if (body !== undefined) yield body;
    yield padding(header.sizeBytes);
  }
  yield END_OF_ARCHIVE;
}

async function* readFileChunks(path: string, sizeBytes: number): AsyncGenerator<Buffer> {
  const file = await open(nameBytes(path));
  let remainingBytes = sizeBytes;
  // Each read allocates a whole chunk. The extra byte reveals a file that has grown.
  const highWaterMark = Math.min(CHUNK_BYTES, sizeBytes + 1);
  for await (const chunk of file.createReadStream({ highWaterMark }) as AsyncIterable<Buffer>) {
    remainingBytes -= chunk.length;
    if (remainingBytes < 0) break;
    yield chunk;
  }
  if (remainingBytes !== 0) throw imageError('pack-file-changed', { path: nameBytes(path).toString() });
}

const CHUNK_BYTES = 1024 * 1024;

async function* verifyDigest(bytes: AsyncIterable<Buffer>, digest: Digest): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const chunk of bytes) {
    hash.update(chunk);
    yield chunk;
  }
  if (`sha256:${hash.digest('hex')}` !== digest) throw imageError('pack-file-changed', { path: 'a file' });
}
