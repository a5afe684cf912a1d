import type { Stats } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { describeExit, osError, runCommand } from '../os/index.ts';

const MAX_CACHED_DIRECTORIES = 4096;
/** The key includes the change time, which changes with a directory's extended attributes. */
const results = new Map<string, boolean>();

/**
 * Reports whether a directory of an overlay layer hides the lower layers. Uses tar, because Node.js cannot read extended attributes.
 * tar gets only a descriptor, and it reads no entry of the directory.
 */
export async function isOpaque({ handle, stats }: { handle: FileHandle; stats: Stats }): Promise<boolean> {
  const key = `${stats.dev} ${stats.ino} ${stats.ctimeMs}`;
  const known = results.get(key);
  if (known !== undefined) return known;
  const xattrs = ['--xattrs', '--xattrs-include=trusted.overlay.opaque'];
  const args = ['-C', '/proc/self/fd/3', ...xattrs, '--no-recursion', '-cf', '-', '.'];
  const result = await runCommand('tar', args, { inheritFds: [handle.fd] });
  // tar exits with 1 if a running container changes the directory.
  if (result.code !== 0 && result.code !== 1)
    throw osError('engine-tool-failed', { tool: 'tar', reason: describeExit(result) });
  const hasAttribute = result.stdout.includes('trusted.overlay.opaque=y\n');
  if (results.size >= MAX_CACHED_DIRECTORIES) results.clear();
  results.set(key, hasAttribute);
  return hasAttribute;
}
