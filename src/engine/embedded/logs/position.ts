import type { FileHandle } from 'node:fs/promises';
import { type LogFileId, listLogFiles, openIfThere } from './files.ts';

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
