/** Keeps a task in service until the requests that may still call it have ended. */
import { hasHttpRoutes, type Service, STACK_LABEL, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isSoleReplica } from './preparation.ts';
import { isKnownToRun } from './slot.ts';
import { withDesiredState } from './write.ts';

/**
 * Returns a task that is shut down for its replacement.
 *
 * @param isPlanned Whether requests wait for that replacement.
 */
export function asReplaced(view: View, service: Service, task: Task, isPlanned: boolean): Task {
  const stopped = withDesiredState(task, 'shutdown');
  const mayBeCalled = isPlanned && stopped !== task && isKnownToRun(view, task) && hasRoutedSibling(view, service);
  return mayBeCalled ? { ...stopped, Internal: { ...task.Internal, AwaitsCallers: true } } : stopped;
}

/** Reports whether a task is to stop, but keeps its name and its traffic until the proxies hold back its callers. */
export function awaitsCallers({ Internal, Status }: Task): boolean {
  return Internal.AwaitsCallers === true && Status.State === 'running';
}

function hasRoutedSibling(view: View, { ID, Spec }: Service): boolean {
  const stack = Spec.Labels?.[STACK_LABEL];
  if (stack === undefined || !isSoleReplica(Spec)) return false;
  return [...view.find('service', 'stack', stack)].some((other) => other.ID !== ID && hasHttpRoutes(other.Spec.Labels));
}
