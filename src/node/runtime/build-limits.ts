import { totalmem } from 'node:os';
import type { BuildLimits } from '../../engine/index.ts';
import { measureDisk } from '../../os/index.ts';
import { type NodeConfig, SHARE_OF_DISK } from '../context.ts';

/** The default limit for the build cache, as a share of the state directory's file system. */
const CACHE_SHARE = 0.1;

/** By default, builds leave half of the memory to the daemon and the tasks. */
export async function buildLimits({
  buildCacheBytes,
  buildMemoryBytes,
  stateDirectory,
}: NodeConfig): Promise<BuildLimits> {
  const { totalBytes } = await measureDisk(stateDirectory);
  return {
    cacheBytes: buildCacheBytes === SHARE_OF_DISK ? Math.floor(totalBytes * CACHE_SHARE) : buildCacheBytes,
    memoryBytes: buildMemoryBytes || Math.floor(totalmem() / 2),
  };
}
