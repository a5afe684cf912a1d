/**
 * Replaces the data of volumes in two steps, so that their tasks stop only for the second one.
 *
 * `stage` or `receiveStaged` fills a volume of its own, `NAME-staged-ID`. `swap` then renames the old directory into a
 * volume in the trash, and the staged one into its place. Both steps can be repeated after a crash.
 *
 * The receipt identifies the staged directory, so that a swap uses exactly the data that was verified.
 */

import { chmod, chown, mkdir, stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { messageOf, RucheError } from '../../base/index.ts';
import { normalizeTar } from '../../images/tar/index.ts';
import {
  type ExpectedVolume,
  keptVolumeName,
  normalPath,
  stagedVolumeName,
  type VolumeReference,
} from '../../model/index.ts';
import {
  execOutput,
  isEmptyHostDirectory,
  removeTree,
  requireResponsivePath,
  TOOL_ENVIRONMENT,
  undefinedIfNotFound,
} from '../../os/index.ts';
import { disposeOf } from '../copies/deletion.ts';
import type { NodeCopies } from '../copies/node-copies.ts';
import type { Replacement } from '../copies/volume-trash.ts';
import { failed, refused } from '../errors.ts';
import { isLost, isPooled, moveData, removePooledData, subvolumeOf } from '../pool/pooled-data.ts';
import {
  type AdoptionRequest,
  isReadOnlyPass,
  type RevertRequest,
  type Staging,
  type SwapRequest,
  type SwapResponse,
  type SyncRequest,
  type SyncResponse,
} from '../transport/operations.ts';
import { compare, unpack } from './archive.ts';
import {
  describeContainer,
  findDirectory,
  findTarget,
  type HostEngines,
  inspectUsers,
  removeEndedTasks,
  requireDirectory,
  reserveInPool,
} from './directories.ts';
import type { VolumeMarks } from './marks.ts';
import { digest, measure, receive } from './rsync.ts';
import { requireSpace, type SpaceLimits, watchSpace } from './space.ts';

type Input = AsyncIterable<Uint8Array>;

/** The marks of this node's volumes, and its trash. */
interface Bookkeeping {
  readonly marks: VolumeMarks;
  readonly copies: NodeCopies;
}

/** Returns a reference to a helper volume, such as a staged one. It has no stack label, so no operator can mount it. */
const unowned = (Name: string): VolumeReference => ({ Name, Labels: {} });
const stagedVolume = ({ volume, operationId }: Staging) => unowned(stagedVolumeName(volume.Name, operationId));
const keptVolume = ({ volume, operationId }: Staging) => unowned(keptVolumeName(volume.Name, operationId));
/**
 * Returns the name under which version 0.5 kept the data that a swap replaced. It is still needed, because a node can
 * be upgraded between a swap and its reversal.
 */
const keptByVersion05 = ({ volume, operationId }: Staging) =>
  unowned(`${volume.Name.slice(0, 230)}-before-${operationId.slice(0, 8)}`);

/** Unpacks an archive of about `sizeBytes` beside a volume, and syncs it. It replaces what an earlier attempt has staged. */
export async function stage(
  engines: HostEngines,
  limits: SpaceLimits,
  staging: Staging & { readonly sizeBytes: number },
  input: Input,
  signal: AbortSignal,
): Promise<void> {
  const directory = await createStaged(engines, limits, staging, signal);
  using space = watchSpace(limits, directory, signal);
  try {
    await unpack(directory, input, space.signal);
  } catch (error) {
    // A small disk can fill up between two checks, and tar then fails first.
    await requireSpace(limits, directory);
    throw error;
  }
  await syncFileSystem(directory, signal);
}

/**
 * Stages an empty volume, into which a dump of `sizeBytes` is loaded after the swap. Returns the receipt that `swap`
 * needs.
 */
export async function stageEmpty(
  engines: HostEngines,
  limits: SpaceLimits,
  staging: Staging & { readonly sizeBytes: number },
  signal: AbortSignal,
): Promise<string> {
  const directory = await createStaged(engines, limits, staging, signal);
  const current = await findTarget(engines, staging.volume, signal);
  // Copy the owner and the mode of the current directory. A job may have given the volume to the service's user, and
  // that job does not run again.
  if (current !== undefined && (await identityOf(current)) !== undefined) {
    const { uid, gid, mode } = await stat(current);
    await chown(directory, uid, gid);
    await chmod(directory, mode);
  }
  return await receiptOf(directory);
}

/** Stages a writable clone of the snapshot at a path, which copies no data. Returns the receipt that `swap` needs. */
export async function stageClone(
  engines: HostEngines,
  staging: Staging,
  snapshot: string,
  signal: AbortSignal,
): Promise<string> {
  // Check now that the swap would accept the volume, so that no task is stopped needlessly.
  await findTarget(engines, staging.volume, signal);
  const staged = stagedVolume(staging);
  await disposeOf('incomplete', () => engines.volumes.remove(staged.Name));
  await reserveInPool(engines, staged.Name, { snapshot });
  return await receiptOf(await createVolume(engines, staged, signal));
}

async function createStaged(
  engines: HostEngines,
  limits: SpaceLimits,
  staging: Staging & { readonly sizeBytes: number },
  signal: AbortSignal,
): Promise<string> {
  // Check now that the swap would accept the volume, so that the data is not transferred needlessly.
  await findTarget(engines, staging.volume, signal);
  const staged = stagedVolume(staging);
  await disposeOf('incomplete', () => engines.volumes.remove(staged.Name));
  if (staging.volume.IsPooled) await reserveInPool(engines, staged.Name, { sizeBytes: staging.sizeBytes });
  const directory = await createVolume(engines, staged, signal);
  await requireSpace(limits, directory, staging.sizeBytes);
  return directory;
}

/**
 * Unpacks a user's archive into a staged volume. The archive can be read only once, so it is checked while it is
 * unpacked. Returns the receipt that `swap` needs.
 */
export async function stageImport(
  engines: HostEngines,
  limits: SpaceLimits,
  staging: Staging & { readonly sizeBytes: number },
  input: Input,
  signal: AbortSignal,
): Promise<string> {
  await stage(engines, limits, staging, normalizeTar(input), signal);
  return await receiptOf(await requireDirectory(engines, stagedVolume(staging), signal));
}

export async function syncFileSystem(directory: string, signal: AbortSignal): Promise<void> {
  await execOutput('sync', ['--file-system', '--', directory], { env: TOOL_ENVIRONMENT, signal });
}

/** Runs the receiving end of rsync on the staged volume. It continues with what earlier passes have left there. */
export async function* receiveStaged(
  engines: HostEngines,
  limits: SpaceLimits,
  request: SyncRequest,
  input: Input,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, SyncResponse> {
  const { pass, sizeBytes } = request;
  // A volume that the swap would refuse is not worth the transfer.
  await findTarget(engines, request.volume, signal);
  const staged = stagedVolume(request);
  if (pass === 'live' && request.volume.IsPooled)
    await reserveInPool(engines, staged.Name, { sizeBytes: sizeBytes ?? 0 });
  const directory = await (pass === 'live' ? createVolume : requireDirectory)(engines, staged, signal);
  if (sizeBytes !== undefined) await requireSpace(limits, directory, sizeBytes - (await measure(directory, signal)));
  // A verification writes nothing, so the data of the previous run can be flushed to disk at the same time.
  const earlySync = isReadOnlyPass(pass) ? Promise.allSettled([syncFileSystem(directory, signal)]) : undefined;
  using space = isReadOnlyPass(pass) ? undefined : watchSpace(limits, directory, signal);
  const difference = yield* receive(directory, pass, input, space?.signal ?? signal);
  if (difference !== undefined) return { difference };
  const [synced] = (await earlySync) ?? [];
  if (synced?.status === 'rejected') throw synced.reason;
  // Flush while the tasks still run, so that little remains to be written while they are stopped.
  if (pass === 'live') await syncFileSystem(directory, signal);
  return { receipt: await receiptOf(directory) };
}

export async function digestStaged(engines: HostEngines, staging: Staging, signal: AbortSignal): Promise<string> {
  return await digest(await requireDirectory(engines, stagedVolume(staging), signal), signal);
}

/** Compares the staged files with an archive. Returns the receipt that `swap` needs. */
export async function verify(
  engines: HostEngines,
  staging: Staging,
  input: Input,
  signal: AbortSignal,
): Promise<string> {
  const directory = await requireDirectory(engines, stagedVolume(staging), signal);
  await compare(directory, input, signal);
  return await receiptOf(directory);
}

export async function receiptOf(directory: string): Promise<string> {
  const receipt = await identityOf(directory);
  if (receipt === undefined) throw failed('the staged data has disappeared');
  return receipt;
}

/** Deletes the staged volume, and the empty one that `revert` has left. */
export async function discard(engines: HostEngines, staging: Staging, signal: AbortSignal): Promise<void> {
  await disposeOf('incomplete', () => engines.volumes.remove(stagedVolume(staging).Name));
  const { Name } = keptVolume(staging);
  if ((await engines.engine.findVolume(Name, signal)) === undefined) return;
  if (!(await hasData(await requireDirectory(engines, keptVolume(staging), signal))))
    await disposeOf('empty', () => engines.volumes.remove(Name));
}

/**
 * Puts back the data that a swap has replaced, and deletes what was written since. A volume that had no data is removed. The kept volume
 * stays as an empty one, by which a repeated call knows that the data in place is the previous data.
 */
export async function revert(
  engines: HostEngines,
  { marks, copies }: Bookkeeping,
  { operationId, volumes, keptVolumes }: RevertRequest,
  signal: AbortSignal,
): Promise<void> {
  for (const volume of volumes) {
    const candidates = [keptVolume({ operationId, volume }), keptByVersion05({ operationId, volume })];
    const kept = candidates.find(({ Name }) => keptVolumes.includes(Name));
    if (kept === undefined) {
      await removeEndedTasks(engines, volume.Name, signal);
      await disposeOf('incomplete', () => engines.volumes.remove(volume.Name));
      await marks.forget(volume.Name, signal);
      continue;
    }
    const previous = await requireDirectory(engines, kept, signal);
    if (await hasData(previous)) {
      await requireUnused(engines, volume.Name, signal);
      const directory = (await findDirectory(engines, volume, signal)) ?? (await createVolume(engines, volume, signal));
      // Delete the new data before writing anything, because the disk may be full.
      await disposeOf('incomplete', async () => {
        if (engines.pool !== undefined) await removePooledData(engines.pool, directory);
        await removeTree(directory);
      });
      await moveData(engines.pool, previous, directory);
    }
    await mkdir(previous, { recursive: true });
    await marks.protect(volume.Name, signal);
    await copies.releaseReplaced(kept.Name);
  }
}

async function requireUnused(engines: HostEngines, name: string, signal: AbortSignal): Promise<void> {
  const running = (await inspectUsers(engines, name, 'all', signal)).find(({ State }) => State.Running);
  if (running !== undefined) throw refused(`${describeContainer(running)} still uses volume ${name}`);
}

/** One volume of a swap, as it was found. */
interface Found extends Staging {
  readonly receipt: string;
  /** Undefined if the volume does not exist. */
  readonly directory: string | undefined;
  /**
   * Identifies the volume's directory. It is undefined if there is none, because an earlier attempt was interrupted
   * between its two renames.
   */
  readonly identity: string | undefined;
  /** Whether the directory is a link into a btrfs pool that is gone. It then has no identity either. */
  readonly isDataLost: boolean;
}

/** Puts the staged data of all volumes in place. It returns a refusal only if neither this attempt nor an earlier one has changed any. */
export async function swap(
  engines: HostEngines,
  { marks, copies }: Bookkeeping,
  request: SwapRequest,
  signal: AbortSignal,
): Promise<SwapResponse> {
  const { operationId } = request;
  const found: Found[] = [];
  const isDone = ({ identity, receipt }: Found) => identity === receipt;
  const hasChanged = (one: Found) =>
    isDone(one) || (one.directory !== undefined && one.identity === undefined && !one.isDataLost);
  try {
    for (const { volume, receipt } of request.volumes) {
      const directory = await findTarget(engines, volume, signal);
      const isDataLost = directory !== undefined && (await isLost(engines.pool, directory));
      found.push({ operationId, volume, receipt, directory, identity: await identityOf(directory), isDataLost });
    }
    for (const one of found) if (!isDone(one)) await checkSwap(engines, one, signal);
    // Remove the containers of old tasks, because the embedded engine fills an empty volume from the image only for its
    // first container.
    if (request.startsEmpty) for (const { volume } of found) await removeEndedTasks(engines, volume.Name, signal);
  } catch (error) {
    const isRefused = error instanceof RucheError && error.code === 'volume-operation-refused';
    if (isRefused && !found.some(hasChanged)) return { refusal: messageOf(error) };
    throw error;
  }
  signal.throwIfAborted();
  // From here on, a lost connection must not leave the volumes half replaced.
  const never = new AbortController().signal;
  const trashReplaced = copies.startReplacement(operationId);
  const heldBy = request.isRevertible ? operationId : undefined;
  for (const one of found.filter((each) => !isDone(each))) {
    await swapOne(engines, one, (replacement) => trashReplaced(one.volume.Name, { ...replacement, heldBy }), never);
    await marks.protect(one.volume.Name, never);
  }
  const keptVolumes: string[] = [];
  for (const one of found) {
    await discard(engines, one, never);
    const { Name } = keptVolume(one);
    if ((await engines.engine.findVolume(Name, never)) !== undefined) keptVolumes.push(Name);
  }
  return { keptVolumes };
}

/** Empties a volume for a new record, and moves its files to the trash. A volume that is already marked with that record stays as it is. */
export async function setAside(
  engines: HostEngines,
  limits: SpaceLimits,
  { marks, copies }: Bookkeeping,
  expectedVolume: ExpectedVolume,
  signal: AbortSignal,
): Promise<void> {
  const { ID: operationId, Name, IsPooled } = expectedVolume;
  const found = await engines.engine.findVolume(Name, signal);
  if (found === undefined || (await marks.markOf(Name, signal))?.ID === expectedVolume.ID) return;
  const volume = { Name, Labels: found.labels ?? {}, ...(IsPooled && { IsPooled }) };
  const receipt = await stageEmpty(engines, limits, { operationId, volume, sizeBytes: 0 }, signal);
  const request = { operationId, volumes: [{ volume, receipt }], startsEmpty: true };
  const result = await swap(engines, { marks, copies }, request, signal);
  if ('refusal' in result) throw refused(result.refusal);
  await marks.check({ ...expectedVolume, State: 'unmarked' }, signal);
}

async function checkSwap(engines: HostEngines, one: Found, signal: AbortSignal): Promise<void> {
  const { Name } = one.volume;
  const staged = await findDirectory(engines, stagedVolume(one), signal);
  if (staged === undefined || (await identityOf(staged)) !== one.receipt)
    throw refused(`volume ${stagedVolume(one).Name}, which had the new data, was removed`);
  await requireUnused(engines, Name, signal);
  if (one.directory === undefined || one.identity === undefined) return;
  if (!(await isPooled(one.directory)) && (await stat(one.directory)).dev !== (await stat(dirname(staged))).dev)
    throw refused(`another file system is mounted on the directory of volume ${Name}`);
  const kept = await findDirectory(engines, keptVolume(one), signal);
  if (kept !== undefined && (await hasData(kept)) && (await hasData(one.directory)))
    throw refused(`volume ${keptVolume(one).Name} already exists`);
}

async function swapOne(
  engines: HostEngines,
  one: Found,
  trashReplaced: (replacement: Omit<Replacement, 'heldBy'>) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const staged = await requireDirectory(engines, stagedVolume(one), signal);
  const directory = one.directory ?? (await createVolume(engines, one.volume, signal));
  const replaced = await subvolumeOf(directory);
  // Clear any report of a failed snapshot of the replaced data. No later snapshot of it would do so.
  if (replaced !== undefined) engines.pool?.snapshots.failures.delete(replaced);
  const kept = keptVolume(one);
  await trashReplaced({
    keptName: kept.Name,
    moveData: async () => moveData(engines.pool, directory, await requireDirectory(engines, kept, signal)),
  });
  await moveData(engines.pool, staged, directory);
  // An engine expects the directory of a volume that it removes.
  await mkdir(staged);
}

/**
 * Moves the directory of a container's anonymous volume into a named volume, because engines delete an anonymous one with its container. A
 * running container keeps writing to the same files, since a mount follows its directory. It can be repeated.
 *
 * @returns Whether the container has an anonymous volume at that path.
 */
export async function adoptAnonymous(
  engines: HostEngines,
  { containerId, path, volume, isDryRun }: AdoptionRequest,
  signal: AbortSignal,
): Promise<boolean> {
  const container = await engines.volumes.findContainer(containerId);
  const { Name = '' } = container?.Mounts.find(({ Destination = '' }) => normalPath(Destination) === path) ?? {};
  if (!isAnonymousName(Name)) return false;
  const source = await requireDirectory(engines, { Name, Labels: {} }, signal);
  const existing = await findDirectory(engines, volume, signal);
  if (existing !== undefined && (await hasData(existing))) {
    if (!(await hasData(source))) return true;
    throw refused(
      `both volume ${volume.Name} and the anonymous volume ${Name} have data for ${path}; mount the one to keep by its name`,
    );
  }
  // An earlier attempt may have moved an empty directory, which the container still has mounted.
  if (isDryRun || (existing !== undefined && !(await hasData(source)))) return true;
  await moveData(engines.pool, source, existing ?? (await createVolume(engines, volume, signal)));
  await mkdir(source);
  return true;
}

/** Reports whether an engine has chosen the name of a volume. */
export function isAnonymousName(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}

/** Creates a volume unless it exists, and returns its directory. */
export async function createVolume(
  engines: HostEngines,
  volume: VolumeReference,
  signal: AbortSignal,
): Promise<string> {
  await engines.volumes.create(volume.Name, volume.Labels);
  const directory = await requireDirectory(engines, volume, signal);
  if ((await identityOf(directory)) === undefined)
    throw refused(`the daemon cannot see ${directory}, so the engine must be in a container or on another machine`);
  return directory;
}

export async function hasData(directory: string): Promise<boolean> {
  return (await identityOf(directory)) !== undefined && !(await isEmptyHostDirectory(directory));
}

/** Returns a text that identifies a directory even after a rename or a reboot, or `undefined` if it does not exist. */
export async function identityOf(directory: string | undefined): Promise<string | undefined> {
  if (directory === undefined) return undefined;
  // An administrator may have mounted a file share on a directory outside the pool.
  if (!(await isPooled(directory))) await requireResponsivePath(directory);
  return await identityOfOwnDirectory(directory);
}

/**
 * Returns a text that identifies a directory on the daemon's own disk, or `undefined` if it does not exist. It starts
 * no program to guard against a hanging file share.
 */
export async function identityOfOwnDirectory(directory: string): Promise<string | undefined> {
  const stats = await stat(directory, { bigint: true }).catch(undefinedIfNotFound);
  if (stats === undefined) return undefined;
  const inode = `${stats.ino}-${stats.birthtimeNs}`;
  // For a volume in the pool, include its subvolume. A clone of a snapshot has the same inode numbers and birth times
  // as its original.
  const subvolume = await subvolumeOf(directory);
  return subvolume === undefined ? inode : `${inode}-${basename(subvolume)}`;
}
