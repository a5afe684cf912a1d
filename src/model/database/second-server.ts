/**
 * Decides whether two servers may run on one node. A node asks this before each task starts, and a plan asks it early.
 *
 * The lock file of a database does not work across containers, because they do not see each other's processes. Other
 * programs share volumes as they do under Compose.
 */
import type { Mount } from '../spec/container-spec.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { boundPathOf, dataNameOf, mountAbove, normalPath } from '../volume/local-volumes.ts';
import { type DataServer, databaseOf } from './database.ts';
import { DATABASE_NAMES } from './database-server.ts';

/** A server with the mounts of its container. The templates in their sources must be expanded. */
export interface MountedServer extends DataServer {
  readonly mounts: readonly Mount[];
}

/**
 * How two servers are related.
 *
 * - `replicas`: they are different replicas of one service.
 * - `accepted-overlap`: one replaces the other in a start-first update with `ruche.update.overlap=always`.
 * - `other`: anything else, including an update without that label.
 */
export type ServerRelation = 'replicas' | 'accepted-overlap' | 'other';

/** Returns the directory of `server` that `other` opens too, unless the two may share it. */
export function findContestedDirectory(
  server: MountedServer,
  other: MountedServer,
  relation: ServerRelation,
): string | undefined {
  const isDatabase = DATABASE_NAMES.some((name) => name === server.store);
  if (relation !== 'other' && !isDatabase) return undefined;
  const opened = other.directories.flatMap((directory) => locationOf(directory, other.mounts) ?? []);
  return server.directories.find((directory) => {
    const location = locationOf(directory, server.mounts);
    return location !== undefined && opened.includes(location);
  });
}

/** Returns the server that a deployment has recognized in a service. Of the other stores, only a node knows the files. */
export function recordedServerOf(spec: ServiceSpec): MountedServer | undefined {
  const database = databaseOf(spec);
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  return database && { store: database.name, directories: [database.directory], mounts };
}

/** Like `findContestedDirectory`, for the recorded servers of two services if they ran on one node. */
export function findSharedDirectory(
  spec: ServiceSpec,
  other: ServiceSpec,
  relation: ServerRelation,
): string | undefined {
  const [server, otherServer] = [spec, other].map(recordedServerOf);
  const directory = server && otherServer && findContestedDirectory(server, otherServer, relation);
  if (server === undefined || directory === undefined) return undefined;
  // A template gives each service or replica its own volume, but a successor gets that of its predecessor.
  const isTemplate = mountAbove(server.mounts, directory)?.Source?.includes('{{');
  return isTemplate && relation !== 'accepted-overlap' ? undefined : directory;
}

/** Returns a text that is equal for two writable directories of containers if they are the same one on the node. */
function locationOf(directory: string, mounts: readonly Mount[]): string | undefined {
  const mount = mountAbove(mounts, directory);
  if (!mount?.Source || mount.ReadOnly) return undefined;
  const { Subpath = '', DriverConfig: { Name, Options = {} } = {} } = mount.VolumeOptions ?? {};
  const source = boundPathOf(Name || 'local', Options) ?? dataNameOf(mount);
  const inside = directory.slice(normalPath(mount.Target ?? '').length);
  const path = normalPath(`${source}/${Subpath}/${inside}`);
  // Without the slash, the volume `data` differs from the host path `/data`.
  return source.startsWith('/') ? path : path.slice(1);
}
