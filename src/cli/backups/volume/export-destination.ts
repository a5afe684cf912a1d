/** Saves an export on the user's machine. Containers have written its files, so they are not trusted. */
import { createWriteStream, existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import { dirname, join, posix, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { normalizeTar, type TarHeader } from '../../../images/tar/index.ts';
import { describeExit, streamProgram } from '../../../os/index.ts';
import { printNote } from '../../shared/output.ts';
import { usageError, volumeCliError } from '../../shared/volumes/errors.ts';
import { backupCliError } from '../errors.ts';
import { hasAcl, modeWithoutAcl } from './acl.ts';

const SETUID_AND_SETGID = 0o6000;

/** Matches a path up to its first `.git`. The file systems of macOS ignore case. */
const GIT_DIRECTORY = /^(.*?\/)??\.git(?=\/|$)/is;

/** Matches the files that make a directory of any name a repository with settings. */
const GIT_FILE = /^(?<directory>.*\/)?(?:(?<head>HEAD)|config|commondir)$/is;

/** Returns what the name of a destination stands for. It throws if the destination exists. */
export function checkDestination(path: string): 'tar' | 'gzip' | 'directory' {
  if (existsSync(path)) throw backupCliError('output-file-exists', { file: path });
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
  const checkLinks = linkGuard();
  const findRepository = repositoryFinder();
  let repository: string | undefined;
  let hasAcls = false;
  const checked = normalizeTar(archive, (header) => {
    checkLinks(header);
    repository ??= findRepository(header.name);
    hasAcls ||= hasAcl(header);
    return format === 'directory' ? withoutPrivileges(header) : header;
  });
  try {
    if (format === 'directory') await unpack(partial, checked, signal);
    else if (format === 'gzip') await pipeline(checked, createGzip(), openFile(), { signal });
    else await pipeline(checked, openFile(), { signal });
    checkDestination(path);
    await rename(partial, path);
  } finally {
    await rm(temporary, { recursive: true, force: true, maxRetries: 3 });
  }
  if (hasAcls && format === 'directory')
    printNote('Warning: a directory does not keep the ACLs of the files. To keep them, export to a .tar file.');
  if (repository !== undefined)
    printNote(
      `Warning: the export contains the Git repository ${repository}. Its settings can make Git run any program, also from a shell prompt or an editor. Remove it unless you trust the volume's containers.`,
    );
}

/** Returns a function for the names in one archive. It returns the path of a Git repository once the names have revealed one. */
function repositoryFinder(): (name: string) => string | undefined {
  const withHead = new Set<string>();
  const withSettings = new Set<string>();
  return (name) => {
    const gitDirectory = GIT_DIRECTORY.exec(name)?.[0];
    const file = GIT_FILE.exec(name)?.groups;
    if (gitDirectory !== undefined || file === undefined) return gitDirectory;
    const directory = posix.normalize(file.directory ?? './');
    (file.head === undefined ? withSettings : withHead).add(directory);
    return withHead.has(directory) && withSettings.has(directory) ? directory : undefined;
  };
}

/** Unpacks a result of `normalizeTar`. tar keeps the owners if it runs as root. */
async function unpack(directory: string, archive: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void> {
  await mkdir(directory);
  const gnuOptions = process.platform === 'linux' ? ['--xattrs', '--xattrs-include=user.*'] : [];
  const args = ['-x', '-p', '-f', '-', '--numeric-owner', '--ignore-zeros', ...gnuOptions];
  // COPYFILE_DISABLE keeps the tar of macOS from reading `._` files as the attributes of other files.
  const env = { ...process.env, COPYFILE_DISABLE: '1', TAR_OPTIONS: '' };
  const tar = streamProgram(['tar', args], { cwd: directory, env, input: archive, signal });
  let next = await tar.next();
  while (!next.done) next = await tar.next();
  if (next.value.code !== 0)
    throw volumeCliError('volume-transfer-failed', { path: directory, reason: describeExit(next.value) });
}

/**
 * Returns a check for the entries of one archive, which rejects a path that leads through a symbolic link. No volume has such a path,
 * and the program that unpacks the archive might follow the link.
 */
function linkGuard(): (header: TarHeader) => void {
  const links = new Set<string>();
  const segmentsOf = (path: string) => path.split('/').filter((segment) => segment !== '' && segment !== '.');
  const passesLink = (segments: readonly string[]) => {
    let path = '';
    return segments.some((segment) => {
      path += `/${segment}`;
      return links.has(path);
    });
  };
  return ({ name, kind, linkName }) => {
    const segments = segmentsOf(name);
    const target = kind === 'hardLink' ? segmentsOf(linkName) : [];
    if (passesLink(segments) || passesLink(target.slice(0, -1)))
      throw volumeCliError('volume-transfer-failed', {
        path: JSON.stringify(name),
        reason: 'the node has sent a path that leads through a symbolic link',
      });
    // A hard link to a symbolic link is one too.
    if (kind === 'symlink' || passesLink(target)) links.add(`/${segments.join('/')}`);
  };
}

/** Rejects an entry that would give the other users of this machine privileges, and drops the attributes that could. */
function withoutPrivileges(header: TarHeader): TarHeader {
  const { name, kind, mode, xattrs } = header;
  const isDevice = kind === 'blockDevice' || kind === 'characterDevice';
  if (isDevice || (kind !== 'directory' && (mode & SETUID_AND_SETGID) !== 0))
    throw usageError(
      `${JSON.stringify(name)} is a device or a setuid or setgid file; export the volume to a .tar file instead`,
    );
  return {
    ...header,
    mode: modeWithoutAcl(header),
    xattrs: new Map([...xattrs].filter(([attribute]) => attribute.startsWith('user.'))),
  };
}
