import {
  dataMounts,
  isTerminal,
  type Node,
  type Service,
  type ServiceId,
  type Task,
  type VolumeLocation,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isLive } from '../../replicas/tasks/index.ts';
import { findVolumeLocations, type SlotLocation } from '../../volumes/records/index.ts';

/** The number of active tasks that a service has on one node. */
export interface Presence {
  readonly node: Node;
  readonly tasks: number;
  /** How many of them stop once their start-first replacement runs. */
  readonly replaced: number;
}

/** Finds the active tasks of a service. The scheduler uses its own state, which includes its latest assignments. */
export type Locate = (serviceId: ServiceId) => readonly Presence[];

/** Returns whether a task is assigned to a node and is meant to run there. */
export function isActive(task: Task): boolean {
  return isLive(task) && isAssigned(task) && !isTerminal(task.Status.State);
}

/** Locates the active tasks in the store that `counts` selects. It reads the tasks of each service once. */
export function locateInStore(view: View, counts: (task: Task) => boolean = () => true): Locate {
  const known = new Map<ServiceId, readonly Presence[]>();
  return (serviceId) => {
    const cached = known.get(serviceId);
    if (cached !== undefined) return cached;
    const active = [...view.tasksOfService(serviceId)].filter((task) => isActive(task) && counts(task));
    const presences = [...Map.groupBy(active, ({ NodeID = '' }) => NodeID)].flatMap(([nodeId, tasks]) => {
      const node = view.get('node', nodeId);
      return node === undefined ? [] : [{ node, tasks: tasks.length, replaced: 0 }];
    });
    known.set(serviceId, presences);
    return presences;
  };
}

/** Returns whether the tasks of a node are there to stay. Tasks that are leaving neither attract nor repel others. */
export function keepsTasks(node: Node): boolean {
  return node.Status.State !== 'down' && node.Spec.Availability !== 'drain';
}

/**
 * Returns the domain of a node: its ID, or its value of the topology label. Tasks are together if they are in the same
 * domain. A node without the label is in no domain.
 */
export function domainOf(node: Node, topology: string | undefined): string | undefined {
  if (topology === undefined) return node.ID;
  const { Labels = {} } = node.Spec;
  return Object.hasOwn(Labels, topology) ? Labels[topology] : undefined;
}

/** Returns the recorded locations of a service's local volumes, if its tasks follow them. */
export function dataLocations(view: View, { ID, Spec }: Service): readonly SlotLocation[] {
  const followsVolumes = volumeAffinityOf(Spec) !== 'none' && dataMounts(Spec).length > 0;
  return followsVolumes ? findVolumeLocations(view, ID) : [];
}

/** Returns the domain of a volume. Its node may have been removed, and tasks must still wait for the data. */
export function domainOfData(view: View, location: VolumeLocation, topology: string | undefined): string | undefined {
  if (topology === undefined) return location.NodeID;
  const node = view.get('node', location.NodeID);
  return node && domainOf(node, topology);
}
