/** Copies files out of a container. Its contents are not trusted. */
import { cp, lstat, mkdtemp, realpath, rename, rm, stat, unlink } from 'node:fs/promises';
import { dirname, join, posix, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { type DaemonAddress, readContainerPath, statContainerPath } from '../../../../client/index.ts';
import { normalizeTar, type TarHeader } from '../../../../images/tar/index.ts';
import { undefinedIfNotFound } from '../../../../os/index.ts';
import { saveExport } from '../../../backups/volume/export-destination.ts';
import { withByteProgress } from '../../../shared/volumes/output.ts';
import { taskCliError } from '../errors.ts';
import type { CopyFlags } from './flags.ts';

const PERMISSION_BITS = 0o777;
const OWNER_ACCESS = { directory: 0o700, other: 0o400 };

/** Follows the rules of `docker cp`. A source that ends with `/.` stands for the contents of a directory. */
export async function download(
  daemon: DaemonAddress,
  container: string,
  source: string,
  destination: string,
  { followLink }: CopyFlags,
): Promise<void> {
  const written = posix.resolve(source);
  const info = await statContainerPath(daemon, container, written);
  if (info === undefined) throw taskCliError('copy-refused', { reason: `the task has no ${written}` });
  const follows = followLink || /\/\.?$/.test(source);
  const path = follows && info.linkTarget !== '' ? posix.resolve(info.linkTarget) : written;
  const interrupted = new AbortController();
  const open = () => readContainerPath(daemon, container, path, interrupted.signal);
  if (destination === '-') return await pipeline(await open(), process.stdout, { end: false });

  if (path === '/')
    throw taskCliError('copy-refused', {
      reason: 'the root directory can only be a tar archive; use - as the destination',
    });
  const existing = await stat(destination).catch(undefinedIfNotFound);
  const isIntoDirectory = existing?.isDirectory() === true;
  if (existing !== undefined && !isIntoDirectory && !existing.isFile())
    throw taskCliError('copy-refused', { reason: `${destination} is neither a file nor a directory` });
  const local = isIntoDirectory ? await realpath(destination) : resolve(destination);
  const parent = isIntoDirectory ? local : dirname(local);
  const lacksDirectory = !isIntoDirectory && destination.endsWith('/') && !info.isDirectory;
  if (lacksDirectory || (await stat(parent).catch(undefinedIfNotFound)) === undefined)
    throw taskCliError('copy-refused', {
      reason: `the directory ${lacksDirectory ? destination : parent} does not exist`,
    });
  const target = isIntoDirectory && !source.endsWith('/.') ? join(parent, posix.basename(written)) : local;

  // Nothing at the destination changes until the whole archive has arrived.
  const temporary = await mkdtemp(join(parent, '.ruche-cp-'));
  const interrupt = () => interrupted.abort(taskCliError('copy-refused', { reason: 'the copy was interrupted' }));
  process.once('SIGINT', interrupt);
  try {
    const unpacked = join(temporary, 'files');
    const archive = normalizeTar(withByteProgress('Received', await open()), asOwnFile);
    await saveExport(unpacked, archive, interrupted.signal);
    await moveOrMerge(join(unpacked, posix.basename(path)), target);
  } finally {
    process.off('SIGINT', interrupt);
    await rm(temporary, { recursive: true, force: true });
  }
}

/** Puts files in their place. If nothing is there yet, that takes one step, however many they are. */
async function moveOrMerge(source: string, target: string): Promise<void> {
  if ((await lstat(target).catch(undefinedIfNotFound)) === undefined) return await rename(source, target);
  await cp(source, target, {
    recursive: true,
    verbatimSymlinks: true,
    preserveTimestamps: true,
    filter: makeRoomForLink,
  });
}

/** `cp` cannot replace a file with a link, and it would look up a container's link on this machine to replace another one. */
async function makeRoomForLink(source: string, destination: string): Promise<true> {
  if (!(await lstat(source)).isSymbolicLink()) return true;
  const existing = await lstat(destination).catch(undefinedIfNotFound);
  if (existing !== undefined && !existing.isDirectory()) await unlink(destination);
  return true;
}

/** Gives the file to the user, lets them read and remove it, and drops its privileges. */
function asOwnFile(header: TarHeader): TarHeader {
  const { name, kind } = header;
  if (kind === 'blockDevice' || kind === 'characterDevice' || kind === 'fifo') {
    const reason = `${JSON.stringify(name)} is a device or a pipe; to get a tar archive instead, use - as the destination`;
    throw taskCliError('copy-refused', { reason });
  }
  const mode = (header.mode & PERMISSION_BITS) | OWNER_ACCESS[kind === 'directory' ? 'directory' : 'other'];
  // Under root, tar would keep the task's owners.
  return { ...header, mode, uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 };
}
