import {
  formatDuration,
  isTerminal,
  nanosecondsOf,
  restartPolicy,
  runningSince,
  type Service,
  type Task,
  type TaskId,
  updateDeadlineMs,
} from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { specOf } from '../restart/index.ts';
import { isLive, isOfSpec, newestOf, placeOf, tasksOfPlace } from '../tasks/index.ts';
import { rolloutPolicy } from './replace-slot.ts';
import type { Rollout } from './rollout.ts';
import { pause, recordFailures, rollBack, withFailures } from './status.ts';
import { taskOnTrial } from './monitored-task.ts';

/** The task that a commit says has ended while it was still wanted. */
export function endedIn(changed: Changed): Task | undefined {
  if (changed.table !== 'task') return undefined;
  const { before, after } = changed;
  if (before === undefined || after === undefined || !isLive(after)) return undefined;
  return isTerminal(after.Status.State) && !isTerminal(before.Status.State) ? after : undefined;
}

/** Those of a slot's tasks that may have ended by themselves while nobody led. */
export function endedUnseen(tasks: readonly Task[]): readonly Task[] {
  return tasks.filter(
    ({ DesiredState, Status: { State } }) => DesiredState !== 'remove' && isTerminal(State) && State !== 'shutdown',
  );
}

/**
 * Those of the roll-out's tasks that ended and count as failures: not run at all, or for less than the monitor period. Each counts once,
 * and comes again until it is recorded.
 */
export function takeFailures(view: View, service: Service, rollout: Rollout): TaskId[] {
  if (rollout.ended.length === 0) return [];
  const { monitorMs } = rolloutPolicy(service);
  const known = new Set(service.Internal.Rollout?.Failed);
  const failed = rollout.ended.filter((task) => {
    if (!isOfSpec(service, task) || known.has(task.ID) || isGoodEnd(view, service, task)) return false;
    const since = runningSince(task);
    if (since !== undefined && task.Internal.AppliedAt - since > monitorMs) return false;
    if (!isOnTrial(view, service, task)) return false;
    // The ratio is one of slots, and a node that was paused may get a second task.
    if (tasksOfPlace(view, service.ID, placeOf(task)).some(({ ID }) => known.has(ID))) return false;
    known.add(task.ID);
    return true;
  });
  rollout.ended = bearsAll(service) ? [] : failed;
  return failed.map(({ ID }) => ID);
}

/** What the restart policy makes after it is not, as in Swarm. */
function isOnTrial(view: View, service: Service, task: Task): boolean {
  if (task.Internal.ByUpdate === true) return true;
  const slot = tasksOfPlace(view, service.ID, placeOf(task)).filter((other) => isOfSpec(service, other));
  const made = newestOf(slot.filter(({ Internal }) => Internal.ByUpdate === true));
  return made !== undefined && taskOnTrial(made, slot, view).ID === task.ID;
}

/** A task that runs to completion and did: its policy does not start it again after exit 0. Swarm counts that as a failure. */
function isGoodEnd(view: View, service: Service, task: Task): boolean {
  return task.Status.State === 'complete' && restartPolicy(specOf(view, service, task)).condition !== 'any';
}

/** Whether no number of failures leads to anything: then none is written down. */
export function bearsAll(service: Service): boolean {
  const { failureAction, maxFailureRatio } = rolloutPolicy(service);
  return failureAction === 'continue' || maxFailureRatio >= 1;
}

/** Whether it is known of a task that it failed, or nobody asks. */
export function isNoted(service: Service, task: TaskId): boolean {
  if (bearsAll(service)) return true;
  return service.Internal.Rollout?.Failed.includes(task) === true;
}

/** What new tasks that did not come to run in time lead to. */
export function reactToLate(service: Service, late: readonly TaskId[], context: LoopContext): Transaction | undefined {
  const within = formatDuration(nanosecondsOf(updateDeadlineMs(service.Spec) ?? 0));
  return reactTo(service, late, context, (task) => `since task ${task} did not run within ${within}`);
}

const failed = (task: TaskId) => `due to failure or early termination of task ${task}`;

/** What the failures lead to: pause, roll-back, or only a note of them while the ratio allows more. */
export function reactTo(
  service: Service,
  failures: readonly TaskId[],
  context: LoopContext,
  causeOf: (task: TaskId) => string = failed,
): Transaction | undefined {
  const last = failures.at(-1);
  const policy = rolloutPolicy(service);
  if (last === undefined || bearsAll(service)) return undefined;
  const noted = withFailures(service, failures);
  const { Failed, Slots } = noted.Internal.Rollout ?? { Failed: failures, Slots: failures.length };
  if (Failed.length / Math.max(1, Slots) <= policy.maxFailureRatio) return recordFailures(service, failures);
  const cause = causeOf(last);
  if (policy.failureAction === 'pause') return pause(noted, `update paused ${cause}`);
  if (service.UpdateStatus?.State === 'rollback_started') return pause(noted, `rollback paused ${cause}`);
  return (
    rollBack(service, `update rolled back ${cause}`, context) ??
    pause(noted, `update paused ${cause}; there is no previous spec to roll back to`)
  );
}
