/** Connects `NodeCopies` to a node's engine and pool. */
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Clock, type Log, type Random, wallTime } from '../../base/index.ts';
import { volumeError } from '../../engine/index.ts';
import { COMMAND, STACK_LABEL } from '../../model/index.ts';
import { refused } from '../errors.ts';
import type { HostEngines } from '../host/directories.ts';
import { isTrashed, type VolumeMark, type VolumeMarks } from '../host/marks.ts';
import { createVolume, hasData, identityOf } from '../host/staging.ts';
import { isLost, moveData, subvolumeOf } from '../pool/pooled-data.ts';
import { newSnapshotId } from '../pool/snapshot-store.ts';
import { NodeCopies, type SnapshotStorage } from './node-copies.ts';
import { type VolumeStorage, VolumeTrash } from './volume-trash.ts';

const never = new AbortController().signal;

const NO_SNAPSHOTS: SnapshotStorage = { list: () => [], change: async () => undefined, deleteIf: async () => true };

/**
 * Returns the copies of a node, and lets its pool apply the retention to them.
 *
 * @param stored All marks of the node.
 */
export function openNodeCopies(
  engines: HostEngines,
  marks: VolumeMarks,
  stored: readonly VolumeMark[],
  { clock, random, log }: { readonly clock: Clock; readonly random: Random; readonly log: Pick<Log, 'info' | 'warn'> },
): NodeCopies {
  const volumes = volumeStorage(engines);
  const copies = new NodeCopies({
    marks,
    volumes,
    trash: new VolumeTrash(volumes, marks, stored.filter(isTrashed)),
    snapshots: engines.pool?.snapshots ?? NO_SNAPSHOTS,
    wall: () => wallTime(clock),
    newId: () => newSnapshotId(random),
    log,
  });
  engines.pool?.attach(copies);
  return copies;
}

function volumeStorage(engines: HostEngines): VolumeStorage {
  const { engine, volumes, pool } = engines;
  return {
    async inspect(name, signal) {
      const found = await engine.findVolume(name, signal);
      if (found?.driver !== 'local' || Object.keys(found.options).length > 0) return undefined;
      const stack = found.labels?.[STACK_LABEL];
      const directory = await volumes.mountPoint(name, signal);
      const subvolume = await subvolumeOf(directory);
      if (subvolume === undefined) await requireAccess(name, directory);
      if ((await identityOf(directory)) !== undefined) return { stack, subvolume, hasData: await hasData(directory) };
      // The data in a pool that is not mounted cannot be read, but its link can be moved.
      const isUnmounted = subvolume !== undefined && !(await isLost(pool, directory));
      return { stack, subvolume, hasData: isUnmounted, isLost: !isUnmounted };
    },
    async requireUnused(name) {
      const containers = (await volumes.containersOf(name)).map(({ Id }) => Id);
      if (containers.length > 0) throw volumeError('volume-in-use', { name, containers: containers.join(', ') });
    },
    async create(Name) {
      // An interrupted swap can leave its volume in the trash without a directory.
      if ((await engine.findVolume(Name, never)) === undefined)
        await createVolume(engines, { Name, Labels: {} }, never);
    },
    async moveData(from, to) {
      const source = await volumes.mountPoint(from, never);
      await moveData(pool, source, await volumes.mountPoint(to, never));
      // An engine expects the directory of a volume that it removes.
      await mkdir(source);
    },
    deleteVolume: (name) => volumes.remove(name),
  };
}

/** Throws if the daemon cannot see a volume's directory, so that such a volume is not mistaken for an empty one. */
async function requireAccess(name: string, directory: string): Promise<void> {
  const allVolumes = dirname(dirname(directory));
  if (process.getuid?.() === 0 && (await identityOf(allVolumes)) !== undefined) return;
  throw refused(
    `volume ${name} cannot be moved to the trash, because the daemon has no access to ${directory}; to delete it permanently, run "${COMMAND.dockerVolumeRm}" on that Docker Engine itself`,
  );
}
