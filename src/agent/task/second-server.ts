/**
 * Keeps a database from opening files that a container outside the cluster's tasks has open, such as that of a Compose
 * project. PostgreSQL's own lock does not work across containers, and two servers corrupt the data.
 */
import type { ContainerInspect } from '../../engine/index.ts';
import { dataNameOf, findDataDirectory, type Mount, mountAbove, normalPath, TASK_ID_LABEL } from '../../model/index.ts';
import { agentError } from '../errors.ts';

/**
 * @param directory The data directory of a new task, which has these mounts.
 * @param containers All containers of the node.
 * @throws {RucheError} A retryable error if one of them is a database server with the same files.
 */
export function refuseSecondServer(
  directory: string,
  mounts: readonly Mount[],
  containers: readonly ContainerInspect[],
): void {
  const location = locate(directory, mounts);
  if (location === undefined) return;
  const other = containers.find((container) => mayRunByItself(container) && locateDatabase(container) === location);
  if (other !== undefined) throw agentError('database-in-use', { container: other.Name.slice(1), directory });
}

/** The managers order the tasks. An engine starts a container with the policy `always` again, even if a user has stopped it. */
function mayRunByItself({ Config, State, HostConfig }: ContainerInspect): boolean {
  if (Config.Labels?.[TASK_ID_LABEL] !== undefined) return false;
  return State.Running || HostConfig?.RestartPolicy?.Name === 'always';
}

function locateDatabase({ Config, Mounts }: ContainerInspect): string | undefined {
  const process = { Env: Config.Env ?? [], Entrypoint: Config.Entrypoint ?? [], Cmd: Config.Cmd ?? [] };
  const directory = findDataDirectory({}, process);
  const writable = (Mounts ?? []).filter(({ RW }) => RW);
  const mounts = writable.map(({ Name, Source = '', Destination = '' }) => ({
    Source: Name || Source,
    Target: Destination,
  }));
  return directory === undefined ? undefined : locate(directory, mounts);
}

/** Returns a text that is equal for two directories of containers if they are the same one on the node. */
function locate(directory: string, mounts: readonly Mount[]): string | undefined {
  const mount = mountAbove(mounts, directory);
  if (!mount?.Source) return undefined;
  const inside = directory.slice(normalPath(mount.Target ?? '').length);
  return normalPath(`${dataNameOf(mount)}/${mount.VolumeOptions?.Subpath ?? ''}/${inside}`);
}
