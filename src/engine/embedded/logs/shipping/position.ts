import { readIfExists, replaceFileWithoutSync } from '../../../../os/index.ts';
import { parseRecord } from '../../host/parse-record.ts';
import type { LogPosition } from '../files.ts';
import type { UnfinishedLines } from './messages.ts';

const FORMAT_VERSION = 1;

/** The point up to which a collector has confirmed a log. */
export interface ShippedPosition extends LogPosition {
  readonly unfinished: Readonly<UnfinishedLines>;
}

/** Returns the start of the oldest file that has at least this sequence number. */
export function startOfFile(sequence: number, unfinished: UnfinishedLines = {}): ShippedPosition {
  return { sequence, inode: 0n, offset: 0, unfinished };
}

/** Returns the start of the log if the file does not exist. Throws if the file is corrupt. */
export async function readPosition(path: string): Promise<ShippedPosition> {
  const text = await readIfExists(path);
  if (text === undefined) return startOfFile(0);
  const { sequence, inode, offset, unfinished } = parseRecord(text, path, FORMAT_VERSION);
  return {
    sequence: Number(sequence),
    inode: BigInt(String(inode)),
    offset: Number(offset),
    unfinished: unfinished as UnfinishedLines, // `writePosition` wrote it.
  };
}

/** The file is not synced, because losing it in a power failure only causes duplicates. */
export async function writePosition(path: string, position: ShippedPosition): Promise<void> {
  const text = JSON.stringify({ version: FORMAT_VERSION, ...position, inode: String(position.inode) });
  await replaceFileWithoutSync(path, text);
}
