import type { Stats } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { readTar } from '../images/tar/index.ts';
import { describeExit, osError, runCommand } from '../os/index.ts';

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
  const attributes = await readOverlayAttributes(handle);
  let kind: DirectoryKind = 'merged';
  if (attributes.get(OPAQUE) === 'y') kind = 'opaque';
  else if (attributes.has(REDIRECT)) kind = 'redirected';
  if (results.size >= MAX_CACHED_DIRECTORIES) results.clear();
  results.set(key, kind);
  return kind;
}

/** Uses tar, because Node.js cannot read extended attributes. tar gets only a descriptor, and it reads no entry of the directory. */
async function readOverlayAttributes(handle: FileHandle): Promise<ReadonlyMap<string, string>> {
  const xattrs = ['--xattrs', `--xattrs-include=${OPAQUE}`, `--xattrs-include=${REDIRECT}`];
  const args = ['-C', '/proc/self/fd/3', ...xattrs, '--no-recursion', '-cf', '-', '.'];
  const result = await runCommand('tar', args, { inheritFds: [handle.fd], encoding: 'latin1' });
  // tar exits with 1 if a running container changes the directory.
  if (result.code === 0 || result.code === 1)
    for await (const { header } of readTar(Readable.from([Buffer.from(result.stdout, 'latin1')]))) return header.xattrs;
  throw osError('engine-tool-failed', { tool: 'tar', reason: describeExit(result) });
}
