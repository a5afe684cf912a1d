import { totalmem } from 'node:os';
import type { BuildLimits } from '../../engine/index.ts';
import type { NodeConfig } from '../context.ts';

/** By default, builds leave half of the memory to the daemon and the tasks. */
export function buildLimits({ buildCacheBytes, buildMemoryBytes }: NodeConfig): BuildLimits {
  return { cacheBytes: buildCacheBytes, memoryBytes: buildMemoryBytes || Math.floor(totalmem() / 2) };
}
