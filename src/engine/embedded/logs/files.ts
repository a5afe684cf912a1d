import { type FileHandle, open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** Which file of a log it is, under whatever name. The inode alone does not say: that of a file that is gone is given to the next. */
export interface LogFileId {
  readonly inode: bigint;
  /** Of the current one that has no second name yet, the number that it will get; if it is replaced before, its successor gets that. */
  readonly sequence: number;
}

/** A file of a container's log. */
export interface LogFile extends LogFileId {
  readonly path: string;
}

export const isSameFile = (one: LogFileId, other: LogFileId): boolean =>
  one.inode === other.inode && one.sequence === other.sequence;

function isMissing(cause: unknown): boolean {
  return cause instanceof Error && 'code' in cause && cause.code === 'ENOENT';
}

/** `undefined` when there is no such file. */
async function inodeOf(path: string): Promise<bigint | undefined> {
  try {
    return (await stat(path, { bigint: true })).ino;
  } catch (cause) {
    if (isMissing(cause)) return undefined;
    throw cause;
  }
}

/** Those with a number, oldest first. */
export async function numberedFiles(directory: string): Promise<LogFile[]> {
  let names: string[];
  try {
    names = await readdir(directory);
  } catch (cause) {
    if (isMissing(cause)) return [];
    throw cause;
  }
  const files: LogFile[] = [];
  for (const name of names) {
    const sequence = /^log\.(\d+)$/.exec(name)?.[1];
    if (sequence === undefined) continue;
    const inode = await inodeOf(join(directory, name));
    if (inode !== undefined) files.push({ path: join(directory, name), inode, sequence: Number(sequence) });
  }
  return files.sort((a, b) => a.sequence - b.sequence);
}

/** The files of a log, oldest first; the last is the one that is written. */
export async function listLogFiles(directory: string): Promise<LogFile[]> {
  const path = join(directory, 'log');
  // First: all before it have their numbers by then. After them, a rotation in between would leave one out.
  const inode = await inodeOf(path);
  const files = await numberedFiles(directory);
  if (inode === undefined || files.some((file) => file.inode === inode)) return files;
  return [...files, { path, inode, sequence: (files.at(-1)?.sequence ?? 0) + 1 }];
}

/** `undefined` when the file is not there, or not under this name any more. */
export async function openIfThere({ path, inode }: LogFile): Promise<FileHandle | undefined> {
  let file: FileHandle | undefined;
  let isSame = false;
  try {
    file = await open(path, 'r');
    isSame = (await file.stat({ bigint: true })).ino === inode;
    return isSame ? file : undefined;
  } catch (cause) {
    if (isMissing(cause)) return undefined;
    throw cause;
  } finally {
    if (!isSame) await file?.close();
  }
}

/** A place in a container's log: behind a whole record of one of its files. */
export interface LogPosition extends LogFileId {
  readonly offset: number;
}

/** First look back for the end of the last record; four times as far each time that it was not enough. */
const WINDOW_BYTES = 16_384;

/** Where the log ends now, behind its last whole record; `undefined` when there is none yet. */
export async function logEnd(directory: string): Promise<LogPosition | undefined> {
  for (;;) {
    const newest = (await listLogFiles(directory)).at(-1);
    if (newest === undefined) return undefined;
    const file = await openIfThere(newest);
    // Rotated away since the look: its successor is the newest.
    if (file === undefined) continue;
    try {
      return { inode: newest.inode, sequence: newest.sequence, offset: await endOf(file) };
    } finally {
      await file.close();
    }
  }
}

async function endOf(file: FileHandle): Promise<number> {
  const { size } = await file.stat();
  for (let window = WINDOW_BYTES; ; window *= 4) {
    const from = Math.max(0, size - window);
    const buffer = Buffer.alloc(size - from);
    const { bytesRead } = await file.read(buffer, 0, buffer.length, from);
    const end = buffer.subarray(0, bytesRead).lastIndexOf(0x0a);
    if (end >= 0 || from === 0) return from + end + 1;
  }
}
