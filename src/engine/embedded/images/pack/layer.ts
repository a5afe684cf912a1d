import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import type { Digest } from '../digest.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { imageError } from '../errors.ts';
import type { ArchiveBlob } from '../operations/archive-writer.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER, type TarHeader } from '../tar/header.ts';

/** One file of a layer. */
export interface LayerFile {
  /** Its name has no slash ahead; that of a directory ends in one. */
  readonly header: TarHeader;
  /** The bytes, or the file of this machine that has them. */
  readonly body?: Buffer | string;
}

/** Names of files are bytes: kept as latin1, one character each, as archives have them. */
export const nameBytes = (name: string): Buffer => Buffer.from(name, 'latin1');

/** The name that people write so. */
export const nameOf = (text: string): string => Buffer.from(text).toString('latin1');

/** A layer of these files; equal files make an equal layer. They are read twice: a digest comes ahead of its bytes. */
export async function packLayer(files: readonly LayerFile[]): Promise<ArchiveBlob> {
  const inOrder = withDirectories(files);
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const piece of encodeLayer(inOrder)) {
    hash.update(piece);
    sizeBytes += piece.length;
  }
  const digest = `sha256:${hash.digest('hex')}` as Digest;
  return { digest, sizeBytes, mediaType: MEDIA_TYPES.ociLayer, read: () => unchanged(encodeLayer(inOrder), digest) };
}

/** By name, each directory ahead of what is in it: not all engines make those that an archive leaves out. */
function withDirectories(files: readonly LayerFile[]): LayerFile[] {
  const byName = new Map(files.map((file) => [file.header.name, file]));
  for (const { header } of files) {
    for (let end = header.name.indexOf('/'); end >= 0; end = header.name.indexOf('/', end + 1)) {
      const name = header.name.slice(0, end + 1);
      if (!byName.has(name)) byName.set(name, directory(name));
    }
  }
  return [...byName].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, file]) => file);
}

/** An empty directory; its name ends in a slash. */
export function directory(name: string, mode = 0o755): LayerFile {
  return { header: { ...BARE_HEADER, name, kind: 'directory', mode } };
}

async function* encodeLayer(files: readonly LayerFile[]): AsyncGenerator<Buffer> {
  for (const { header, body } of files) {
    yield encodeHeader(header);
    if (typeof body === 'string') yield* bytesOf(body, header.sizeBytes);
    else if (body !== undefined) yield body;
    yield padding(header.sizeBytes);
  }
  yield END_OF_ARCHIVE;
}

async function* bytesOf(path: string, sizeBytes: number): AsyncGenerator<Buffer> {
  const file = await open(nameBytes(path));
  let leftBytes = sizeBytes;
  for await (const piece of file.createReadStream({ highWaterMark: PIECE_BYTES }) as AsyncIterable<Buffer>) {
    leftBytes -= piece.length;
    if (leftBytes < 0) break;
    yield piece;
  }
  if (leftBytes !== 0) throw imageError('pack-file-changed', { path: nameBytes(path).toString() });
}

const PIECE_BYTES = 1024 * 1024;

async function* unchanged(bytes: AsyncIterable<Buffer>, digest: Digest): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const piece of bytes) {
    hash.update(piece);
    yield piece;
  }
  if (`sha256:${hash.digest('hex')}` !== digest) throw imageError('pack-file-changed', { path: 'a file' });
}
