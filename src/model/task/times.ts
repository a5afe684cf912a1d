import type { Instant } from '../../base/index.ts';
import type { TaskState } from './states.ts';
import type { Task, TaskInternal } from './task.ts';

/** The internal part of a task that is observed in this state at this store time. News of the state that it is in does not make it younger. */
export function observedAt({ Status, Internal }: Task, state: TaskState, now: Instant): TaskInternal {
  if (state === Status.State) return Internal;
  return { ...Internal, ...(Status.State === 'running' && { RanSince: Internal.AppliedAt }), AppliedAt: now };
}

/** Store time when a task was first seen running, whether it still does or not; `undefined` where it never was. */
export function runningSince({ Status, Internal }: Task): Instant | undefined {
  return Status.State === 'running' ? Internal.AppliedAt : Internal.RanSince;
}
