// Looks up paths in unmounted layers. This runs in the daemon, so it only inspects files and reads small ones.

import type { Stats } from 'node:fs';
import { type FileHandle, open, readlink } from 'node:fs/promises';
import { systemErrorCode } from '../../errors.ts';
import { isOpaque } from '../../opaque-directories.ts';
import { embeddedError } from '../errors.ts';
import { descriptorPath, MAX_LINKS, O_PATH, OPEN_ENTRY, pathAt, splitPath, toRawName } from './descriptors.ts';

/** Size limit for reading files such as /etc/passwd. */
const MAX_FILE_BYTES = 1_048_576;
/** Limits the components of one lookup, including those in symlink targets. Each can cost a system call for every layer. */
const MAX_STEPS = 256;

interface LayerEntry {
  readonly handle: FileHandle;
  readonly stats: Stats;
}

async function openIfExists(path: string | Buffer, flags: number): Promise<LayerEntry | undefined> {
  let handle: FileHandle;
  try {
    handle = await open(path, flags);
  } catch (cause) {
    const code = systemErrorCode(cause);
    if (code === 'ENOENT' || code === 'ENAMETOOLONG') return undefined;
    throw cause;
  }
  try {
    return { handle, stats: await handle.stat() };
  } catch (cause) {
    await handle.close();
    throw cause;
  }
}

async function closeAll(entries: readonly LayerEntry[]): Promise<void> {
  await Promise.all(entries.map(({ handle }) => handle.close()));
}

/**
 * Looks up a name as overlayfs does. The result is empty if the name does not exist. It has several entries only for a merged directory.
 * In a layer below a directory, anything other than a directory ends the merge, so a symlink there is never followed.
 */
async function lookUp(
  parents: readonly LayerEntry[],
  name: string,
): Promise<{ readonly entries: LayerEntry[]; readonly linkTarget?: string }> {
  const entries: LayerEntry[] = [];
  try {
    for (const parent of parents) {
      const path = pathAt(parent.handle.fd, name);
      const entry = await openIfExists(path, OPEN_ENTRY);
      if (entry === undefined) continue;
      const above = entries.at(-1);
      entries.push(entry);
      const { stats } = entry;
      const isWhiteout = stats.isCharacterDevice() && stats.rdev === 0;
      const isHidden = above !== undefined && (!stats.isDirectory() || (await isOpaque(above)));
      if (isWhiteout || isHidden) {
        await entries.pop()?.handle.close();
        break;
      }
      if (stats.isSymbolicLink()) return { entries, linkTarget: await readlink(path, 'latin1') };
      if (!stats.isDirectory()) break;
    }
    return { entries };
  } catch (cause) {
    await closeAll(entries);
    throw cause;
  }
}

/** A file in a stack of layers. Dispose of it after use. */
export interface UnionEntry extends AsyncDisposable {
  /** The absolute path in the container, with symlinks resolved, as a raw name. */
  readonly path: string;
  readonly stats: Stats;
  /** A host path that refers to exactly this file, even if it is renamed or replaced. */
  readonly hostPath: string;
}

/**
 * Resolves a path in a stack of layers (topmost first) as a container would see it. Each component is opened from the descriptor of its
 * parent, and symlinks are interpreted inside the container's root. Returns `undefined` if the path does not exist.
 *
 * @throws {RucheError} `container-path-loops` if the lookup takes too many steps.
 */
export async function resolveInLayers(layers: readonly string[], path: string): Promise<UnionEntry | undefined> {
  const roots: LayerEntry[] = [];
  /** The entries of the current path. It is empty at the root. */
  let current: LayerEntry[] = [];
  let resolved: string[] = [];
  let remaining = splitPath(toRawName(path));
  const restart = async (components: readonly string[]): Promise<void> => {
    remaining = [...components, ...remaining];
    resolved = [];
    await closeAll(current.splice(0));
  };
  try {
    for (const layer of layers) {
      const root = await openIfExists(layer, O_PATH);
      if (root !== undefined) roots.push(root);
    }
    let links = 0;
    for (let steps = 1, name = remaining.shift(); name !== undefined; steps++, name = remaining.shift()) {
      if (steps > MAX_STEPS) throw embeddedError('container-path-loops', { path });
      if (current[0]?.stats.isDirectory() === false) return undefined;
      if (name === '..') {
        await restart(resolved.slice(0, -1));
        continue;
      }
      const { entries, linkTarget } = await lookUp(current.length === 0 ? roots : current, name);
      await closeAll(current);
      current = entries;
      if (entries.length === 0) return undefined;
      if (linkTarget === undefined) resolved.push(name);
      else if (++links > MAX_LINKS) return undefined;
      else await restart([...(linkTarget.startsWith('/') ? [] : resolved), ...splitPath(linkTarget)]);
    }
    const found = current.shift() ?? roots.shift();
    if (found === undefined) return undefined;
    const { handle, stats } = found;
    const hostPath = descriptorPath(handle.fd);
    return { path: `/${resolved.join('/')}`, stats, hostPath, [Symbol.asyncDispose]: () => handle.close() };
  } finally {
    await closeAll([...current, ...roots]);
  }
}

/** Reads a small regular file as text. Returns `undefined` if it is missing, too large or not a regular file. */
export async function readTextFile(layers: readonly string[], path: string): Promise<string | undefined> {
  await using entry = await resolveInLayers(layers, path);
  if (entry === undefined || !entry.stats.isFile() || entry.stats.size > MAX_FILE_BYTES) return undefined;
  return (await readContent(entry)).toString();
}

/** Reads a regular file up to the size that it had at the lookup. A running container may have enlarged it since. */
export async function readContent({ hostPath, stats }: UnionEntry): Promise<Buffer> {
  await using file = await open(hostPath);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(stats.size));
  return buffer.subarray(0, bytesRead);
}
