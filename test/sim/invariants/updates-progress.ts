import { slotKeyOf } from '../../../src/control/replicas/tasks/index.ts';
import {
  compareStates,
  creationTime,
  type Service,
  type Task,
  updateDeadlineMs,
  updatePolicy,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';

/** How long the leader may take to record a missed deadline, in milliseconds. */
const RECORDED_WITHIN_MS = 5_000;

/** Checks that an update with a deadline stops waiting for a new task once the deadline has passed. */
export const updatesProgress: Invariant = {
  name: 'updates-progress',
  description: 'a new task that is not running by its update deadline is counted as failed',
  observe: (world) => {
    /** When a task last stopped in each slot. The deadline does not count the shutdown of an old task. */
    const stopTimes = new Map<string, number>();
    const deadlineStart = (view: View, task: Task) => {
      const awaitsShutdown = view.get('task', task.Internal.StartAfter ?? '')?.Status.State === 'running';
      const stoppedBy = awaitsShutdown ? task.Internal.StartBy : stopTimes.get(slotKeyOf(task));
      return Math.max(creationTime(task), stoppedBy ?? 0);
    };
    return {
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table === 'task' && changed.after?.Status.State === 'shutdown') {
            const slot = slotKeyOf(changed.after);
            stopTimes.set(slot, Math.max(stopTimes.get(slot) ?? 0, changed.after.Internal.AppliedAt));
          }
          if (changed.table === 'service' && changed.after?.UpdateStatus?.Message.includes('did not start within'))
            world.count('branch update deadline exceeded');
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const service of view.list('service')) {
          const deadlineMs = countsFailures(service) ? updateDeadlineMs(service.Spec) : undefined;
          if (deadlineMs === undefined) continue;
          for (const task of view.tasksOfService(service.ID)) {
            if (!isAwaitedByUpdate(service, task)) continue;
            const overdueMs = view.storeTime - deadlineStart(view, task) - deadlineMs - RECORDED_WITHIN_MS;
            if (overdueMs > 0 && world.timeline.now - world.faultFreeSince() > ms(RECORDED_WITHIN_MS))
              world.fail(
                'updates-progress',
                `task ${task.ID} of ${service.Spec.Name} is still ${task.Status.State} after its update deadline`,
              );
          }
        }
      },
    };
  },
};

/** Returns whether the service's update counts failures. Rollbacks have their own settings and are not checked. */
function countsFailures(service: Service): boolean {
  return service.UpdateStatus?.State === 'updating' && updatePolicy(service.Spec).failureAction !== 'continue';
}

function isAwaitedByUpdate(service: Service, task: Task): boolean {
  if (task.Internal.ByUpdate !== true || task.Version.Index <= service.Version.Index) return false;
  if (compareStates(task.DesiredState, 'shutdown') >= 0 || compareStates(task.Status.State, 'running') >= 0)
    return false;
  return service.Internal.Rollout?.Failed.includes(task.ID) !== true;
}
