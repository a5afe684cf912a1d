import { readFile, stat } from 'node:fs/promises';
import { errorCode } from './processes.ts';

/** Identifies one boot of the host. */
export interface Boot {
  /** Changes on every boot. */
  readonly id: string;
  /** Boot time in milliseconds since the Unix epoch. */
  readonly atMs: number;
}

/**
 * Returns the current boot.
 *
 * @param bootIdFile For a host that shares its kernel with others: a file that gets new content whenever the host has
 *   lost all its processes, which also counts as a boot. The file does not exist until that first happens.
 */
export async function readBoot(bootIdFile = ''): Promise<Boot> {
  const [id, procStat, fromFile] = await Promise.all([
    readFile('/proc/sys/kernel/random/boot_id', 'utf8'),
    readFile('/proc/stat', 'utf8'),
    bootIdFile === '' ? undefined : readBootIdFile(bootIdFile),
  ]);
  const kernel = { id: id.trim(), atMs: Number(/^btime (\d+)$/m.exec(procStat)?.[1] ?? 0) * 1000 };
  return fromFile === undefined
    ? kernel
    : { id: `${kernel.id}/${fromFile.id}`, atMs: Math.max(kernel.atMs, fromFile.atMs) };
}

async function readBootIdFile(path: string): Promise<Boot | undefined> {
  try {
    const [text, { mtimeMs }] = await Promise.all([readFile(path, 'utf8'), stat(path)]);
    return { id: text.trim(), atMs: Math.floor(mtimeMs) };
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined;
    throw error;
  }
}
