import type { Stats } from 'node:fs';
import { lstat, open, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { engineError, systemErrorCode } from '../errors.ts';
import { type DirectoryKind, directoryKind } from '../opaque-directories.ts';
import { memoize, type ReadLink } from './resolve.ts';

/**
 * Reads the symlinks of an overlay file system from its layers, topmost first. No container may be running on them.
 *
 * Every start pays for this, so opaque directories, which are expensive to detect, are considered only when a symlink is found.
 *
 * @param mayRedirect Whether an image can have set overlayfs attributes. A Docker Engine keeps them, and the embedded engine does not.
 * The reader then throws `mount-target-redirected` for a path whose parent shows another directory of the lower layers.
 */
export function layerLinks(layers: readonly string[], { mayRedirect = false } = {}): ReadLink {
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
    const isLink = top?.stats.isSymbolicLink() === true;
    if (!isLink && !mayRedirect) return undefined;
    let isHidden = false;
    for (let parent = dirname(path); parent !== '/'; parent = dirname(parent)) {
      for (const { layer, stats } of await entriesAt(parent)) {
        if (layer === top?.layer || !stats.isDirectory()) break;
        const kind = await kindOf(join(layer, parent), stats);
        if (kind === 'redirected') throw engineError('mount-target-redirected', { path: parent });
        if (kind === 'opaque') isHidden = true;
      }
    }
    return isLink && !isHidden ? await readlink(join(top.layer, path)) : undefined;
  };
}

async function kindOf(directory: string, stats: Stats): Promise<DirectoryKind> {
  await using handle = await open(directory);
  return await directoryKind({ handle, stats });
}

async function lstatIfExists(path: string): Promise<Stats | undefined> {
  try {
    return await lstat(path);
  } catch (cause) {
    if (systemErrorCode(cause) === 'ENOENT') return undefined;
    throw cause;
  }
}
