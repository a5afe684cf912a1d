import { readScript } from '../../../os/index.ts';
import type { Launcher } from './launcher.ts';

/** The number of trees that one process measures. It balances the number of processes against the run time of each. */
const TREES_PER_BATCH = 16;
/** Enough for millions of files on a slow disk. After this, the size is reported as unknown, as in Docker. */
const TIMEOUT_S = 120;
/** Extra time for the shell to exit after its process group is killed. */
const KILL_GRACE_MS = 5_000;
/** The size reported for a tree that could not be read. */
export const UNKNOWN_SIZE = -1;

/**
 * Returns the total file size of each tree in bytes, without following symlinks or crossing file systems. A missing
 * tree has size 0.
 *
 * A separate process stats every file, which takes 1 s for 200,000 cached files. Rejects only if `signal` aborts.
 */
export async function treeSizes(
  launcher: Pick<Launcher, 'run'>,
  trees: readonly string[],
  signal: AbortSignal,
): Promise<number[]> {
  const sizes: number[] = [];
  for (let offset = 0; offset < trees.length; offset += TREES_PER_BATCH) {
    signal.throwIfAborted();
    const batch = trees.slice(offset, offset + TREES_PER_BATCH);
    sizes.push(...(await measureBatch(launcher, batch)));
  }
  return sizes;
}

async function measureBatch(launcher: Pick<Launcher, 'run'>, trees: readonly string[]): Promise<number[]> {
  const unknown = trees.map(() => UNKNOWN_SIZE);
  try {
    const { code, stdout } = await launcher.run(
      // timeout also kills the shell's children, which a signal to the shell would not.
      'timeout',
      ['--signal=KILL', String(TIMEOUT_S), '/bin/sh', '-c', readScript('sum-file-sizes.sh'), 'sh', ...trees],
      TIMEOUT_S * 1000 + KILL_GRACE_MS,
    );
    const lines = stdout.trim().split('\n');
    if (code !== 0 || lines.length !== trees.length) return unknown;
    return lines.map((line) => (/^\d+$/.test(line) ? Number(line) : UNKNOWN_SIZE));
  } catch {
    // The caller reports the failure as an unknown size.
    return unknown;
  }
}
