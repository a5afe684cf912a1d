import { constants } from 'node:fs';
import { lstat, open, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '../../errors.ts';
import { runCommand } from '../host/command.ts';

/** Size limit for reading files such as /etc/passwd. */
const MAX_FILE_BYTES = 1_048_576;
/** The kernel's limit on symlinks in one path. */
const MAX_LINKS = 40;

type Entry =
  | { readonly kind: 'directory' | 'file' | 'other'; readonly hostPath: string }
  | { readonly kind: 'link'; readonly target: string };

async function statInLayer(layer: string, path: string): Promise<Entry | 'whiteout' | undefined> {
  const hostPath = join(layer, path);
  let stats: Awaited<ReturnType<typeof lstat>>;
  try {
    stats = await lstat(hostPath);
  } catch (cause) {
    const code = systemErrorCode(cause);
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw cause;
  }
  if (stats.isCharacterDevice() && stats.rdev === 0) return 'whiteout';
  if (stats.isSymbolicLink()) return { kind: 'link', target: await readlink(hostPath) };
  return { kind: stats.isDirectory() ? 'directory' : stats.isFile() ? 'file' : 'other', hostPath };
}

/** Uses tar, because Node.js cannot read extended attributes and every host that unpacks images has tar. */
async function isOpaque(directory: string): Promise<boolean> {
  const xattrs = ['--xattrs', '--xattrs-include=trusted.overlay.opaque'];
  const { stdout } = await runCommand('tar', ['-C', directory, ...xattrs, '--no-recursion', '-cf', '-', '.']);
  return stdout.includes('trusted.overlay.opaque=y');
}

/** Finds the topmost entry for a path whose parents contain no symlinks, unless a whiteout hides it. */
async function findTopmost(
  layers: readonly string[],
  path: string,
): Promise<{ entry: Entry; layers: readonly string[] } | undefined> {
  for (const [index, layer] of layers.entries()) {
    const entry = await statInLayer(layer, path);
    if (entry === 'whiteout') return undefined;
    if (entry !== undefined) return { entry, layers: layers.slice(index) };
  }
  return undefined;
}

export interface UnionEntry {
  /** The absolute path in the container, with symlinks resolved. */
  readonly path: string;
  readonly kind: 'directory' | 'file' | 'other';
  readonly hostPath: string;
}

/**
 * Resolves a path in a stack of layers (topmost first) as a container would see it. Symlinks are followed but cannot
 * escape the container's root. Returns `undefined` if the path does not exist.
 */
export async function resolveInLayers(layers: readonly string[], path: string): Promise<UnionEntry | undefined> {
  let remaining = path.split('/');
  let resolved: string[] = [];
  let links = 0;
  let visible = layers;
  let found: UnionEntry = { path: '/', kind: 'directory', hostPath: layers[0] ?? '/' };
  const restart = (): void => {
    resolved = [];
    visible = layers;
    found = { path: '/', kind: 'directory', hostPath: layers[0] ?? '/' };
  };
  for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
    if (name === '' || name === '.') continue;
    if (name === '..') {
      remaining = [...resolved.slice(0, -1), ...remaining];
      restart();
      continue;
    }
    if (found.kind !== 'directory') return undefined;
    const next = await findTopmost(visible, [...resolved, name].join('/'));
    if (next === undefined) return undefined;
    if (next.entry.kind === 'link') {
      if (++links > MAX_LINKS) return undefined;
      const target = next.entry.target.split('/');
      remaining = next.entry.target.startsWith('/')
        ? [...target, ...remaining]
        : [...resolved, ...target, ...remaining];
      restart();
      continue;
    }
    resolved.push(name);
    visible = next.layers;
    if (next.entry.kind === 'directory' && visible.length > 1 && (await isOpaque(next.entry.hostPath)))
      visible = visible.slice(0, 1);
    found = { path: `/${resolved.join('/')}`, kind: next.entry.kind, hostPath: next.entry.hostPath };
  }
  return found;
}

/** Reads a small regular file as text. Returns `undefined` if it is missing, too large or not a regular file. */
export async function readTextFile(layers: readonly string[], path: string): Promise<string | undefined> {
  const entry = await resolveInLayers(layers, path);
  if (entry?.kind !== 'file') return undefined;
  // Use O_NOFOLLOW and O_NONBLOCK, because a running container may have replaced the file with a symlink or FIFO since
  // the lookup.
  const file = await open(entry.hostPath, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const stats = await file.stat();
    return stats.isFile() && stats.size <= MAX_FILE_BYTES ? await file.readFile('utf8') : undefined;
  } finally {
    await file.close();
  }
}
