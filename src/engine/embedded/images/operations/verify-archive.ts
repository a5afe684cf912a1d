import { createHash } from 'node:crypto';
import type { RucheError } from '../../../../base/index.ts';
import { embeddedError } from '../../errors.ts';
import { type Digest, parseDigest } from '../digest.ts';
import { MAX_CONFIG_BYTES, parseImageConfig } from '../documents/image-config.ts';
import { decompress } from '../layers/decompress.ts';
import { DEFAULT_LAYER_LIMITS } from '../layers/limits.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER } from '../tar/header.ts';
import { readTar } from '../tar/reader.ts';
import { blobName, file } from './archive-writer.ts';

/** Docker of old writes four for each layer. */
const MAX_MEMBERS = 1_000;

/** A file of an archive, unpacked where it was compressed. */
interface Seen {
  readonly digest: Digest;
  readonly sizeBytes: number;
}

interface Survey {
  readonly config: Buffer;
  readonly diffIds: readonly Digest[];
  /** Each once, by its place among the files. */
  readonly layers: ReadonlyMap<number, Seen>;
}

/**
 * Makes an archive for `docker load` of one that nobody vouches for: the image with this id (`sha256:…`), without names, and nothing else. `read`
 * is called twice for the same bytes, first to hold them against the id, so that a liar gets no more onto a disk than the true image would take.
 * Rejects with `image-archive-invalid` where the image is not in it. So does the result where the second bytes are others, and before its
 * manifest, without which no engine unpacks anything.
 */
export async function onlyImage(id: string, read: () => AsyncIterable<Buffer>): Promise<AsyncIterable<Buffer>> {
  const digest = parseDigest(id, 'the id of the image');
  return rewritten(digest, await surveyed(digest, read()), read);
}

async function surveyed(id: Digest, archive: AsyncIterable<Buffer>): Promise<Survey> {
  const files: Seen[] = [];
  let config: Buffer | undefined;
  let leftBytes = DEFAULT_LAYER_LIMITS.maxBytes;
  // Copied, for a piece of one byte may hold on to kilobytes.
  const beginning = Buffer.allocUnsafe(MAX_CONFIG_BYTES);
  for await (const pieces of plainFiles(archive)) {
    const measure = new Measure(leftBytes);
    for await (const piece of pieces) {
      const end = measure.add(piece);
      if (end <= MAX_CONFIG_BYTES) piece.copy(beginning, end - piece.length);
    }
    const seen = measure.end();
    if (seen.digest === id && seen.sizeBytes <= MAX_CONFIG_BYTES)
      config = Buffer.from(beginning.subarray(0, seen.sizeBytes));
    leftBytes -= seen.sizeBytes;
    files.push(seen);
  }
  if (config === undefined) throw invalid(`the image ${id} is not in it`);
  const { diffIds } = parseImageConfig(config);
  const layers = diffIds.map((diffId) => {
    const at = files.findIndex(({ digest }) => digest === diffId);
    const seen = files[at];
    if (seen === undefined) throw invalid(`the layer ${diffId} is not in it`);
    return [at, seen] as const;
  });
  return { config, diffIds, layers: new Map(layers) };
}

async function* rewritten(id: Digest, survey: Survey, read: () => AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let [at, written] = [0, 0];
  for await (const pieces of plainFiles(read())) {
    const layer = survey.layers.get(at++);
    if (layer === undefined) continue;
    const measure = new Measure(layer.sizeBytes);
    yield encodeHeader({ ...BARE_HEADER, name: blobName(layer.digest), sizeBytes: layer.sizeBytes });
    for await (const piece of pieces) {
      measure.add(piece);
      yield piece;
    }
    if (measure.end().digest !== layer.digest) throw invalid(`the layer ${layer.digest} has changed`);
    yield padding(layer.sizeBytes);
    written++;
  }
  if (written < survey.layers.size) throw invalid('layers have gone from it');
  yield* file(blobName(id), survey.config);
  const manifest = [{ Config: blobName(id), Layers: survey.diffIds.map(blobName) }];
  yield* file('manifest.json', Buffer.from(JSON.stringify(manifest)));
  yield END_OF_ARCHIVE;
}

async function* plainFiles(archive: AsyncIterable<Buffer>): AsyncGenerator<AsyncIterable<Buffer>> {
  let members = 0;
  for await (const { header, body } of readTar(archive)) {
    if (++members > MAX_MEMBERS) throw invalid(`it has more than ${MAX_MEMBERS} files`);
    if (header.kind === 'file') yield decompress(body());
  }
}

class Measure {
  readonly #hash = createHash('sha256');
  readonly #mostBytes: number;
  #sizeBytes = 0;

  constructor(mostBytes: number) {
    this.#mostBytes = mostBytes;
  }

  /** Gives the size so far. */
  add(piece: Buffer): number {
    this.#sizeBytes += piece.length;
    if (this.#sizeBytes > this.#mostBytes) throw invalid('it is larger than the image can be');
    this.#hash.update(piece);
    return this.#sizeBytes;
  }

  end(): Seen {
    return { digest: `sha256:${this.#hash.digest('hex')}` as Digest, sizeBytes: this.#sizeBytes };
  }
}

function invalid(why: string): RucheError {
  return embeddedError('image-archive-invalid', { why });
}
