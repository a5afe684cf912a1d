/**
 * The format in which `ruche deploy` sends a build context without the parts that the builder has from an earlier build.
 *
 * The client splits the tar archive of the context into chunks. The request is an outer tar archive with one entry for each chunk, in
 * order. An entry either has the bytes of its chunk, or it is empty and its name is their digest. See docs/design/images.md#the-builder.
 */
import { computeDigest, type Digest, parseDigest } from '../digest.ts';
import { BARE_HEADER, encodeHeader, padding, readTar } from '../tar/index.ts';
import { buildError } from './errors.ts';

export const MAX_CHUNK_BYTES = 4 * 1024 * 1024;

/** The chunks of earlier builds. */
export interface ChunkStore {
  /** The result may be damaged, because a cache is not synced to disk. */
  read(digest: Digest): Promise<Buffer | undefined>;
  /** It may decline to keep the chunk. */
  keep(digest: Digest, bytes: Buffer): Promise<void>;
}

/** Returns the entry for a chunk that the builder does not have. The chunk must not be empty. */
export function encodeChunk(bytes: Buffer): Buffer {
  const header = encodeHeader({ ...BARE_HEADER, name: 'chunk', sizeBytes: bytes.length });
  return Buffer.concat([header, bytes, padding(bytes.length)]);
}

/** Returns the entry for a chunk that the builder has. */
export function encodeChunkReference(digest: Digest): Buffer {
  return encodeHeader({ ...BARE_HEADER, name: digest, sizeBytes: 0 });
}

/**
 * Yields the archive of a context. It computes each digest itself, so no client can store other content under the digest of a chunk.
 *
 * @param entries The outer archive, without compression.
 * @param emit Receives a line of the response if a chunk is missing. It makes the client send the whole context again.
 * @throws {RucheError} `build-failed` for an oversized or a missing chunk.
 */
export async function* assembleChunks(
  entries: AsyncIterable<Buffer>,
  store: ChunkStore,
  emit: (line: object) => void,
): AsyncGenerator<Buffer> {
  let isComplete = true;
  for await (const { header, body } of readTar(entries, { requiresEnd: true })) {
    // Read the request to its end, so that the client gets the error instead of a broken connection.
    if (!isComplete) continue;
    if (header.sizeBytes > MAX_CHUNK_BYTES)
      throw buildError('build-failed', { reason: 'a chunk of the context is too large' });
    if (header.sizeBytes > 0) {
      const bytes = Buffer.concat(await Array.fromAsync(body()));
      await store.keep(computeDigest(bytes), bytes);
      yield bytes;
      continue;
    }
    const digest = parseDigest(header.name, 'a chunk of the context');
    const bytes = await store.read(digest);
    if (bytes !== undefined && computeDigest(bytes) === digest) yield bytes;
    else isComplete = false;
  }
  if (isComplete) return;
  emit({ aux: { HasMissingChunks: true } });
  throw buildError('build-failed', { reason: 'a part of the context is no longer in the build cache' });
}
