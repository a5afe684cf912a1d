/** Saves an export on the user's machine. Containers have written its files, so they are not trusted. */
import { createWriteStream, existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { type TarHeader, validateTar } from '../../images/tar/index.ts';
import { describeExit, streamProgram } from '../../os/index.ts';
import { cliError } from '../errors.ts';
import { usageError, volumeCliError } from './errors.ts';

const SETUID_AND_SETGID = 0o6000;

/** Returns what the name of a destination stands for. It throws if the destination exists. */
export function checkDestination(path: string): 'tar' | 'gzip' | 'directory' {
  if (existsSync(path)) throw cliError('output-file-exists', { file: path });
  if (!existsSync(dirname(path))) throw usageError(`the directory ${dirname(path)} does not exist; create it first`);
  if (path.endsWith('.tar')) return 'tar';
  if (/\.(tar\.gz|tgz)$/.test(path)) return 'gzip';
  if (path === '-' || /\.(tar\.\w+|zip|gz)$/.test(path))
    throw usageError('the destination must be a new directory, or a file that ends with .tar, .tar.gz or .tgz');
  return 'directory';
}

/** Writes an archive to a file, or unpacks it. The destination appears only when it is complete. */
export async function saveExport(path: string, archive: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void> {
  const format = checkDestination(path);
  // Only this user can enter the directory, whatever modes the archive has.
  const temporary = await mkdtemp(`${resolve(path)}.part-`);
  const partial = join(temporary, 'data');
  const openFile = () => createWriteStream(partial, { mode: 0o600, flush: true });
  try {
    if (format === 'directory') await unpack(partial, archive, signal);
    else if (format === 'gzip') await pipeline(validateTar(archive), createGzip(), openFile(), { signal });
    else await pipeline(validateTar(archive), openFile(), { signal });
    checkDestination(path);
    await rename(partial, path);
  } finally {
    await rm(temporary, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** In an empty directory, tar follows no link of the archive that leads outside. It keeps the owners if it runs as root. */
async function unpack(directory: string, archive: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void> {
  await mkdir(directory);
  const gnuOptions = process.platform === 'linux' ? ['--xattrs', '--xattrs-include=user.*'] : [];
  const args = ['-x', '-p', '-f', '-', '--numeric-owner', '--ignore-zeros', ...gnuOptions];
  const env = { ...process.env, TAR_OPTIONS: '' };
  const tar = streamProgram(['tar', args], {
    cwd: directory,
    env,
    input: validateTar(archive, rejectPrivileged),
    signal,
  });
  let next = await tar.next();
  while (!next.done) next = await tar.next();
  if (next.value.code !== 0)
    throw volumeCliError('volume-transfer-failed', { path: directory, reason: describeExit(next.value) });
}

/** Such an entry would give the other users of this machine privileges. */
function rejectPrivileged({ name, kind, mode }: TarHeader): void {
  const isDevice = kind === 'blockDevice' || kind === 'characterDevice';
  if (isDevice || (kind !== 'directory' && (mode & SETUID_AND_SETGID) !== 0))
    throw usageError(
      `${JSON.stringify(name)} is a device or a setuid or setgid file; export the volume to a .tar file instead`,
    );
}
