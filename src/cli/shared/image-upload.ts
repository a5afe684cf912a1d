import { pipeline, Readable } from 'node:stream';
import { constants, createGzip } from 'node:zlib';
import { formatBytes, RucheError } from '../../base/index.ts';
import { type DaemonAddress, fetchApi, putBytes } from '../../client/index.ts';
import { type CatalogImage, type UploadRequest, v1 } from '../../contract/index.ts';
import { type SavedImage, type SavedLayer, shortId } from '../../images/index.ts';
import { cliError } from './errors.ts';
import { printNote, replaceLine } from './output.ts';

/** The first request finds the missing layers. Others are needed only if the manager fails, or loses a layer. */
const MAX_ROUNDS = 3;
/** The manager waits up to 30 seconds for a second copy. */
const REQUEST_TIMEOUT_MS = 90_000;
const GZIP_CHUNK_BYTES = 256 * 1024;

export interface UploadSource {
  /** One image for each platform. They replace all images that the name had. */
  readonly images: readonly SavedImage[];
  /** Provides the layers that the cluster lacks, in the place of those in `images`. */
  readonly readLayers?: (diffIds: readonly string[]) => Promise<readonly SavedLayer[]>;
}

export interface ImageUploadOptions extends UploadSource {
  /** The name by which services refer to the images, such as `shop-web:v1`. */
  readonly name: string;
  /** The stack that sees the name. Without one, all stacks see it, which requires the privilege `images`. */
  readonly stack: string | undefined;
  /** Whether a deployment follows, which waits for the copy on a second manager itself. */
  readonly isForDeployment?: boolean;
  readonly signal: AbortSignal;
  /** Called as a layer is read, and last with `readBytes` equal to the size of the layer. */
  readonly onProgress?: (layer: SavedLayer, readBytes: number) => void;
}

export interface ImageUploadResult {
  /** One entry for each platform, with the managers that have a copy so far. */
  readonly images: readonly CatalogImage[];
  /** The layers that the cluster lacked. */
  readonly sentLayers: readonly SavedLayer[];
}

/**
 * Uploads images under one name, and sends only the layers that the manager lacks. It needs no privileges on this host.
 * An interrupted upload changes no name, and the next attempt skips the layers that have arrived.
 *
 * @example
 * await withSavedImages(dockerSave.stdout, signal, (images) =>
 *   uploadImage(daemon, { name: 'shop-web:v1', stack: 'shop', images, signal }),
 * );
 * @throws {RucheError} `daemon-rejected` with the manager's message, or `daemon-unreachable`.
 */
export async function uploadImage(daemon: DaemonAddress, options: ImageUploadOptions): Promise<ImageUploadResult> {
  const { name, stack, images, signal } = options;
  const Configs = images.map(({ config }) => config.toString('base64'));
  const body: UploadRequest = { Name: name, ...(stack !== undefined && { Stack: stack }), Configs };
  const query = { 'background-copy': options.isForDeployment };
  const requestOptions = { signal, timeoutMs: REQUEST_TIMEOUT_MS };
  const layers = new Map(images.flatMap((image) => image.layers.map((layer) => [layer.diffId as string, layer])));
  const sentLayers: SavedLayer[] = [];
  for (let round = 0; ; round++) {
    const { Missing, Images } = await fetchApi(daemon, v1('POST /images', { body, query }), requestOptions);
    if (Missing.length === 0) return { images: Images, sentLayers };
    if (round === MAX_ROUNDS) throw cliError('upload-not-accepted', { name });
    const missing = (await options.readLayers?.(Missing)) ?? Missing.flatMap((diffId) => layers.get(diffId) ?? []);
    try {
      for (const layer of missing) {
        await sendLayer(daemon, layer, options);
        if (!sentLayers.some(({ diffId }) => diffId === layer.diffId)) sentLayers.push(layer);
      }
    } catch (error) {
      // A layer changes nothing until a name refers to it, so the next round can send it to another manager.
      const isCutOff = error instanceof RucheError && error.code === 'daemon-unreachable' && !signal.aborted;
      const hasFailover = typeof daemon !== 'string' && daemon.failover !== undefined;
      if (!isCutOff || !hasFailover || round === MAX_ROUNDS - 1) throw error;
    }
  }
}

async function sendLayer(
  daemon: DaemonAddress,
  layer: SavedLayer,
  { stack, signal, onProgress }: ImageUploadOptions,
): Promise<void> {
  async function* read(): AsyncGenerator<Buffer> {
    let readBytes = 0;
    for await (const chunk of layer.read()) {
      yield chunk;
      readBytes += chunk.length;
      onProgress?.(layer, readBytes);
    }
  }
  const chunks = layer.isCompressed ? read() : compressFor(daemon, read());
  await putBytes(daemon, v1('PUT /layers/{id}', { id: layer.diffId, query: { stack } }), chunks, signal);
}

/** Compresses an archive with gzip, unless it goes to a local socket. */
export function compressFor(daemon: DaemonAddress, chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  if (typeof daemon === 'string') return chunks;
  const gzip = createGzip({ level: constants.Z_BEST_SPEED, chunkSize: GZIP_CHUNK_BYTES });
  // The pipeline destroys `gzip` with any error, so its reader gets that error.
  return pipeline(Readable.from(chunks, { objectMode: false }), gzip, () => undefined);
}

/** Prints the progress of an upload to the standard error. */
export function showLayerProgress({ diffId, sizeBytes }: SavedLayer, readBytes: number): void {
  const isComplete = readBytes === sizeBytes;
  const line = `Layer ${shortId(diffId)}: ${formatBytes(readBytes)} of ${formatBytes(sizeBytes)}`;
  if (process.stderr.isTTY) replaceLine(isComplete ? '' : line);
  if (isComplete) printNote(line);
}
