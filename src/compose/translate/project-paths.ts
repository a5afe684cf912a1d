/** Decides which bind mounts refer to the project, and which to the nodes. See docs/reference/compose.md#relative-bind-mounts. */
import { cleanPath, isOverlappingData, isWithinPath } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeMount } from '../load/schema.ts';
import type { Place, Translation } from './context.ts';

/** A Compose file that lies directly in one of these does not make the machine's own files a part of its project. */
const SYSTEM_DIRECTORIES = ['/', '/etc', '/home', '/mnt', '/opt', '/run', '/srv', '/tmp', '/usr', '/var', '/var/lib'];

/** Returns the absolute path on the client whose files a mount gets, or `undefined` if it is not a bind mount of the project. */
export function projectSourceOf(mount: ComposeMount, place: Place): string | undefined {
  if (mount.type !== 'bind') return undefined;
  if (isRelative(place)) return mount.source;
  return isDeployedHostPath(mount, place.translation) ? undefined : absoluteProjectSource(mount, place.translation);
}

function isRelative(place: Place): boolean {
  const { written } = place.key('source');
  return written?.kind === 'scalar' && written.relativeTo === 'project';
}

/** Returns the source of a mount that becomes a volume, if the file has an absolute path for it, and explains that in the plan. */
export function noteAbsoluteSource({ source = '' }: ComposeMount, place: Place): string | undefined {
  if (isRelative(place)) return undefined;
  place.notice(
    'This path is inside the project, so it becomes a volume. To use the path on the nodes instead, add the option "rprivate".',
  );
  return cleanPath(source);
}

/** Rejects a host path that was a volume in the checkout of the running revision, because the service would start without its data. */
export function rejectFormerProjectPath({ source = '', bind }: ComposeMount, place: Place): void {
  const { projectPaths = [] } = place.translation.paths;
  if (bind?.propagation !== undefined || !projectPaths.includes(cleanPath(source))) return;
  place.reject(
    'relative-bind-mount',
    `${quote(source)} was inside the project in the last deployment, so its data is in a volume; write it as a relative path, or add the option "rprivate" to use the path on the nodes without that data`,
  );
}

/** Warns about a host path that a new stack would take from the project. */
export function warnAboutKeptHostPath(mount: ComposeMount, place: Place): void {
  if (absoluteProjectSource(mount, place.translation) === undefined) return;
  place.warn(
    `${quote(mount.source ?? '')} stays a path on the nodes, because the stack already uses it there. To send the project's files instead, write a relative path. To keep it, add the option "rprivate".`,
  );
}

/** Returns the normal form of an absolute path if it lies inside the project. */
export function pathInProject(written: string, { directory, paths }: Translation): string | undefined {
  if (SYSTEM_DIRECTORIES.includes(directory) || written.includes('{{')) return undefined;
  const path = cleanPath(written);
  if (isWithinPath(path, directory)) return path;
  const { link } = paths;
  if (link === undefined || !isWithinPath(path, link.path)) return undefined;
  const resolved = link.target + path.slice(link.path.length);
  return isWithinPath(resolved, directory) ? resolved : undefined;
}

function absoluteProjectSource({ source = '', bind }: ComposeMount, translation: Translation): string | undefined {
  const path = pathInProject(source, translation);
  // Propagation, sockets and devices have a meaning only on the node.
  if (path === undefined || bind?.propagation !== undefined) return undefined;
  return translation.files.stat(path)?.kind === 'other' ? undefined : path;
}

/** A stack that was deployed from a node may have its data in the project's directory there. A volume would start without that data. */
function isDeployedHostPath({ source = '' }: ComposeMount, translation: Translation): boolean {
  const { hostPaths = [] } = translation.paths;
  return hostPaths.some(
    (path) => isOverlappingData(path, cleanPath(source)) && pathInProject(path, translation) !== undefined,
  );
}
