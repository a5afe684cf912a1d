/**
 * Finds the directories of the engine's volumes on this node, and the containers that use them. The pool is the btrfs
 * file system that has a node's volumes with snapshots.
 */
import { constants } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { checkStackVolume } from '../../agent/index.ts';
import { messageOf } from '../../base/index.ts';
import type { ContainerInspect, Engine } from '../../engine/index.ts';
import {
  boundPathOf,
  isHostPath,
  STACK_LABEL,
  taskIdOf,
  VOLUME_NAME,
  type VolumeReference,
} from '../../model/index.ts';
import { isEmptyHostDirectory, statHostPath } from '../../os/index.ts';
import { refused } from '../errors.ts';
import { createPooledData, type InitialData, isLost, requireReachable } from '../pool/pooled-data.ts';
import type { VolumePool } from '../pool/volume-pool.ts';
import type { VolumeEngine } from './volume-engine.ts';

export interface HostEngines {
  readonly engine: Pick<Engine, 'findVolume' | 'inspectContainer' | 'removeContainer' | 'stopContainer'>;
  readonly volumes: VolumeEngine;
  readonly pool?: VolumePool;
  /** Maps a host path to its location on this node. The two differ only in a lab, whose nodes share one machine. */
  readonly locatePath?: (path: string) => string;
}

/**
 * Returns the directory of a volume, or `undefined` if there is no such volume. The engine chooses the path, and no container can
 * replace that directory.
 *
 * @throws {RucheError} `volume-operation-refused` if the volume is not a plain directory, or if the reference has no right to it.
 */
export async function findDirectory(
  engines: HostEngines,
  volume: VolumeReference,
  signal: AbortSignal,
): Promise<string | undefined> {
  const directory = await locateDirectory(engines, volume, signal);
  if (directory !== undefined) await requireReachable(volume.Name, directory);
  return directory;
}

/**
 * Returns the directory of a volume whose data is to be replaced, or `undefined` if there is no such volume. The old
 * data need not be reachable: if it is lost, the directory is a broken link.
 */
export async function findTarget(
  engines: HostEngines,
  volume: VolumeReference,
  signal: AbortSignal,
): Promise<string | undefined> {
  const directory = await locateDirectory(engines, volume, signal);
  if (directory !== undefined && !(await isLost(engines.pool, directory)))
    await requireReachable(volume.Name, directory);
  return directory;
}

async function locateDirectory(
  { engine, volumes }: HostEngines,
  { Name, Labels }: VolumeReference,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (process.getuid?.() !== 0)
    throw refused('the daemon does not run as root, so it cannot access the files of volumes');
  if (!VOLUME_NAME.test(Name)) throw refused(`${JSON.stringify(Name)} is not the name of a volume`);
  const found = await engine.findVolume(Name, signal);
  if (found === undefined) return undefined;
  try {
    if (Labels[STACK_LABEL] !== undefined) checkStackVolume({ Source: Name, VolumeOptions: { Labels } }, found);
  } catch (error) {
    throw refused(messageOf(error));
  }
  // Refuse a plugin's volume, and a local one with mount options. Its directory is empty whenever no container uses it.
  if (found.driver !== 'local' || Object.keys(found.options).length > 0)
    throw refused(`volume ${Name} has a driver or driver options, and only plain local volumes can be copied`);
  return await volumes.mountPoint(Name, signal);
}

/** Arranges for a volume that does not exist yet to be created in the pool. */
export async function reserveInPool({ volumes, pool }: HostEngines, name: string, initial: InitialData): Promise<void> {
  if (!VOLUME_NAME.test(name)) throw refused(`${JSON.stringify(name)} is not the name of a volume`);
  if (pool === undefined || volumes.dataPath === undefined)
    throw refused('snapshots need the embedded engine, but this node uses the Docker Engine');
  await createPooledData(pool, volumes.dataPath(name), initial);
}

/**
 * Recreates the directory of a local volume as an empty one, if someone has deleted it. Both engines still list such a
 * volume, but no container can mount it.
 */
export async function recreateDeletedDirectory(
  { volumes }: HostEngines,
  name: string,
  labels: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<void> {
  if (process.getuid?.() !== 0) return;
  const dataDirectory = await volumes.mountPoint(name, signal);
  const volumeDirectory = dirname(dataDirectory);
  // The daemon cannot see the directories of an engine that is in a container.
  if ((await statHostPath(dirname(volumeDirectory))) === undefined) return;
  if ((await statHostPath(volumeDirectory)) !== undefined) return;
  await volumes.create(name, labels);
  await mkdir(dataDirectory, { recursive: true });
}

/** Returns the directory of a plain local volume. It refuses a volume that does not exist. */
export async function requireDirectory(
  engines: HostEngines,
  volume: VolumeReference,
  signal: AbortSignal,
): Promise<string> {
  const directory = await findDirectory(engines, volume, signal);
  if (directory === undefined) throw refused(`volume ${volume.Name} does not exist`);
  return directory;
}

/**
 * Names a container in an error by its ID. Operators see these errors, and the container's name could reveal a service
 * of another stack.
 */
export const describeContainer = ({ Id }: ContainerInspect): string => `container ${Id.slice(0, 12)}`;

/** Returns the containers that mount a volume, whether or not they run. */
export async function inspectUsers(
  { engine, volumes }: HostEngines,
  name: string,
  which: 'all' | 'writers',
  signal: AbortSignal,
): Promise<ContainerInspect[]> {
  const listed = (await volumes.containersOf(name)).filter(({ Mounts }) =>
    Mounts.some(({ Name, RW }) => Name === name && (which === 'all' || RW !== false)),
  );
  const inspected = await Promise.all(listed.map(({ Id }) => engine.inspectContainer(Id, signal)));
  return inspected.filter((container) => container !== undefined);
}

/**
 * Removes the stopped containers of services' old tasks that mount a volume. They would keep the volume in use long
 * after those tasks have exited.
 *
 * @throws {RucheError} `volume-operation-refused` if any other container mounts the volume.
 */
export async function removeEndedTasks(engines: HostEngines, name: string, signal: AbortSignal): Promise<void> {
  const users = await inspectUsers(engines, name, 'all', signal);
  const user = users.find(({ State, Config }) => State.Running || taskIdOf(Config.Labels) === undefined);
  if (user !== undefined) throw refused(`${describeContainer(user)} uses volume ${name}`);
  for (const { Id } of users) await engines.engine.removeContainer(Id, signal);
}

/** Returns where this node has a host path, or the one to which a volume is bound. Any other volume has none. */
export async function findHostPath(
  { engine, locatePath }: HostEngines,
  name: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (isHostPath(name)) return locatePath?.(name) ?? name;
  const volume = await engine.findVolume(name, signal);
  return volume && boundPathOf(volume.driver, volume.options);
}

export async function probeHostPath(
  { locatePath }: HostEngines,
  name: string,
): Promise<'missing' | 'empty' | 'filled'> {
  const path = locatePath?.(name) ?? name;
  const stats = await statHostPath(path);
  if (stats === undefined) return 'missing';
  const isDirectory = (stats.mode & constants.S_IFMT) === constants.S_IFDIR;
  return isDirectory && (await isEmptyHostDirectory(path)) ? 'empty' : 'filled';
}
