/**
 * Stops the tasks of a slot for a successor. Only this file marks a stop as planned, which makes the proxies hold requests
 * back until the successor is ready. See docs/design/ingress.md.
 */
import { hasHttpRoutes, isReady, type Service, STACK_LABEL, type Task } from '../../../model/index.ts';
import type { Change, View } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { createTask, type NewTask } from './new-task.ts';
import { isSoleReplica, letsRequestsWait, passesOnWait } from './preparation.ts';
import { isKnownToRun } from './slot.ts';
import { put, withDesiredState } from './write.ts';

export interface SlotReplacement {
  readonly service: Service;
  /**
   * - `choice`: the cluster has chosen the stop, as for a release, a drain or an operation on the data. Requests wait.
   * - `failure`: the tasks do not work anyway. Only a wait that has already begun continues.
   */
  readonly cause: 'choice' | 'failure';
  /** The tasks from which the successor takes over. */
  readonly replaced: readonly Task[];
  /** Those of `replaced` that are not stopped yet, as in a start-first update. */
  readonly kept?: readonly Task[];
  /** A task to create, a stored task that is waiting for its turn, or `undefined` if the caller needs neither. */
  readonly successor: NewTask | Task | undefined;
}

/** Returns the changes that stop the tasks and write their successor. The caller adds the preconditions. */
export function stopAndReplace(view: View, replacement: SlotReplacement, context: LoopContext): Change[] {
  const { service, replaced, kept = [], successor } = replacement;
  const isPlanned = isPlannedStop(view, replacement);
  const stopped = replaced.filter((task) => !kept.includes(task));
  const shutdowns = stopped.map((task) => put(asStopped(view, service, task, isPlanned)));
  if (successor === undefined) return shutdowns;
  const next = 'ID' in successor ? successor : createTask(service, successor, context).object;
  return [...shutdowns, put(isPlanned ? { ...next, Internal: { ...next.Internal, IsPlanned: true } } : next)];
}

function isPlannedStop(view: View, { service, cause, replaced, kept = [] }: SlotReplacement): boolean {
  if (kept.some(({ Status }) => isReady(Status))) return false;
  if (cause === 'choice') return letsRequestsWait(view, service, replaced);
  return replaced.some((task) => passesOnWait(view, service, task));
}

/** In a planned stop, a task stays in service until the requests that may still call it have ended. */
function asStopped(view: View, service: Service, task: Task, isPlanned: boolean): Task {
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
