// Transfers of a whole `docker save` archive, for a service that has no pin and for an engine that cannot load single layers.
// All other transfers fetch layers (`layer-transfer.ts`).

import { type Clock, type Log, messageOf, RucheError, Semaphore } from '../base/index.ts';
import { type Engine, type ImageArchives, type PeerFetchResult, parseImageId } from '../engine/index.ts';
import { imageError } from '../images/index.ts';
import { type NodeId, type TaskTemplate, transferableImageIds } from '../model/index.ts';
import { replicationError } from '../replication/index.ts';
import { imageArchive, imageExists, imageFetch, type Peers, type Stream } from '../rpc/index.ts';
import { abortOnClose, receiveBytes, sendBytes } from './byte-streams.ts';
import { distributionError } from './errors.ts';
import type { ImageReplicas } from './image-replicas.ts';
import { transferFailure } from './image-search.ts';
import { hasTaskWith, type TaskSource } from './task-access.ts';

/** Limits concurrent outgoing archives, because each one buffers unsent data in memory. */
const MAX_CONCURRENT_SENDS = 8;

interface ArchiveServer {
  readonly engine: Engine;
  readonly archives: ImageArchives;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly replicas: Pick<ImageReplicas, 'ensure' | 'has' | 'archive'>;
  /** Returns undefined on a worker. */
  readonly manager: () => TaskSource | undefined;
}

/**
 * Serves whole archives: from a manager to the nodes whose tasks use the image, and from any node to a manager that
 * searches for an image ID. The second also saves the copies of a manager that has been demoted.
 */
export function serveWholeArchives({ peers, clock, engine, archives, replicas, manager }: ArchiveServer): void {
  const sending = new Semaphore(MAX_CONCURRENT_SENDS);
  // A name from a registry may have moved on, so such an image is served only by its ID.
  const isInEngine = async (image: string, signal: AbortSignal) => {
    const found = await engine.findImage(image, signal);
    return found !== undefined && (found.repoDigests.length === 0 || parseImageId(image) !== undefined);
  };
  const send = async (stream: Stream<Uint8Array, undefined>, image: string, signal: AbortSignal): Promise<void> => {
    const id = parseImageId(image);
    const isReplica = id !== undefined && (await replicas.has(id));
    if (!isReplica && !(await isInEngine(image, signal))) throw imageError('image-unknown', { name: image });
    const chunks = isReplica ? replicas.archive(id, signal) : archives.saveImage(image, signal);
    await sending.run(() => sendBytes(stream, chunks, { clock }), signal);
  };
  peers.handleStream(imageArchive, async (stream, { image }, { from: { caller, nodeId } }) => {
    const localManager = manager();
    if (localManager === undefined) throw replicationError('manager-starting');
    const usesImage = (template: TaskTemplate) =>
      template.Spec.ContainerSpec?.Image === image || transferableImageIds(template).includes(image);
    if (caller !== 'manager' && !(await hasTaskWith(localManager, nodeId, usesImage)))
      throw distributionError('image-not-assigned', { image });
    const signal = abortOnClose(stream);
    const id = parseImageId(image);
    if (id !== undefined && !(await isInEngine(id, signal))) await replicas.ensure(id, 'nearby', signal);
    await send(stream, image, signal);
  });
  peers.handleCall(imageExists, async ({ image }, { signal }) => ({
    exists: (await replicas.has(image)) || (await isInEngine(image, signal)),
  }));
  peers.handleStream(imageFetch, (stream, { image }) => send(stream, image, abortOnClose(stream)));
}

export interface ArchiveFetcher {
  readonly archives: ImageArchives;
  /** The local node's ID. */
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly log: Log;
}

/** Loads an image into the engine from one manager. Rejects only if `signal` aborts. */
export async function fetchWholeArchive(
  { nodeId, peers, archives, clock, log }: ArchiveFetcher,
  manager: NodeId,
  image: string,
  signal: AbortSignal,
): Promise<PeerFetchResult> {
  let hasStarted = false;
  async function* receive(): AsyncGenerator<Buffer> {
    const stream = await peers.open(manager, imageArchive, { image }, { signal });
    for await (const chunk of receiveBytes(stream, { clock, signal })) {
      hasStarted = true;
      yield chunk;
    }
  }
  try {
    await archives.loadImages(receive(), signal);
    log.info({ image, manager }, 'fetched image from a manager');
    return { isAvailable: true };
  } catch (error) {
    signal.throwIfAborted();
    const isNotFound = error instanceof RucheError && error.kind === 'notFound';
    const level = isNotFound ? 'debug' : 'warn';
    log[level]({ image, manager, reason: messageOf(error) }, 'failed to fetch image from a manager');
    if (error instanceof RucheError && error.code === 'image-transfer-failed')
      return { isAvailable: false, failure: error };
    // If the manager sent nothing, it may not have the image at all, so this is not a transfer failure.
    return hasStarted ? transferFailure({ from: manager, to: nodeId }, error) : { isAvailable: false };
  }
}
