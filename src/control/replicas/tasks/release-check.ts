import {
  COMPARE_LABEL,
  compareStates,
  isAwaitedReplacement,
  labelValue,
  type ReleaseCheck,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isOutdated } from './dirty.ts';

/** The requests that wait for a server must not continue before it listens, whichever command has stopped it. */
const LISTENER_CHECK: ReleaseCheck = { Listener: 'briefly' };

/**
 * Returns what a task must do before it is first ready, because the release before it did so, or because requests wait for it.
 *
 * A task that is waiting for such a check when its service changes again is superseded. Simply dropping its check would
 * make it ready, and a broken release would then get traffic at the very moment at which it is rolled back.
 */
export function releaseCheckOf(view: View, task: Task): ReleaseCheck | undefined {
  if (compareStates(task.Status.State, 'running') >= 0) return undefined;
  const service = view.get('service', task.ServiceID);
  const check = service?.Internal.ReleaseCheck ?? (isAwaitedReplacement(task) ? LISTENER_CHECK : undefined);
  const isWaiting = task.Status.Probes?.Release !== undefined;
  if (service === undefined || (check === undefined && !isWaiting)) return undefined;
  if (isOutdated(view, service, task)) return isWaiting ? { IsSuperseded: true } : undefined;
  return labelValue(service.Spec, COMPARE_LABEL) ? check : undefined;
}
