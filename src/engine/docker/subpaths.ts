/**
 * A Docker Engine follows the links in a volume's subpath on the host, and only then checks that the result is inside the volume. Its
 * errors would therefore tell the volume's owner which files the node has.
 */
import { posix } from 'node:path';
import { messageOf } from '../../base/index.ts';
import { readHostLink } from '../../os/index.ts';
import { engineError } from '../errors.ts';

/** Limits the components of a subpath, including those in its links. */
const MAX_STEPS = 256;
const ENGINE_SUBPATH_ERROR = /cannot access path |path concatenation escapes the base directory/;

/**
 * Follows the links in a subpath, and stops before it would read anything outside the volume's directory.
 *
 * @throws {RucheError} `subpath-unusable`
 */
export async function requireInsideVolume(directory: string, subpath: string): Promise<void> {
  const remaining = subpath.split('/');
  let current = '.';
  for (let steps = 0; remaining.length > 0; steps++) {
    const path = posix.join(current, remaining.shift() ?? '');
    if (path === '..' || steps > MAX_STEPS) throw engineError('subpath-unusable');
    const link = path === '.' ? undefined : await readHostLink(posix.join(directory, path));
    // Names that are not UTF-8 are decoded to this character, so it does not identify a file.
    if (link?.startsWith('/') || link?.includes('\ufffd')) throw engineError('subpath-unusable');
    if (link === undefined) current = path;
    else remaining.unshift(...link.split('/'));
  }
}

/** Replaces the engine's errors about a subpath, because a container can change a link after `requireInsideVolume`. */
export function withoutHostPaths(error: unknown): unknown {
  return ENGINE_SUBPATH_ERROR.test(messageOf(error)) ? engineError('subpath-unusable') : error;
}
