import { readFile, stat } from 'node:fs/promises';

/** One run of a machine, from its start to its end. */
export interface Boot {
  /** Another one with every start of the machine. */
  readonly id: string;
  /** When it began, since the Unix epoch. */
  readonly atMs: number;
}

/**
 * The run that this process belongs to. A host that shares its kernel with others has a `mark`: a file that gets new content when the host has lost
 * all its processes, which counts as a start of the machine too. Until then there is none.
 */
export async function readBoot(mark = ''): Promise<Boot> {
  const [id, figures, own] = await Promise.all([
    readFile('/proc/sys/kernel/random/boot_id', 'utf8'),
    readFile('/proc/stat', 'utf8'),
    mark === '' ? undefined : readMark(mark),
  ]);
  const kernel = { id: id.trim(), atMs: Number(/^btime (\d+)$/m.exec(figures)?.[1] ?? 0) * 1000 };
  return own === undefined ? kernel : { id: `${kernel.id}/${own.id}`, atMs: Math.max(kernel.atMs, own.atMs) };
}

async function readMark(path: string): Promise<Boot | undefined> {
  try {
    const [text, { mtimeMs }] = await Promise.all([readFile(path, 'utf8'), stat(path)]);
    return { id: text.trim(), atMs: Math.floor(mtimeMs) };
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}
