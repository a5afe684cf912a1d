/** Stores marks, which are small files in which a node notes which of the cluster's data each of its volumes has. */

import { hash } from 'node:crypto';
import { mkdir, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Log } from '../../base/index.ts';
import { isHostPath } from '../../model/index.ts';
import { statHostPath, syncDirectory } from '../../os/index.ts';
import { markFormat } from '../formats/formats.ts';
import { isRefusedFile } from '../formats/stored-format.ts';
import type { HostEngines } from './directories.ts';
import type { MarkStorage, VolumeMark } from './marks.ts';
import { identityOf, identityOfOwnDirectory } from './staging.ts';

/** The fingerprint of data whose identity cannot be determined, such as a host path. Only its existence is checked. */
const EXISTS = 'exists';

/** Opens the directory that has one file for each marked volume. */
export async function openMarkFiles(engines: HostEngines, directory: string): Promise<MarkStorage> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await syncDirectory(dirname(directory));
  const fileOf = (name: string) => join(directory, `${hash('sha256', name)}.json`);
  return {
    read: (name) => markFormat.read(fileOf(name)),
    write: (mark) => markFormat.write(fileOf(mark.Name), mark),
    async remove(name) {
      await markFormat.remove(fileOf(name));
      await syncDirectory(directory);
    },
    fingerprint: (name, signal) => fingerprintOfData(engines, name, signal),
  };
}

/** Reads the marks in a directory. It logs and omits a file that it cannot read, so that the node's other volumes stay usable. */
export async function readMarkFiles(directory: string, log: Pick<Log, 'warn'>): Promise<VolumeMark[]> {
  const names = (await readdir(directory)).filter((name) => name.endsWith('.json'));
  const marks = await Array.fromAsync(names, (name) =>
    markFormat.read(join(directory, name)).catch(skipRefusedMark(log)),
  );
  return marks.filter((mark) => mark !== undefined);
}

/** Returns an error handler that logs a mark which is damaged or too new, and rethrows any other error. */
export function skipRefusedMark(log: Pick<Log, 'warn'>): (error: unknown) => undefined {
  return (error) => {
    if (!isRefusedFile(error)) throw error;
    log.warn({ error: error.message }, 'cannot read the mark of a volume');
    return undefined;
  };
}

/**
 * Returns a text that changes when a volume is deleted and created again, or `undefined` if the volume or host path
 * does not exist.
 *
 * Both engines create a directory for each volume, with the data in a subdirectory. The outer one identifies the
 * volume, because nothing is mounted on it. A host path has no identity: it can be on any file system, and editors
 * replace files, so its inode means nothing.
 */
async function fingerprintOfData(
  { engine, volumes, locatePath }: HostEngines,
  name: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const isRoot = process.getuid?.() === 0;
  if (isHostPath(name))
    return !isRoot || (await statHostPath(locatePath?.(name) ?? name)) !== undefined ? EXISTS : undefined;
  const volume = await engine.findVolume(name, signal);
  if (volume === undefined) return undefined;
  if (volume.driver !== 'local' || !isRoot) return EXISTS;
  // The embedded engine keeps its volumes on the daemon's own disk, so the cheaper check that starts no program is
  // safe. That matters because each sync to a standby calls this twice.
  const identify = volumes.dataPath === undefined ? identityOf : identityOfOwnDirectory;
  // The daemon cannot see the directories of an engine that is in a container.
  return (await identify(dirname(await volumes.mountPoint(name, signal)))) ?? EXISTS;
}
