import {
  localVolumeMounts,
  type Mount,
  type Node,
  type NodeId,
  nameOf,
  projectDirectories,
  type Service,
  STACK_LABEL,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  isKnownToRun,
  isLive,
  newestOf,
  type SlotKey,
  slotKey,
  slotKeyOf,
  slotRefOf,
} from '../../replicas/tasks/index.ts';
import { findVolumeLocation, findVolumeLocations } from './locate.ts';
import { expandMounts, isRejectedOn, replicaContext } from './mounts.ts';

/** One slot of a service. */
export interface Replica {
  readonly service: Service;
  readonly key: SlotKey;
  /** The slot's number, or `undefined` for a global service. */
  readonly slot: number | undefined;
  /** The node on which the replica runs, last ran or is about to run. That node may have been removed. */
  readonly nodeId: NodeId | undefined;
  readonly runningTask: Task | undefined;
  /** The volumes of other stacks that its spec names, but its node does not let it mount. It is not a user of those. */
  readonly rejectedVolumes?: readonly string[];
}

type MountingReplica = Pick<Replica, 'service' | 'slot' | 'rejectedVolumes'>;

/** Returns a name such as `db.1`. */
export function nameOfReplica({ service, slot, nodeId }: Replica): string {
  return `${nameOf('service', service)}.${slot ?? nodeId}`;
}

export const referenceOfSlot = ({ service, slot = 0 }: Replica) => ({ ServiceID: service.ID, Slot: slot });

/**
 * Returns the slots that have a live task. For a service without any, it returns those that have left data on a node.
 */
export function replicasOf(view: View, service: Service): Replica[] {
  return placedReplicas(view, service).map((replica) => {
    const node = view.get('node', replica.nodeId ?? '');
    if (node === undefined) return replica;
    const rejectedVolumes = volumeMountsOn(replica, node).flatMap(({ Source: name = '', VolumeOptions }) =>
      isRejectedOn(view, node.ID, { name, stack: VolumeOptions?.Labels?.[STACK_LABEL] }) ? name : [],
    );
    return rejectedVolumes.length === 0 ? replica : { ...replica, rejectedVolumes };
  });
}

function placedReplicas(view: View, service: Service): Replica[] {
  const slots = Map.groupBy([...view.tasksOfService(service.ID)].filter(isLive), slotKeyOf);
  if (slots.size === 0)
    return findVolumeLocations(view, service.ID).map(({ Slot: slot, NodeID: nodeId }) => {
      return { service, key: slotKey(service.ID, { kind: 'slot', slot }), slot, nodeId, runningTask: undefined };
    });
  return Array.from(slots, ([key, tasks]) => {
    const newest = newestOf(tasks);
    const slot = newest !== undefined && slotRefOf(newest).kind === 'slot' ? newest.Slot : undefined;
    const runningTask = newestOf(tasks.filter((task) => isKnownToRun(view, task)));
    const location = slot === undefined ? undefined : findVolumeLocation(view, service.ID, slot);
    return { service, key, slot, nodeId: runningTask?.NodeID ?? location?.NodeID ?? newest?.NodeID, runningTask };
  });
}

/** Returns the replicas of all services that mount a named volume. It scans the services. */
export function replicasWithVolumes(view: View): Replica[] {
  return [...view.list('service')]
    .filter((service) => namedMounts(service).length > 0)
    .flatMap((service) => replicasOf(view, service));
}

/**
 * Returns the mounts of named volumes in a service's current spec, with their templates expanded for a replica on a
 * node.
 */
export function volumeMountsOn(replica: MountingReplica, node: Node): readonly Mount[] {
  return acceptedMounts(replica, node, namedMounts(replica.service));
}

/** Like `volumeMountsOn`, but only for writable local volumes that outlive a task, and with one mount for each. */
export function dataMountsOn(replica: MountingReplica, node: Node): readonly Mount[] {
  const local = new Set(localVolumeMounts(replica.service.Spec.TaskTemplate));
  const declared = namedMounts(replica.service).filter((mount) => local.has(mount));
  const mounts = acceptedMounts(replica, node, declared);
  return [...new Map(mounts.map((mount) => [mount.Source, mount])).values()];
}

/** Like `dataMountsOn`, but it includes the volumes that the replica only reads. */
export function localMountsOn(replica: MountingReplica, node: Node): readonly Mount[] {
  const { service } = replica;
  const { TaskTemplate } = service.Spec;
  // Each node fetches the read-only directories of a project for itself.
  const fetched = projectDirectories(TaskTemplate).flatMap(({ Kind, Volume }) => (Kind === 'content' ? Volume : []));
  const Mounts = (TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter((mount) => !fetched.includes(mount.Source ?? ''))
    .map((mount) => ({ ...mount, ReadOnly: false }));
  const Spec = { ...service.Spec, TaskTemplate: { ...TaskTemplate, ContainerSpec: { Mounts } } };
  return dataMountsOn({ ...replica, service: { ...service, Spec } }, node);
}

function acceptedMounts(
  { service, slot, rejectedVolumes = [] }: MountingReplica,
  node: Node,
  mounts: readonly Mount[],
) {
  const expanded = expandMounts(mounts, replicaContext(service, slot, node));
  return expanded.filter(({ Source = '' }) => !rejectedVolumes.includes(Source));
}

function namedMounts({ Spec }: Service): Mount[] {
  return (Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(({ Type, Source }) => Type === 'volume' && Source);
}
