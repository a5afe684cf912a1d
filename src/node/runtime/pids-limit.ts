import { readFile } from 'node:fs/promises';

/** The kernel of a small machine allows only a few thousand threads, and a JVM needs several hundred. */
const MIN_DEFAULT_LIMIT = 1_024;
const SHARE_OF_KERNEL_LIMIT = 0.25;

/**
 * Returns the number of processes and threads that a task without a limit of its own may have, or -1 for no limit.
 *
 * @param configured The setting `taskPidsLimit`, in which 0 stands for a share of what the kernel allows.
 */
export async function defaultPidsLimit(configured: number): Promise<number> {
  if (configured !== 0) return configured;
  const read = async (name: string) => Number(await readFile(`/proc/sys/kernel/${name}`, 'utf8'));
  const kernelLimit = Math.min(await read('pid_max'), await read('threads-max'));
  return Math.max(MIN_DEFAULT_LIMIT, Math.floor(kernelLimit * SHARE_OF_KERNEL_LIMIT));
}
