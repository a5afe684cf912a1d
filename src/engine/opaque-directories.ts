import type { Stats } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { readAttribute } from '../os/index.ts';

interface OpenDirectory {
  readonly handle: FileHandle;
  readonly stats: Stats;
}

/** How a directory of an overlay layer relates to the lower layers. It shows the same path in them, nothing, or another path. */
export type DirectoryKind = 'merged' | 'opaque' | 'redirected';

const OPAQUE = 'trusted.overlay.opaque';
const REDIRECT = 'trusted.overlay.redirect';
const MAX_CACHED_DIRECTORIES = 4096;
/** The key includes the change time, which changes with a directory's extended attributes. */
const results = new Map<string, DirectoryKind>();

/** Reports whether a directory of an overlay layer hides the lower layers. */
export async function isOpaque(directory: OpenDirectory): Promise<boolean> {
  return (await directoryKind(directory)) === 'opaque';
}

/** Interprets a directory's attributes exactly as the kernel does, because a Docker Engine lets an image choose their values. */
export async function directoryKind({ handle, stats }: OpenDirectory): Promise<DirectoryKind> {
  const key = `${stats.dev} ${stats.ino} ${stats.ctimeMs}`;
  const known = results.get(key);
  if (known !== undefined) return known;
  let kind: DirectoryKind = 'merged';
  if ((await readAttribute(handle.fd, OPAQUE)) === 'y') kind = 'opaque';
  else if ((await readAttribute(handle.fd, REDIRECT)) !== undefined) kind = 'redirected';
  if (results.size >= MAX_CACHED_DIRECTORIES) results.clear();
  results.set(key, kind);
  return kind;
}
