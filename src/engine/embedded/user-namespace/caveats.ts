import { RucheError } from '../../../base/index.ts';
import { caveatOfFile, type ResolvedImage } from '../../../images/index.ts';
import type { UserNamespaceCaveat } from '../../../model/index.ts';
import { resolveInLayers } from '../rootfs/union.ts';

/** Bounds the work for an image with many layers, because each lookup visits all of them. */
const MAX_LOOKUPS = 64;

/**
 * Returns one file of each kind that an image has and that fails without an error in a user namespace. The image store has noted the
 * candidates of each layer, but a higher layer may have deleted them or changed their owners.
 */
export async function findCaveats({ layers, caveatPaths = [] }: ResolvedImage): Promise<UserNamespaceCaveat[]> {
  const caveats: UserNamespaceCaveat[] = [];
  for (const Path of caveatPaths.slice(0, MAX_LOOKUPS)) {
    await using entry = await resolveInLayers(layers, Path).catch(undefinedIfLooping);
    if (entry === undefined) continue;
    const { uid, gid, mode } = entry.stats;
    const Kind = caveatOfFile({ path: Path, uid, gid, mode, isFile: entry.stats.isFile() });
    if (Kind !== undefined && !caveats.some((found) => found.Kind === Kind)) caveats.push({ Kind, Path });
  }
  return caveats;
}

/** No program can reach such a path either. */
function undefinedIfLooping(error: unknown): undefined {
  if (error instanceof RucheError && error.code === 'container-path-loops') return undefined;
  throw error;
}
