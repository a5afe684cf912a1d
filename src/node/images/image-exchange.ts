import { messageOf, RucheError, Semaphore } from '../../base/index.ts';
import { engineError, type Fetched, imageIdOf } from '../../engine/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import { imageArchive, imageById, imageHeld, type Peers, rpcError, type Stream } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';
import type { Log } from '../context.ts';
import { nodeError } from '../errors.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import { type ImageSearch, notBrought } from './image-search.ts';

/** Archives that go out at the same time: what waits to be sent of each is in memory. */
const MAX_SENT_AT_ONCE = 8;

type ImageKeeper = Pick<NodeEngine, 'engine' | 'archives'>;
type Search = Pick<ImageSearch, 'bring'>;
type TaskView = Pick<View, 'tasksOfNode' | 'template'>;
export type TaskKeeper = Pick<Manager, 'readBarrier'> & { view(): TaskView };

/**
 * Gives other nodes what no registry has: images that people built or loaded on a machine of the cluster. A worker gets those of its own tasks
 * from managers, which look among the workers for what they lack. `manager` gives nothing on a worker.
 */
export function serveImages(
  peers: Peers,
  { engine, archives, search }: ImageKeeper & { readonly search: Search },
  manager: () => TaskKeeper | undefined,
): void {
  const sending = new Semaphore(MAX_SENT_AT_ONCE);
  const send = async (stream: Stream<Uint8Array, undefined>, image: string, signal: AbortSignal): Promise<void> => {
    const found = await engine.findImage(image, signal);
    if (found === undefined) throw engineError('image-unknown', { name: image });
    if (found.repoDigests.length > 0) throw nodeError('image-from-registry', { image });
    await sending.run(async () => {
      for await (const piece of archives.saveImage(image, signal)) await stream.send(piece);
    }, signal);
    stream.end();
  };
  peers.accept(imageArchive, async (stream, { image }, { from: { caller, nodeId } }) => {
    const own = manager();
    if (own === undefined) throw replicationError('manager-starting');
    if (caller !== 'manager' && (nodeId === undefined || !(await isNeeded(own, nodeId, image))))
      throw nodeError('image-not-assigned', { image });
    const signal = whileOpen(stream);
    const id = imageIdOf(image);
    if (id !== undefined && (await engine.findImage(id, signal)) === undefined) {
      const { failure } = await search.bring(id);
      if (failure !== undefined) throw failure;
    }
    await send(stream, image, signal);
  });
  peers.answer(imageHeld, async ({ image }, { signal }) => ({
    isHeld: (await engine.findImage(image, signal))?.repoDigests.length === 0,
  }));
  peers.accept(imageById, (stream, { image }) => send(stream, image, whileOpen(stream)));
}

function whileOpen(stream: Stream<Uint8Array, undefined>): AbortSignal {
  const reading = new AbortController();
  stream.closed.then((why) => reading.abort(why ?? rpcError('stream-ended', { name: imageArchive.name })));
  return reading.signal;
}

/** The node may have its task from a manager that is ahead of this one. */
async function isNeeded(own: TaskKeeper, nodeId: NodeId, image: string): Promise<boolean> {
  if (isAssigned(own.view(), nodeId, image)) return true;
  await own.readBarrier();
  return isAssigned(own.view(), nodeId, image);
}

function isAssigned(store: TaskView, nodeId: NodeId, image: string): boolean {
  for (const { ServiceID, Internal } of store.tasksOfNode(nodeId))
    if (store.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec?.Image === image) return true;
  return false;
}

interface Fetcher extends Pick<ImageKeeper, 'archives'> {
  /** Of this node. */
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly log: Log;
  readonly search: Search;
}

/** Brings an image here from the first of these managers that has or finds it, else from this node's own workers. */
export async function fetchImage(
  fetcher: Fetcher,
  managers: readonly NodeId[],
  image: string,
  signal: AbortSignal,
): Promise<Fetched> {
  let failure: Error | undefined;
  for (const manager of managers) {
    const fetched = await fetchFrom(fetcher, manager, image, signal);
    if (fetched.isHere) return fetched;
    failure = fetched.failure ?? failure;
  }
  const id = imageIdOf(image);
  const found = id === undefined ? undefined : await unlessAborted(fetcher.search.bring(id), signal);
  return found?.isHere === true ? found : { isHere: false, failure: found?.failure ?? failure };
}

async function fetchFrom(
  { nodeId, peers, archives, log }: Fetcher,
  manager: NodeId,
  image: string,
  signal: AbortSignal,
): Promise<Fetched> {
  let stream: Stream<undefined, Uint8Array> | undefined;
  const giveUp = (): void => stream?.reset(rpcError('stream-ended', { name: imageArchive.name }));
  try {
    stream = await peers.open(manager, imageArchive, { image }, { signal });
    signal.addEventListener('abort', giveUp, { once: true });
    await archives.loadImages(stream, signal);
    stream.end();
    log.info({ image, manager }, 'image brought from a manager');
    return { isHere: true };
  } catch (error) {
    signal.throwIfAborted();
    const isAbsent = error instanceof RucheError && error.kind === 'notFound';
    log[isAbsent ? 'debug' : 'warn']({ image, manager, reason: messageOf(error) }, 'image not brought from a manager');
    if (error instanceof RucheError && error.code === 'image-not-brought') return { isHere: false, failure: error };
    // Of a manager that sent nothing it is not known that it has the image.
    return (stream?.arrivedBytes ?? 0) > 0 ? notBrought({ from: manager, to: nodeId }, error) : { isHere: false };
  } finally {
    signal.removeEventListener('abort', giveUp);
    giveUp();
  }
}

/** The search is others' as well, and goes on. */
function unlessAborted(search: Promise<Fetched>, signal: AbortSignal): Promise<Fetched> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    search.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}
