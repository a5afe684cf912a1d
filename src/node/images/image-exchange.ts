import { messageOf, RucheError, Semaphore } from '../../base/index.ts';
import { type PeerFetchResult, parseImageId } from '../../engine/index.ts';
import { imageError } from '../../images/index.ts';
import type { Manager } from '../../manager/index.ts';
import { type NodeId, pinOf } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { imageArchive, imageExists, imageFetch, type Peers, rpcError, type Stream } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';
import type { Log } from '../context.ts';
import { nodeError } from '../errors.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import { type ImageSearch, transferFailure } from './image-search.ts';

/** Limits concurrent outgoing archives, because each one buffers unsent data in memory. */
const MAX_CONCURRENT_SENDS = 8;

type ImageBackend = Pick<NodeEngine, 'engine' | 'archives'>;
type Search = Pick<ImageSearch, 'fetch'>;
type TaskView = Pick<View, 'tasksOfNode' | 'template'>;
export type TaskSource = Pick<Manager, 'readBarrier'> & { view(): TaskView };

/**
 * Serves images that are not in any registry, because they were built or loaded on a cluster node.
 *
 * A worker may fetch only the images of its own tasks, and only from managers. A manager that does not have an image
 * searches the workers for it. On a worker, `manager` returns `undefined`.
 */
export function serveImages(
  peers: Peers,
  { engine, archives, search }: ImageBackend & { readonly search: Search },
  manager: () => TaskSource | undefined,
): void {
  const sending = new Semaphore(MAX_CONCURRENT_SENDS);
  const send = async (
    stream: Stream<Uint8Array, undefined>,
    image: string,
    signal: AbortSignal,
    isPinned = false,
  ): Promise<void> => {
    const found = await engine.findImage(image, signal);
    if (found === undefined) throw imageError('image-unknown', { name: image });
    // A pinned image may have been pushed since, or it may be a pulled image under a new name.
    if (found.repoDigests.length > 0 && !isPinned) throw nodeError('image-from-registry', { image });
    await sending.run(async () => {
      for await (const chunk of archives.saveImage(image, signal)) await stream.send(chunk);
    }, signal);
    stream.end();
  };
  peers.handleStream(imageArchive, async (stream, { image }, { from: { caller, nodeId } }) => {
    const localManager = manager();
    if (localManager === undefined) throw replicationError('manager-starting');
    if (caller !== 'manager' && (nodeId === undefined || !(await isNeeded(localManager, nodeId, image))))
      throw nodeError('image-not-assigned', { image });
    const signal = abortOnClose(stream);
    const id = parseImageId(image);
    if (id !== undefined && (await engine.findImage(id, signal)) === undefined) {
      const { failure } = await search.fetch(id);
      if (failure !== undefined) throw failure;
    }
    await send(stream, image, signal, nodeId !== undefined && isPinnedOnNode(localManager.view(), nodeId, image));
  });
  peers.handleCall(imageExists, async ({ image }, { signal }) => ({
    exists: (await engine.findImage(image, signal))?.repoDigests.length === 0,
  }));
  peers.handleStream(imageFetch, (stream, { image }) => send(stream, image, abortOnClose(stream)));
}

function abortOnClose(stream: Stream<Uint8Array, undefined>): AbortSignal {
  const controller = new AbortController();
  stream.closed.then((reason) => controller.abort(reason ?? rpcError('stream-ended', { name: imageArchive.name })));
  return controller.signal;
}

/** Checks again after a read barrier, because a manager that is ahead of this one may have assigned the task. */
async function isNeeded(localManager: TaskSource, nodeId: NodeId, image: string): Promise<boolean> {
  if (isAssigned(localManager.view(), nodeId, image)) return true;
  await localManager.readBarrier();
  return isAssigned(localManager.view(), nodeId, image);
}

function isAssigned(store: TaskView, nodeId: NodeId, image: string): boolean {
  for (const { ServiceID, Internal } of store.tasksOfNode(nodeId))
    if (store.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec?.Image === image) return true;
  return isPinnedOnNode(store, nodeId, image);
}

function isPinnedOnNode(store: TaskView, nodeId: NodeId, imageId: string): boolean {
  for (const { ServiceID, Internal } of store.tasksOfNode(nodeId)) {
    const pin = pinOf(store.template(ServiceID, Internal.SpecVersion)?.Image);
    if (pin?.Source === 'cluster' && pin.Images.some(({ ID }) => ID === imageId)) return true;
  }
  return false;
}

interface Fetcher extends Pick<ImageBackend, 'archives'> {
  /** The local node's ID. */
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly log: Log;
  readonly search: Search;
}

/**
 * Fetches an image from the first of these managers that has it or can find it. If none does and this node is a
 * manager, it searches its own workers.
 */
export async function fetchImage(
  fetcher: Fetcher,
  managers: readonly NodeId[],
  image: string,
  signal: AbortSignal,
): Promise<PeerFetchResult> {
  let failure: Error | undefined;
  for (const manager of managers) {
    const fetched = await fetchFrom(fetcher, manager, image, signal);
    if (fetched.isAvailable) return fetched;
    failure = fetched.failure ?? failure;
  }
  const id = parseImageId(image);
  const found = id === undefined ? undefined : await unlessAborted(fetcher.search.fetch(id), signal);
  return found?.isAvailable === true ? found : { isAvailable: false, failure: found?.failure ?? failure };
}

async function fetchFrom(
  { nodeId, peers, archives, log }: Fetcher,
  manager: NodeId,
  image: string,
  signal: AbortSignal,
): Promise<PeerFetchResult> {
  let stream: Stream<undefined, Uint8Array> | undefined;
  const resetStream = (): void => stream?.reset(rpcError('stream-ended', { name: imageArchive.name }));
  try {
    stream = await peers.open(manager, imageArchive, { image }, { signal });
    signal.addEventListener('abort', resetStream, { once: true });
    await archives.loadImages(stream, signal);
    stream.end();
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
    return (stream?.receivedBytes ?? 0) > 0
      ? transferFailure({ from: manager, to: nodeId }, error)
      : { isAvailable: false };
  } finally {
    signal.removeEventListener('abort', resetStream);
    resetStream();
  }
}

/** Stops waiting on abort, but does not cancel the search, which other callers may share. */
function unlessAborted(search: Promise<PeerFetchResult>, signal: AbortSignal): Promise<PeerFetchResult> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    search.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}
