import { type Clock, type Log, messageOf, RucheError, Semaphore } from '../base/index.ts';
import type { Engine, ImageArchives, ImageLayers, OnCopyProgress } from '../engine/index.ts';
import {
  type BlobInfo,
  type ImageContents,
  type ImageSource,
  loadableImage,
  parseDigest,
  readContents,
  totalSize,
} from '../images/index.ts';
import { transferableImageIds } from '../model/index.ts';
import { replicationError } from '../replication/index.ts';
import { type CallerInfo, imageChunks, imageSizes, type Peers } from '../rpc/index.ts';
import { encodeChunks } from './adaptive-compression.ts';
import { abortOnClose, sendBytes } from './byte-streams.ts';
import { distributionError } from './errors.ts';
import type { ImageReplicas } from './image-replicas.ts';
import { hasTaskWith, type TaskSource } from './task-access.ts';

/** Each outgoing blob buffers up to 2 MiB. One node can hold only a quarter of these slots. */
const MAX_CONCURRENT_SENDS = 32;
/** A node that stops reading loses its slot after this time. */
const SEND_IDLE_MS = 60_000;

interface LayerServer {
  readonly peers: Peers;
  readonly clock: Clock;
  readonly replicas: Pick<ImageReplicas, 'ensure' | 'source'>;
  /** Returns undefined on a worker. */
  readonly manager: () => TaskSource | undefined;
}

/** Serves a manager's copies of images, one blob at a time. A worker gets only the images of its own tasks. */
export function serveLayers({ peers, clock, replicas, manager }: LayerServer): void {
  const sending = new Semaphore(MAX_CONCURRENT_SENDS);
  const authorize = async (image: string, { caller, nodeId }: CallerInfo): Promise<void> => {
    const localManager = manager();
    if (localManager === undefined) throw replicationError('manager-starting');
    if (caller === 'manager') return;
    if (!(await hasTaskWith(localManager, nodeId, (template) => transferableImageIds(template).includes(image))))
      throw distributionError('image-not-assigned', { image });
  };
  peers.handleCall(imageSizes, async ({ image }, { from, signal }) => {
    await authorize(image, from);
    // A manager queries all other managers itself. If they did so too, they would wait for each other.
    await replicas.ensure(image, from.caller === 'manager' ? 'nearby' : 'cluster', signal);
    return await replicas.source(image).sizes(signal);
  });
  peers.handleStream(imageChunks, async (stream, { image, digest }, { from }) => {
    await authorize(image, from);
    const signal = abortOnClose(stream);
    const chunks = replicas.source(image).read(parseDigest(digest, 'the request'), signal);
    await sending.run(() => sendBytes(stream, encodeChunks(chunks, clock), { clock, idleMs: SEND_IDLE_MS }), signal);
  });
}

export interface LayerLoader {
  readonly engine: Pick<Engine, 'findImage'>;
  readonly archives: Pick<ImageArchives, 'loadImages'>;
  readonly layers: ImageLayers;
  readonly log: Pick<Log, 'info' | 'warn'>;
  readonly onProgress?: OnCopyProgress;
}

/**
 * Loads an image into the engine. It reads only the layers that the engine lacks, and verifies each against the ID.
 *
 * @returns The ID by which the engine knows the image.
 */
export async function loadLayers(
  loader: LayerLoader,
  source: ImageSource,
  image: string,
  signal: AbortSignal,
): Promise<string> {
  const { engine, layers, log, onProgress } = loader;
  const contents = await readContents(source, parseDigest(image, 'the image ID'), signal);
  const { manifestDigest } = loadableImage(source, contents, signal);
  const find = async () => (await engine.findImage(image, signal)) ?? (await engine.findImage(manifestDigest, signal));
  const loaded = await find();
  if (loaded !== undefined) return loaded.id;

  const fetched =
    layers.store === undefined
      ? await loadAsArchive(loader, source, contents, signal)
      : await layers.store.receive({ source, contents, signal, onProgress });
  const counts = { layers: contents.layers.length, fetchedLayers: fetched.length, fetchedBytes: totalSize(fetched) };
  log.info({ image, ...counts }, 'fetched image');
  const found = await find();
  if (found === undefined) throw distributionError('image-not-loaded', { image });
  return found.id;
}

/** Passes an image to an engine that accepts only archives, and returns the layers that it had to read. */
async function loadAsArchive(
  { archives, layers, log, onProgress }: LayerLoader,
  source: ImageSource,
  contents: ImageContents,
  signal: AbortSignal,
): Promise<readonly BlobInfo[]> {
  const { archive } = loadableImage(source, contents, signal);
  let sourceFailure: { readonly error: unknown } | undefined;
  async function* archiveWithout(existing: ReadonlySet<string>, totalBytes: number): AsyncGenerator<Buffer> {
    let copiedBytes = 0;
    try {
      for await (const chunk of archive(existing)) {
        copiedBytes += chunk.length;
        onProgress?.(copiedBytes, totalBytes);
        yield chunk;
      }
    } catch (error) {
      sourceFailure = { error };
      throw error;
    }
  }
  const load = async (existing: ReadonlySet<string>): Promise<readonly BlobInfo[]> => {
    const fetched = contents.layers.filter(({ digest }) => !existing.has(digest));
    // An engine reports a broken archive in its own words, which hide the cause.
    await archives.loadImages(archiveWithout(existing, totalSize(fetched)), signal).catch((error: unknown) => {
      throw sourceFailure?.error ?? error;
    });
    return fetched;
  };
  const diffIds = contents.layers.map(({ digest }) => digest);
  const existing = await layers.existingLayers(diffIds, signal);
  try {
    return await load(existing);
  } catch (error) {
    if (signal.aborted || sourceFailure !== undefined || existing.size === 0 || isDiskFull(error)) throw error;
    // The engine may have removed a layer in the meantime.
    log.warn(
      { image: contents.id, reason: messageOf(error) },
      'failed to load the missing layers of an image; fetching all layers',
    );
    return await load(new Set());
  }
}

function isDiskFull(error: unknown): boolean {
  return error instanceof RucheError && error.code === 'image-disk-full';
}
