import { desiredReplicas, hasPrimaryProbe, type Service, type ServiceId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { awaitsPreStop } from './pre-stop.ts';
import { isKnownReady, isLive } from './slot.ts';

/** Reports whether a task runs and passes its primary probe, according to its last report. Several tasks can do so. */
export function claimsPrimary(view: View, task: Task): boolean {
  const { State, IsFailing, Probes } = task.Status;
  if (State !== 'running' || IsFailing || Probes?.Primary?.State !== 'passing') return false;
  return isLive(task) || awaitsPreStop(view, task);
}

/** Reports whether the leader has chosen a task as the primary. The role ends with the claim, without waiting for the leader. */
export function isPrimary(view: View, task: Task): boolean {
  return task.Internal.IsPrimary === true && claimsPrimary(view, task);
}

/** Returns the role of a running task with a primary probe. */
export function roleOf(view: View, task: Task): 'primary' | 'standby' | undefined {
  if (task.Status.State !== 'running' || task.Status.Probes?.Primary === undefined) return undefined;
  return isPrimary(view, task) ? 'primary' : 'standby';
}

/** Returns the primary of a service, whose node may be down. Reads all tasks of the service. */
export function findPrimary(view: View, id: ServiceId): Task | undefined {
  return [...view.tasksOfService(id)].find((task) => isPrimary(view, task));
}

/** Reports whether a service has a primary probe and any replicas. */
export function needsPrimary({ Spec }: Service): boolean {
  return hasPrimaryProbe(Spec.TaskTemplate?.ContainerSpec) && desiredReplicas(Spec) > 0;
}

/** Returns why a service that needs a primary has none that is known to work. */
export function describeMissingPrimary(view: View, service: Service): string | undefined {
  if (!needsPrimary(service)) return undefined;
  const primary = findPrimary(view, service.ID);
  if (primary === undefined) return 'no primary: no running task passes the primary probe';
  if (isKnownReady(view, primary)) return undefined;
  return `no primary: ${service.Spec.Name}.${primary.Slot} is down or not ready, and no other task has taken over`;
}
