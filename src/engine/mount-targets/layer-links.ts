import type { Stats } from 'node:fs';
import { lstat, open, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { systemErrorCode } from '../errors.ts';
import { isOpaque } from '../opaque-directories.ts';
import { memoize, type ReadLink } from './resolve.ts';

/**
 * Reads the symlinks of an overlay file system from its layers, topmost first. No container may be running on them.
 *
 * Every start pays for this, so opaque directories, which are expensive to detect, are considered only when a symlink is found.
 */
export function layerLinks(layers: readonly string[]): ReadLink {
  const entriesAt = memoize(async (path): Promise<Array<{ layer: string; stats: Stats }>> => {
    const parents = await layersWithDirectory(dirname(path));
    const found = await Promise.all(parents.map((layer) => lstatIfExists(join(layer, path))));
    return parents.flatMap((layer, index) => (found[index] === undefined ? [] : { layer, stats: found[index] }));
  });

  /** Anything other than a directory hides the lower layers, so no path through a symlink is ever accessed. */
  async function layersWithDirectory(path: string): Promise<readonly string[]> {
    if (path === '/') return layers;
    const entries = await entriesAt(path);
    const end = entries.findIndex(({ stats }) => !stats.isDirectory());
    return entries.slice(0, end === -1 ? undefined : end).map(({ layer }) => layer);
  }

  return async (path) => {
    const [top] = await entriesAt(path);
    if (!top?.stats.isSymbolicLink()) return undefined;
    for (let parent = dirname(path); parent !== '/'; parent = dirname(parent)) {
      for (const { layer, stats } of await entriesAt(parent)) {
        if (layer === top.layer) break;
        await using handle = await open(join(layer, parent));
        if (await isOpaque({ handle, stats })) return undefined;
      }
    }
    return await readlink(join(top.layer, path));
  };
}

async function lstatIfExists(path: string): Promise<Stats | undefined> {
  try {
    return await lstat(path);
  } catch (cause) {
    if (systemErrorCode(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}
