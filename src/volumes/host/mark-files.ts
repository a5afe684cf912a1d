/** Stores marks, which are small files in which a node notes which of the cluster's data each of its volumes has. */

import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { RucheError } from '../../base/index.ts';
import { isHostPath } from '../../model/index.ts';
import { identifyHostDirectory, isEmptyHostDirectory, statHostPath, syncDirectory } from '../../os/index.ts';
import { isRefusedFile } from '../errors.ts';
import { markFormat } from '../formats/formats.ts';
import { findHostPath, type HostEngines } from './directories.ts';
import { type FoundDirectory, type MarkStorage, skipRefusedMark, type VolumeMark } from './marks.ts';
import { identityOf, identityOfOwnDirectory } from './staging.ts';

/** The fingerprint of data whose identity cannot be determined, such as a host path. Only its existence is checked. */
const EXISTS = 'exists';

export interface MarkFiles extends MarkStorage {
  /** Reads all marks. It omits a file that is damaged or too new, so that the node's other volumes stay usable. */
  readAll(): Promise<VolumeMark[]>;
}

/** Opens the directory that has one file for each marked volume. */
export async function openMarkFiles(engines: HostEngines, directory: string): Promise<MarkFiles> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await syncDirectory(dirname(directory));
  const fileOf = (name: string) => join(directory, `${hash('sha256', name)}.json`);
  /** The errors of the files that were damaged or too new when they were last read. */
  const refusals = new Map<string, string>();

  async function readFile(file: string): Promise<VolumeMark | undefined> {
    try {
      const mark = await markFormat.read(file);
      refusals.delete(file);
      return mark;
    } catch (error) {
      if (isRefusedFile(error)) refusals.set(file, error.message);
      throw error;
    }
  }

  return {
    read: (name) => readFile(fileOf(name)),
    async readAll() {
      const names = (await readdir(directory)).filter((name) => name.endsWith('.json'));
      const marks = await Array.fromAsync(names, (name) => readFile(join(directory, name)).catch(skipRefusedMark));
      return marks.filter((mark) => mark !== undefined);
    },
    write: (mark) => markFormat.write(fileOf(mark.Name), mark),
    async remove(name) {
      await markFormat.remove(fileOf(name));
      await syncDirectory(directory);
    },
    fingerprint: (name, signal) => fingerprintOfData(engines, name, signal),
    findHostDirectory: (name, signal) => findHostDirectory(engines, name, signal),
    // The mark of a volume in the trash is not read again after the user has moved it away.
    findRefusal: () => [...refusals].find(([file]) => existsSync(file))?.[1],
  };
}

/**
 * Returns a text that changes when a volume is deleted and created again, or `undefined` if the volume or host path
 * does not exist.
 *
 * Both engines create a directory for each volume, with the data in a subdirectory. The outer one identifies the
 * volume, because nothing is mounted on it. A host path has no fingerprint, because editors and administrators
 * replace it on purpose. `findHostDirectory` examines it instead.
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

async function findHostDirectory(engines: HostEngines, name: string, signal: AbortSignal): Promise<FoundDirectory> {
  const path = process.getuid?.() === 0 ? await findHostPath(engines, name, signal) : undefined;
  if (path === undefined) return { state: 'none' };
  const identity = await identifyHostDirectory(path);
  if (identity === undefined) return { state: (await statHostPath(path)) === undefined ? 'missing' : 'none' };
  return { state: (await isEvidentlyEmpty(path)) ? 'empty' : 'filled', identity };
}

/** A file server can deny root a directory that the task's user may read, as NFS does with `root_squash`. */
async function isEvidentlyEmpty(path: string): Promise<boolean> {
  try {
    return await isEmptyHostDirectory(path);
  } catch (error) {
    if (error instanceof RucheError && error.code === 'path-inaccessible') return false;
    throw error;
  }
}
