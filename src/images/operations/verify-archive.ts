import { createHash } from 'node:crypto';
import { type Digest, parseDigest } from '../digest.ts';
import { MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { invalidArchive } from '../errors.ts';
import { decompress } from '../layers/decompress.ts';
import { DEFAULT_LAYER_LIMITS } from '../layers/limits.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER } from '../tar/header.ts';
import { readTar } from '../tar/reader.ts';
import { blobPath, fileEntry } from './archive-writer.ts';

/** Older Docker versions write four entries per layer. */
const MAX_MEMBERS = 1_000;

/** The digest and size of an archive file after decompression. */
interface FileDigest {
  readonly digest: Digest;
  readonly sizeBytes: number;
}

interface ScanResult {
  readonly config: Buffer;
  readonly diffIds: readonly Digest[];
  /** The distinct layers, keyed by their file index in the archive. */
  readonly layers: ReadonlyMap<number, FileDigest>;
}

/**
 * Verifies an untrusted archive and returns a `docker load` archive that contains only the image `id` (`sha256:…`),
 * without names.
 *
 * `read` is called twice and must yield the same bytes. The first pass verifies the content against the ID, so that a
 * malicious source cannot write more to disk than the real image would take. If the second pass yields different bytes,
 * the returned stream fails before it emits the manifest. An engine unpacks nothing without a manifest.
 *
 * @throws {RucheError} `image-archive-invalid` if the archive does not contain the image.
 */
export async function extractVerifiedImage(
  id: string,
  read: () => AsyncIterable<Buffer>,
): Promise<AsyncIterable<Buffer>> {
  const digest = parseDigest(id, 'the image ID');
  return rewriteArchive(digest, await scanArchive(digest, read()), read);
}

async function scanArchive(id: Digest, archive: AsyncIterable<Buffer>): Promise<ScanResult> {
  const files: FileDigest[] = [];
  let config: Buffer | undefined;
  let remainingBytes = DEFAULT_LAYER_LIMITS.maxBytes;
  // Chunks are copied into this buffer because a one-byte chunk may retain a much larger backing buffer.
  const prefix = Buffer.allocUnsafe(MAX_CONFIG_BYTES);
  for await (const chunks of decompressedFiles(archive)) {
    const hasher = new BoundedHasher(remainingBytes);
    for await (const chunk of chunks) {
      const end = hasher.add(chunk);
      if (end <= MAX_CONFIG_BYTES) chunk.copy(prefix, end - chunk.length);
    }
    const file = hasher.finish();
    if (file.digest === id && file.sizeBytes <= MAX_CONFIG_BYTES)
      config = Buffer.from(prefix.subarray(0, file.sizeBytes));
    remainingBytes -= file.sizeBytes;
    files.push(file);
  }
  if (config === undefined) throw invalidArchive(`it does not contain image ${id}`);
  const { diffIds } = parseImageConfig(config);
  const layers = diffIds.map((diffId) => {
    const at = files.findIndex(({ digest }) => digest === diffId);
    const file = files[at];
    if (file === undefined) throw invalidArchive(`it does not contain layer ${diffId}`);
    return [at, file] as const;
  });
  return { config, diffIds, layers: new Map(layers) };
}

async function* rewriteArchive(
  id: Digest,
  scan: ScanResult,
  read: () => AsyncIterable<Buffer>,
): AsyncGenerator<Buffer> {
  let [at, written] = [0, 0];
  for await (const chunks of decompressedFiles(read())) {
    const layer = scan.layers.get(at++);
    if (layer === undefined) continue;
    const hasher = new BoundedHasher(layer.sizeBytes);
    yield encodeHeader({ ...BARE_HEADER, name: blobPath(layer.digest), sizeBytes: layer.sizeBytes });
    for await (const chunk of chunks) {
      hasher.add(chunk);
      yield chunk;
    }
    if (hasher.finish().digest !== layer.digest)
      throw invalidArchive(`layer ${layer.digest} changed after it was verified`);
    yield padding(layer.sizeBytes);
    written++;
  }
  if (written < scan.layers.size) throw invalidArchive('layers disappeared after it was verified');
  yield* fileEntry(blobPath(id), scan.config);
  const manifest = [{ Config: blobPath(id), Layers: scan.diffIds.map(blobPath) }];
  yield* fileEntry('manifest.json', Buffer.from(JSON.stringify(manifest)));
  yield END_OF_ARCHIVE;
}

async function* decompressedFiles(archive: AsyncIterable<Buffer>): AsyncGenerator<AsyncIterable<Buffer>> {
  let members = 0;
  for await (const { header, body } of readTar(archive)) {
    if (++members > MAX_MEMBERS) throw invalidArchive(`it has more than ${MAX_MEMBERS} files`);
    if (header.kind === 'file') yield decompress(body());
  }
}

class BoundedHasher {
  readonly #hash = createHash('sha256');
  readonly #maxBytes: number;
  #sizeBytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Hashes a chunk and returns the total size so far. */
  add(chunk: Buffer): number {
    this.#sizeBytes += chunk.length;
    if (this.#sizeBytes > this.#maxBytes) throw invalidArchive('it exceeds the maximum size for the image');
    this.#hash.update(chunk);
    return this.#sizeBytes;
  }

  finish(): FileDigest {
    return { digest: `sha256:${this.#hash.digest('hex')}` as Digest, sizeBytes: this.#sizeBytes };
  }
}
