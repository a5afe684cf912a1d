import { randomUUID } from 'node:crypto';
import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { type FileHandle, open, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { ifExists } from '../../../os/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { ignoreMissing } from '../host/path-exists.ts';

/** Identifies a log file across renames. The inode is not enough, because the inode of a deleted file can be reused. */
export interface LogFileId {
  readonly inode: bigint;
  /**
   * The N in `log.N`. For a current file that has not been linked yet, this is the number that it will get. If that
   * file is replaced first, its successor gets the number.
   */
  readonly sequence: number;
}

/** One file of a container's log. */
export interface LogFile extends LogFileId {
  /** The path of the uncompressed file. */
  readonly path: string;
  /** Set if only the compressed copy remains. `inode` is then that of the original, and may have been reused. */
  readonly isCompressed?: true;
}

/** Returns the path of a file's compressed copy. It includes the original's inode, so that the file keeps its ID. */
export function compressedPath({ path, sequence, inode }: LogFile): string {
  return join(dirname(path), `log.${sequence}.${inode}.gz`);
}

/** Returns a file's uncompressed size in bytes, or 0 if it no longer exists. */
export function contentSize(file: LogFile): number {
  const size = statSync(file.path, { throwIfNoEntry: false })?.size;
  if (size !== undefined) return size;
  const descriptor = ifExists(() => openSync(compressedPath(file), 'r'));
  if (descriptor === undefined) return 0;
  try {
    // A gzip file ends with the size of its content.
    const trailer = Buffer.alloc(4);
    readSync(descriptor, trailer, 0, 4, Math.max(0, fstatSync(descriptor).size - 4));
    return trailer.readUInt32LE();
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Reports whether the log had other files between these two. Replacing a file sets its change time, and its direct successor is
 * created before that. Returns false if the file system does not record creation times.
 */
export function hasGapBetween(older: LogFile, newer: LogFile): boolean {
  const [before, after] = [older, newer].map(({ path }) => statSync(path, { bigint: true, throwIfNoEntry: false }));
  return before !== undefined && after !== undefined && after.birthtimeNs > before.ctimeNs;
}

/** Returns the path of the empty file that records a gap before a file. The evidence disappears with the older file. */
export function gapMarkerPath({ path, sequence }: LogFile): string {
  return join(dirname(path), `log.${sequence}.gap`);
}

export const isSameFile = (one: LogFileId, other: LogFileId): boolean =>
  one.inode === other.inode && one.sequence === other.sequence;

/** Returns `undefined` if the file does not exist. */
async function inodeOf(path: string): Promise<bigint | undefined> {
  return (await ignoreMissing(stat(path, { bigint: true })))?.ino;
}

/** Lists the `log.N` files and their compressed copies, oldest first. */
export async function listNumberedFiles(directory: string): Promise<LogFile[]> {
  const listNames = async () => (await ignoreMissing(readdir(directory))) ?? [];
  const files = new Map<number, LogFile>();
  let names = await listNames();
  let isStale = false;
  for (const name of names) {
    const sequence = /^log\.(\d+)$/.exec(name)?.[1];
    if (sequence === undefined) continue;
    const inode = await inodeOf(join(directory, name));
    if (inode === undefined) isStale = true;
    else files.set(Number(sequence), { path: join(directory, name), inode, sequence: Number(sequence) });
  }
  // A file that disappeared may have been compressed since the listing.
  if (isStale) names = await listNames();
  for (const name of names) {
    const [, sequence, inode] = /^log\.(\d+)\.(\d+)\.gz$/.exec(name) ?? [];
    if (inode === undefined || files.has(Number(sequence))) continue;
    const path = join(directory, `log.${sequence}`);
    files.set(Number(sequence), { path, inode: BigInt(inode), sequence: Number(sequence), isCompressed: true });
  }
  return [...files.values()].sort((a, b) => a.sequence - b.sequence);
}

/** Lists the files of a log, oldest first. The last one is the file that is being written. */
export async function listLogFiles(directory: string): Promise<LogFile[]> {
  const path = join(directory, 'log');
  // Stat the current file first, because all older files are numbered by then. In the opposite order, a rotation
  // between the two steps would omit a file.
  const inode = await inodeOf(path);
  const files = await listNumberedFiles(directory);
  if (inode === undefined || files.some((file) => file.inode === inode && !file.isCompressed)) return files;
  return [...files, { path, inode, sequence: (files.at(-1)?.sequence ?? 0) + 1 }];
}

/** Opens a log file. Returns `undefined` if it was deleted or its path now refers to a different file. */
export async function openIfExists(logFile: LogFile): Promise<FileHandle | undefined> {
  return (await openUncompressed(logFile)) ?? (await openCompressed(logFile));
}

/** Decompresses a file into an unlinked temporary file, so that readers can seek in it. */
async function openCompressed(logFile: LogFile): Promise<FileHandle | undefined> {
  const source = await ignoreMissing(open(compressedPath(logFile), 'r'));
  if (source === undefined) return undefined;
  const path = join(dirname(logFile.path), `read-${randomUUID()}`);
  let copy: FileHandle | undefined;
  try {
    const target = await ignoreMissing(open(path, 'wx+', 0o600));
    if (target === undefined) return undefined;
    copy = target;
    await rm(path, { force: true });
    await pipeline(source.createReadStream(), createGunzip(), (bytes) => writeFile(target, bytes));
    return target;
  } catch (cause) {
    await copy?.close();
    throw cause;
  } finally {
    await source.close();
  }
}

async function openUncompressed({ path, inode }: LogFile): Promise<FileHandle | undefined> {
  let file: FileHandle | undefined;
  let isSame = false;
  try {
    file = await open(path, 'r');
    isSame = (await file.stat({ bigint: true })).ino === inode;
    return isSame ? file : undefined;
  } catch (cause) {
    if (systemErrorCode(cause) === 'ENOENT') return undefined;
    throw cause;
  } finally {
    if (!isSame) await file?.close();
  }
}

/** A position in a container's log, directly after a complete record in one of its files. */
export interface LogPosition extends LogFileId {
  readonly offset: number;
}

/** Initial size of the backward search for the end of the last record. It quadruples until a record is found. */
const WINDOW_BYTES = 16_384;

/** Returns the position after the last complete record, or `undefined` if there is no log file yet. */
export async function findLogEnd(directory: string): Promise<LogPosition | undefined> {
  for (;;) {
    const newest = (await listLogFiles(directory)).at(-1);
    if (newest === undefined) return undefined;
    const file = await openIfExists(newest);
    // The file was rotated after the listing, so list again to find its successor.
    if (file === undefined) continue;
    try {
      return { inode: newest.inode, sequence: newest.sequence, offset: await findLastRecordEnd(file) };
    } finally {
      await file.close();
    }
  }
}

async function findLastRecordEnd(file: FileHandle): Promise<number> {
  const { size } = await file.stat();
  for (let window = WINDOW_BYTES; ; window *= 4) {
    const from = Math.max(0, size - window);
    const buffer = Buffer.alloc(size - from);
    const { bytesRead } = await file.read(buffer, 0, buffer.length, from);
    const end = buffer.subarray(0, bytesRead).lastIndexOf(0x0a);
    if (end >= 0 || from === 0) return from + end + 1;
  }
}
