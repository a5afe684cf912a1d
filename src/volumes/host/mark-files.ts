/** Stores marks, which are small files in which a node notes which of the cluster's data each of its volumes has. */
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isHostPath } from '../../model/index.ts';
import { replaceFile, statHostPath, syncDirectory, undefinedIfNotFound } from '../../os/index.ts';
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
    async read(name) {
      const text = await readFile(fileOf(name), 'utf8').catch(undefinedIfNotFound);
      return text === undefined ? undefined : (JSON.parse(text) as VolumeMark); // Only `write` creates these files.
    },
    write: (mark) => replaceFile(fileOf(mark.Name), JSON.stringify(mark)),
    async remove(name) {
      await rm(fileOf(name), { force: true });
      await syncDirectory(directory);
    },
    fingerprint: (name, signal) => fingerprintOfData(engines, name, signal),
  };
}

/** Reads all marks in a directory. */
export async function readMarkFiles(directory: string): Promise<VolumeMark[]> {
  const names = (await readdir(directory)).filter((name) => name.endsWith('.json'));
  return await Array.fromAsync(names, async (name) => JSON.parse(await readFile(join(directory, name), 'utf8')));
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
