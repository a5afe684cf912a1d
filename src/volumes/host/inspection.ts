/** Examines the files of a volume in a jail, because they are untrusted. */
import { formatServer, serverOfFile, type VolumeReference } from '../../model/index.ts';
import { describeExit, exec, jailCommand, readScript, statHostPath, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { failed } from '../errors.ts';
import type { ChangeSearch, DatabaseSearch, VolumeResults } from '../transport/operations.ts';
import { jailOf } from './archive.ts';
import { findDirectory, findHostPath, type HostEngines } from './directories.ts';
import { identityOf } from './staging.ts';

/** Returns the directory of a volume or a host path, or `undefined` if it has none that the daemon can read. */
async function readableDirectory(engines: HostEngines, volume: VolumeReference, signal: AbortSignal) {
  const { Name } = volume;
  if (process.getuid?.() !== 0) return undefined;
  const hostPath = await findHostPath(engines, Name, signal);
  if (hostPath !== undefined) return (await statHostPath(hostPath)) === undefined ? undefined : hostPath;
  const found = await engines.engine.findVolume(Name, signal);
  if (found?.driver !== 'local' || Object.keys(found.options).length > 0) return undefined;
  const directory = await findDirectory(engines, volume, signal);
  // The daemon cannot see the directories of an engine that is in a container.
  return (await identityOf(directory)) === undefined ? undefined : directory;
}

async function runInJail(directory: string, command: readonly string[], signal: AbortSignal): Promise<string> {
  const status = await exec(...jailCommand(jailOf(directory, true), command), { env: TOOL_ENVIRONMENT, signal });
  // A shell continues after most errors, so they would look like a volume without the files.
  if (status.code !== 0 || status.stderr !== '') throw failed(`reading the volume failed: ${describeExit(status)}`);
  return status.stdout;
}

/** Returns the data directories of databases in a volume, with the releases that have written them. */
export async function findDatabases(
  engines: HostEngines,
  { volume, subpath, paths }: DatabaseSearch,
  signal: AbortSignal,
): Promise<VolumeResults['find-databases']> {
  const directory = await readableDirectory(engines, volume, signal);
  if (directory === undefined) return [];
  const command = ['/bin/sh', '-c', readScript('find-databases.sh'), 'sh', subpath, ...paths];
  const lines = (await runInJail(directory, command, signal)).split('\n');
  return lines.flatMap((line) => {
    const [path = '', file = '', content = ''] = line.split('\t');
    const server = serverOfFile(file, content);
    return server === undefined ? [] : { path, server: formatServer(server) };
  });
}

/** Reports whether anything in a volume may have changed since a time of day, in milliseconds since the epoch. */
export async function hasChangedSince(
  engines: HostEngines,
  { volume, sinceMs, ignoresAttributes }: ChangeSearch,
  signal: AbortSignal,
): Promise<boolean> {
  const directory = await readableDirectory(engines, volume, signal);
  if (directory === undefined) return true;
  const since = `@${sinceMs / 1_000}`;
  // A process can set the modification time of a file, but not its change time. A new owner or mode updates only the latter.
  const isTouched = ['-newerct', since];
  const isWritten = [...isTouched, '-newermt', since];
  // Of a directory, only the entries count, because an engine sets the owner of an empty volume for each new container.
  const isChanged = ignoresAttributes ? isWritten : ['(', ...isWritten, '-o', '!', '-type', 'd', ...isTouched, ')'];
  const command = ['find', '/volume', ...isChanged, '-printf', 'x', '-quit'];
  return (await runInJail(directory, command, signal)) !== '';
}
