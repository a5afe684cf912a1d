/** Reads the files of an import on the user's machine. */
import { createHash } from 'node:crypto';
import { createReadStream, lstatSync, readdirSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { decompress } from '../../../images/index.ts';
import { normalizeTar, type TarHeader } from '../../../images/tar/index.ts';
import { describeExit, streamProgram, undefinedIfNotFound } from '../../../os/index.ts';
import { usageError, volumeCliError } from '../../shared/volumes/errors.ts';

const STAT_BLOCK_BYTES = 512;

export interface ImportSource {
  /** The approximate size of the files, or 0 if it is unknown. */
  readonly sizeBytes: number;
  /** Why the source is probably not what the user means. */
  readonly warning?: string;
  /** Yields an uncompressed tar archive. If it throws, even after the last byte, the archive must not be used. */
  read(signal: AbortSignal): AsyncIterable<Buffer>;
}

/** Examines a directory, or a tar archive that may be compressed. `-` is the standard input. */
export async function openImportSource(path: string): Promise<ImportSource> {
  if (path === '-') return { sizeBytes: 0, read: () => decompress(process.stdin) };
  const stats = await stat(path).catch(undefinedIfNotFound);
  if (stats?.isDirectory()) return openDirectory(path);
  if (stats?.isFile()) return await openArchive(path);
  throw usageError(`there is no directory or file ${path}; to read an archive from the standard input, use -`);
}

/** @param excluded A name that is left out at any depth. */
export function openDirectory(path: string, excluded?: string): ImportSource {
  async function* read(signal: AbortSignal) {
    const before = scanDirectory(path);
    // The tar of macOS finds holes without an option, and COPYFILE_DISABLE keeps it from adding `._` files.
    const gnuOptions = process.platform === 'linux' ? ['--sparse', '--xattrs', '--xattrs-include=*'] : [];
    const exclusions = excluded === undefined ? [] : [`--exclude=${excluded}`];
    const args = ['-c', '-f', '-', '--format=posix', '--numeric-owner', ...gnuOptions, ...exclusions, '.'];
    const env = { ...process.env, COPYFILE_DISABLE: '1', TAR_OPTIONS: '' };
    const status = yield* streamProgram(['tar', args], { cwd: path, env, signal });
    // tar notices only a file that changes while it reads that file. The copy of a running database can be corrupt anyway.
    if (scanDirectory(path).fingerprint !== before.fingerprint)
      throw volumeCliError('volume-transfer-failed', {
        path,
        reason: 'its files changed during the upload, so stop the application that writes to them',
      });
    if (status.code !== 0) throw volumeCliError('volume-transfer-failed', { path, reason: describeExit(status) });
  }
  const isEmpty = readdirSync(path).length === 0;
  return { sizeBytes: scanDirectory(path).sizeBytes, read, ...(isEmpty && { warning: `${path} is empty` }) };
}

/** Returns the disk usage of a tree, and a value that changes with each write to it. The paths are bytes, because names need not be UTF-8. */
function scanDirectory(root: string): { readonly sizeBytes: number; readonly fingerprint: string } {
  const hash = createHash('sha256');
  const pending = [Buffer.from(`${root}/.`)];
  let sizeBytes = 0;
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    const stats = lstatSync(path);
    hash.update(`${stats.ino} ${stats.size} ${stats.ctimeMs}\n`);
    sizeBytes += Math.ceil((stats.blocks * STAT_BLOCK_BYTES) / Math.max(1, stats.nlink));
    if (!stats.isDirectory()) continue;
    for (const name of readdirSync(path, 'buffer')) pending.push(Buffer.concat([path, Buffer.from('/'), name]));
  }
  return { sizeBytes, fingerprint: hash.digest('hex') };
}

/** Reads the whole archive once, so that a damaged one fails before the upload. */
async function openArchive(path: string): Promise<ImportSource> {
  const read = () => decompress(createReadStream(path));
  /** Directories end with a slash. */
  const topLevel = new Set<string>();
  let hasRoot = false;
  const noteEntry = (header: TarHeader) => {
    const { name, kind } = header;
    const [first, second] = name.split('/').filter((segment) => segment !== '' && segment !== '.');
    if (first === undefined) hasRoot = true;
    else topLevel.add(kind === 'directory' || second !== undefined ? `${first}/` : first);
    return header;
  };
  let sizeBytes = 0;
  for await (const chunk of normalizeTar(read(), noteEntry)) sizeBytes += chunk.length;

  const [first, second] = topLevel;
  if (first === undefined) return { sizeBytes, read, warning: `${path} has no files` };
  if (hasRoot || second !== undefined || !first.endsWith('/')) return { sizeBytes, read };
  const warning = `all files of ${path} are in ${first}, which becomes a subdirectory of the volume; if the application expects them at the top, create the archive with "tar -C DIRECTORY -cf FILE ."`;
  return { sizeBytes, read, warning };
}
