import {
  drainPolicy,
  hasFixedHostPort,
  labelValue,
  type Node,
  overlapsOnlyIfListening,
  type Service,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isTiedToData } from './network-volumes.ts';
import { constraintsOf } from './placement.ts';
import { isReplicated } from './service.ts';
import { isLive, slotRefOf } from './slot.ts';

/** Reports whether a task is migrating off its node and will be replaced by another task in its slot. */
export function isMigrating(task: Task): boolean {
  return task.Internal.LeaveBy !== undefined && isLive(task);
}

/**
 * Reports whether a task on a drained node may keep running until its replacement runs. The service must use the
 * start-first drain order and must not be pinned to the node.
 *
 * A fixed host port pins a service, because the replacement might not find the port free on any other node until the
 * old task stops. A local volume pins it only if the service requires volume affinity.
 */
export function canMigrateStartFirst(view: View, service: Service, task: Task, node: Node | undefined): boolean {
  if (node?.Spec.Availability !== 'drain') return false;
  if (!isReplicated(service) || slotRefOf(task).kind !== 'slot') return false;
  if (task.DesiredState !== 'running' || task.Status.State !== 'running') return false;
  return drainPolicy(service.Spec).order === 'start-first' && !isTiedToData(view, service) && !isPinned(service);
}

/** Reports whether a drain must first find out if a task listens on a port. */
export function migratesOnlyIfListening({ Spec }: Service, task: Task): boolean {
  return overlapsOnlyIfListening(Spec) && labelValue(Spec, 'ruche.drain.order') === undefined && !isMigrating(task);
}

function isPinned({ Spec }: Service): boolean {
  const namesNode = constraintsOf(Spec.TaskTemplate).some(({ key, isEqual }) => isEqual && identifiesNode(key));
  return namesNode || hasFixedHostPort(Spec);
}

function identifiesNode(key: string): boolean {
  const lowered = key.toLowerCase();
  return lowered === 'node.id' || lowered === 'node.hostname';
}
