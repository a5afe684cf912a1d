/**
 * Replaces the data of volumes in two steps, so that their tasks stop only for the second one.
 *
 * `stage` or `receiveStaged` fills a volume of its own, `NAME-staged-ID`. `swap` then renames the old directory into the volume
 * `NAME-before-ID`, and the staged one into its place. Nothing deletes the old data. Both steps can be repeated after a crash.
 */
import { mkdir, rename, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, RucheError } from '../../base/index.ts';
import { validateTar } from '../../images/tar/index.ts';
import { normalPath, type VolumeReference } from '../../model/index.ts';
import {
  execOutput,
  isEmptyHostDirectory,
  requireResponsivePath,
  syncDirectory,
  TOOL_ENVIRONMENT,
  undefinedIfNotFound,
} from '../../os/index.ts';
import { failed, refused } from '../errors.ts';
import {
  type AdoptionRequest,
  isReadOnlyPass,
  type Staging,
  type SwapRequest,
  type SwapResponse,
  type SyncRequest,
  type SyncResponse,
} from '../transport/operations.ts';
import { compare, unpack } from './archive.ts';
import { findDirectory, type HostEngines, inspectUsers, requireDirectory } from './directories.ts';
import type { VolumeMarks } from './marks.ts';
import { digest, measure, receive } from './rsync.ts';
import { requireSpace, type SpaceLimits, watchSpace } from './space.ts';

type Input = AsyncIterable<Uint8Array>;

const derivedName = ({ volume, operationId }: Staging, role: string) =>
  `${volume.Name.slice(0, 230)}-${role}-${operationId.slice(0, 8)}`;
/** It has no stack label, so no operator can mount it. */
const stagedVolume = (staging: Staging): VolumeReference => ({ Name: derivedName(staging, 'staged'), Labels: {} });
const keptVolume = (staging: Staging): VolumeReference => ({ ...staging.volume, Name: derivedName(staging, 'before') });

/** Unpacks an archive of about `sizeBytes` beside a volume, and syncs it. It replaces what an earlier attempt has staged. */
export async function stage(
  engines: HostEngines,
  limits: SpaceLimits,
  staging: Staging & { readonly sizeBytes: number },
  input: Input,
  signal: AbortSignal,
): Promise<void> {
  // A volume that the swap would refuse is not worth the transfer.
  await findDirectory(engines, staging.volume, signal);
  const staged = stagedVolume(staging);
  await engines.volumes.remove(staged.Name);
  const directory = await create(engines, staged, signal);
  await requireSpace(limits, directory, staging.sizeBytes);
  using space = watchSpace(limits, directory, signal);
  await unpack(directory, input, space.signal);
  await syncFileSystem(directory, signal);
}

/** Like `stage`, for a user's archive, which can be read only once. Returns the receipt that `swap` needs. */
export async function stageImport(
  engines: HostEngines,
  limits: SpaceLimits,
  staging: Staging & { readonly sizeBytes: number },
  input: Input,
  signal: AbortSignal,
): Promise<string> {
  await stage(engines, limits, staging, validateTar(input), signal);
  return await receiptOf(await requireDirectory(engines, stagedVolume(staging), signal));
}

async function syncFileSystem(directory: string, signal: AbortSignal): Promise<void> {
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
  await findDirectory(engines, request.volume, signal);
  const staged = stagedVolume(request);
  const directory = await (pass === 'live' ? create : requireDirectory)(engines, staged, signal);
  if (sizeBytes !== undefined) await requireSpace(limits, directory, sizeBytes - (await measure(directory, signal)));
  // A verification writes nothing, so the sync of the previous pass can overlap with it.
  const earlySync = isReadOnlyPass(pass) ? Promise.allSettled([syncFileSystem(directory, signal)]) : undefined;
  using space = isReadOnlyPass(pass) ? undefined : watchSpace(limits, directory, signal);
  const difference = yield* receive(directory, pass, input, space?.signal ?? signal);
  if (difference !== undefined) return { difference };
  const [synced] = (await earlySync) ?? [];
  if (synced?.status === 'rejected') throw synced.reason;
  // This keeps the bulk of the writes out of the time in which the tasks are stopped.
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

async function receiptOf(directory: string): Promise<string> {
  const receipt = await identityOf(directory);
  if (receipt === undefined) throw failed('the staged data has disappeared');
  return receipt;
}

export function discard(engines: HostEngines, staging: Staging): Promise<void> {
  return engines.volumes.remove(stagedVolume(staging).Name);
}

/** One volume of a swap, as it was found. */
interface Found extends Staging {
  readonly receipt: string;
  /** Undefined if the volume does not exist. */
  readonly directory: string | undefined;
  /** Undefined if the volume has no directory, because an earlier attempt ended between its two renames. */
  readonly identity: string | undefined;
}

/** Puts the staged data of all volumes in place. It returns a refusal only if neither this attempt nor an earlier one has changed any. */
export async function swap(
  engines: HostEngines,
  marks: VolumeMarks,
  request: SwapRequest,
  signal: AbortSignal,
): Promise<SwapResponse> {
  const { operationId } = request;
  const found: Found[] = [];
  const isDone = ({ identity, receipt }: Found) => identity === receipt;
  const hasChanged = (one: Found) => isDone(one) || (one.directory !== undefined && one.identity === undefined);
  try {
    for (const { volume, receipt } of request.volumes) {
      const directory = await findDirectory(engines, volume, signal);
      found.push({ operationId, volume, receipt, directory, identity: await identityOf(directory) });
    }
    for (const one of found) if (!isDone(one)) await checkSwap(engines, one, signal);
  } catch (error) {
    const isRefused = error instanceof RucheError && error.code === 'volume-operation-refused';
    if (isRefused && !found.some(hasChanged)) return { refusal: messageOf(error) };
    throw error;
  }
  signal.throwIfAborted();
  // From here on, a lost connection must not leave the volumes half replaced.
  const never = new AbortController().signal;
  for (const one of found.filter((each) => !isDone(each))) {
    // If the swap is abandoned halfway, no task takes the result for the data that it knows.
    await marks.forget(one.volume.Name, never);
    await swapOne(engines, one, never);
    await marks.protect(one.volume.Name, never);
  }
  const keptVolumes: string[] = [];
  for (const one of found) {
    await discard(engines, one);
    const { Name } = keptVolume(one);
    if ((await engines.engine.findVolume(Name, never)) === undefined) continue;
    // It can be the only copy of what a mistaken import or restore has replaced.
    await marks.protect(Name, never);
    keptVolumes.push(Name);
  }
  return { keptVolumes };
}

async function checkSwap(engines: HostEngines, one: Found, signal: AbortSignal): Promise<void> {
  const { Name } = one.volume;
  const staged = await findDirectory(engines, stagedVolume(one), signal);
  if (staged === undefined || (await identityOf(staged)) !== one.receipt)
    throw refused(`volume ${stagedVolume(one).Name}, which had the new data, was removed`);
  const running = (await inspectUsers(engines, Name, 'all', signal)).find(({ State }) => State.Running);
  if (running !== undefined) throw refused(`container ${running.Name.slice(1)} still uses volume ${Name}`);
  if (one.directory === undefined || one.identity === undefined) return;
  if ((await stat(one.directory)).dev !== (await stat(staged)).dev)
    throw refused(`another file system is mounted on the directory of volume ${Name}`);
  const kept = await findDirectory(engines, keptVolume(one), signal);
  if (kept !== undefined && !(await isEmptyHostDirectory(kept)) && (await hasData(one.directory)))
    throw refused(`volume ${keptVolume(one).Name} already exists`);
}

/** A rename replaces an empty directory atomically, and each new volume has one. */
async function swapOne(engines: HostEngines, one: Found, signal: AbortSignal): Promise<void> {
  const staged = await requireDirectory(engines, stagedVolume(one), signal);
  const directory = one.directory ?? (await create(engines, one.volume, signal));
  if (await hasData(directory)) await renameDurably(directory, await create(engines, keptVolume(one), signal));
  await renameDurably(staged, directory);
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
  if (!/^[0-9a-f]{64}$/.test(Name)) return false;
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
  await renameDurably(source, existing ?? (await create(engines, volume, signal)));
  await mkdir(source);
  return true;
}

async function renameDurably(from: string, to: string): Promise<void> {
  await rename(from, to);
  for (const path of [to, from]) await syncDirectory(dirname(path));
}

async function create(engines: HostEngines, volume: VolumeReference, signal: AbortSignal): Promise<string> {
  await engines.volumes.create(volume.Name, volume.Labels);
  const directory = await requireDirectory(engines, volume, signal);
  if ((await identityOf(directory)) === undefined)
    throw refused(`the daemon cannot see ${directory}, so the engine must be in a container or on another machine`);
  return directory;
}

async function hasData(directory: string): Promise<boolean> {
  return (await identityOf(directory)) !== undefined && !(await isEmptyHostDirectory(directory));
}

/** Returns a text that identifies a directory even after a rename or a reboot, or `undefined` if it does not exist. */
export async function identityOf(directory: string | undefined): Promise<string | undefined> {
  if (directory === undefined) return undefined;
  // An administrator may have mounted a file share on the directory.
  await requireResponsivePath(directory);
  const stats = await stat(directory, { bigint: true }).catch(undefinedIfNotFound);
  return stats && `${stats.ino}-${stats.birthtimeNs}`;
}
