/** Copies local files into a container. */
import { lstat, realpath } from 'node:fs/promises';
import { basename, dirname, posix, resolve } from 'node:path';
import { type DaemonAddress, statContainerPath, writeContainerPath } from '../../../../client/index.ts';
import { normalizeTar, type TarHeader } from '../../../../images/tar/index.ts';
import { describeExit, streamProgram, undefinedIfNotFound } from '../../../../os/index.ts';
import { withByteProgress } from '../../../shared/volumes/output.ts';
import { taskCliError } from '../errors.ts';
import type { CopyFlags } from './flags.ts';

const refused = (reason: string) => taskCliError('copy-refused', { reason });

/** Follows the rules of `docker cp`. A source that ends with `/.` stands for the contents of a directory. */
export async function upload(
  daemon: DaemonAddress,
  container: string,
  source: string,
  destination: string,
  { archive: keepsOwners, followLink }: CopyFlags,
): Promise<void> {
  const written = posix.resolve(destination);
  const link = await statContainerPath(daemon, container, written);
  const path = link?.linkTarget ? posix.resolve(link.linkTarget) : written;
  const existing = path === written ? link : await statContainerPath(daemon, container, path);
  const write = (directory: string, chunks: AsyncIterable<Buffer>) =>
    writeContainerPath(
      daemon,
      container,
      { directory, keepsOwners: keepsOwners === true },
      withByteProgress('Sent', chunks),
    );
  if (source === '-') {
    if (!existing?.isDirectory) throw refused(`the task has no directory ${written}`);
    return await write(path, process.stdin);
  }

  if ((await lstat(source).catch(undefinedIfNotFound)) === undefined) throw refused(`${source} does not exist`);
  const local = followLink || /\/\.?$/.test(source) ? await realpath(source) : resolve(source);
  const isDirectory = (await lstat(local)).isDirectory();
  // An engine keeps the owners in the archive if the container names no user, and thus runs as root.
  const owner = keepsOwners ? {} : { uid: 0, gid: 0 };
  if (existing?.isDirectory) {
    const isContents = source === '.' || source.endsWith('/.');
    return await write(path, pack(local, isContents ? undefined : basename(resolve(source)), owner));
  }
  if (existing !== undefined && isDirectory) throw refused(`${written} is a file, so a directory cannot replace it`);
  if (!isDirectory && destination.endsWith('/')) throw refused(`the task has no directory ${written}`);
  await write(posix.dirname(path), pack(local, posix.basename(path), owner));
}

/** Returns an archive in which a local file or directory has the name `name`. Without a name, it has a directory's contents. */
function pack(
  path: string,
  name: string | undefined,
  owner: Partial<Pick<TarHeader, 'uid' | 'gid'>>,
): AsyncIterable<Buffer> {
  async function* read(): AsyncGenerator<Buffer> {
    const members = name === undefined ? ['.'] : [`./${basename(path)}`];
    // COPYFILE_DISABLE keeps the tar of macOS from adding `._` files.
    const env = { ...process.env, COPYFILE_DISABLE: '1', TAR_OPTIONS: '' };
    // The generator ends tar when its reader stops, and Ctrl-C reaches both processes.
    const { signal } = new AbortController();
    const args = ['-c', '-f', '-', '--format=posix', '--numeric-owner', ...members];
    const status = yield* streamProgram(['tar', args], { cwd: name === undefined ? path : dirname(path), env, signal });
    if (status.code !== 0) throw refused(`${path} cannot be read: ${describeExit(status)}`);
  }
  if (name === undefined) return normalizeTar(read(), (header) => ({ ...header, ...owner }));
  // The names in a header have one character for each byte.
  const rawName = Buffer.from(name).toString('latin1');
  const renamed = (entry: string) => entry.replace(/^\.\/[^/]+/, () => rawName);
  const rename = (header: TarHeader): TarHeader => {
    const linkName = header.kind === 'hardLink' ? renamed(header.linkName) : header.linkName;
    return { ...header, ...owner, name: renamed(header.name), linkName };
  };
  return normalizeTar(read(), rename);
}
