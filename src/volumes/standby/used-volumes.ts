import { isStandbyHolder, taskIdOf } from '../../model/index.ts';
import { type HostEngines, inspectUsers } from '../host/directories.ts';
import type { VolumePool } from '../pool/volume-pool.ts';

const TIMEOUT_MS = 30_000;

/** Returns the names of the volumes that this node syncs to a standby, and that a running task writes to. */
export async function findUsedVolumesWithStandby(engines: HostEngines, pool: VolumePool): Promise<Set<string>> {
  const synced = pool.snapshots.list().filter(({ holds, isReceived }) => !isReceived && holds.some(isStandbyHolder));
  const used = new Set<string>();
  for (const name of new Set(synced.map(({ volume }) => volume))) {
    const writers = await inspectUsers(engines, name, 'writers', AbortSignal.timeout(TIMEOUT_MS));
    if (writers.some(({ State, Config }) => State.Running && taskIdOf(Config.Labels) !== undefined)) used.add(name);
  }
  return used;
}
