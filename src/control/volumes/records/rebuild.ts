/**
 * The rules for services with `ruche.volume.rebuild`. Their replicas are the members of a replicated database, so a
 * member that starts empty copies the data from the others. See docs/design/replicated-databases.md#the-postgresql-recipe.
 */

import { type Node, rebuildsVolumes, type Service, type Task, type VolumeRecord } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isKnownReady, isLive } from '../../replicas/tasks/index.ts';
import { mountsOfTask } from './mounts.ts';
import { findVolumeRecord, isLeftBehind, type RecordWrites } from './records.ts';
import { dataMountsOn } from './replicas.ts';

/** Returns the service whose members replicate a record, unless another service writes to it too. */
export function replicatingService(view: View, { Claims }: VolumeRecord): Service | undefined {
  const service = Claims[0] && view.get('service', Claims[0].ServiceID);
  if (service === undefined || !rebuildsVolumes(service.Spec)) return undefined;
  const isOfMembers = Claims.every(({ ServiceID, Slot }) => ServiceID === service.ID && Slot !== undefined);
  return isOfMembers ? service : undefined;
}

/** Reports whether a record is dispensable now, because a ready member on another node has its data. */
export function canRebuild(view: View, record: VolumeRecord): boolean {
  const service = replicatingService(view, record);
  if (service === undefined) return false;
  return [...view.tasksOfService(service.ID)].some(
    (task) => task.NodeID !== record.NodeID && isLive(task) && isKnownReady(view, task),
  );
}

/**
 * Reports whether a task would get the volume of another member on a node. That node looks free while the other member
 * restarts.
 */
export function hasOtherMember(view: View, task: Task, node: Node): boolean {
  const written = mountsOfTask(view, task, node).filter(({ isWritable }) => isWritable);
  const claims = written.flatMap(({ name }) => findVolumeRecord(view, node.ID, name)?.Claims ?? []);
  return claims.some(
    ({ ServiceID, Slot = 0 }) =>
      ServiceID === task.ServiceID && Slot !== task.Slot && [...view.tasksOfSlot(ServiceID, Slot)].some(isLive),
  );
}

/**
 * Makes the other members start empty after one has loaded a dump into `loaded`. With their former data, they could
 * outvote it. That includes the copies that a scale-down has released. Those on removed nodes are rebuilt anyway.
 * Returns the new records.
 */
export function emptyOtherCopies(
  writes: RecordWrites,
  service: Service,
  loaded: readonly VolumeRecord[],
): VolumeRecord[] {
  const { view } = writes;
  const targetsOf = (record: VolumeRecord) => mountTargets(view, service, record);
  const loadedTargets = loaded.flatMap(targetsOf);
  const claimed = [...view.find('volumeRecord', 'service', service.ID)].filter((record) =>
    targetsOf(record).some((target) => loadedTargets.includes(target)),
  );
  const released = loaded.flatMap(({ Name, Stack }) =>
    [...view.find('volumeRecord', 'volume', Name)].filter(
      (record) => record.Stack === Stack && record.Claims.length === 0 && !isLeftBehind(record),
    ),
  );
  return [...claimed, ...released].flatMap((record) => {
    if (loaded.includes(record) || view.get('node', record.NodeID) === undefined) return [];
    const { ID, Problem: _problem, Branches: _branches, ...kept } = record;
    return writes.create({ ...kept, State: 'new', StartsEmpty: true, Replaces: ID });
  });
}

/**
 * Returns the paths at which a service mounts a record. They identify corresponding volumes even if the names depend on
 * the slot.
 */
function mountTargets(view: View, service: Service, { Name, NodeID, Claims }: VolumeRecord): string[] {
  const node = view.get('node', NodeID);
  if (node === undefined) return [];
  return Claims.filter(({ ServiceID }) => ServiceID === service.ID)
    .flatMap(({ Slot: slot }) => dataMountsOn({ service, slot }, node))
    .flatMap(({ Source, Target = '' }) => (Source === Name ? Target : []));
}
