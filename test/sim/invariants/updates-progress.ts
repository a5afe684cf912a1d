import {
  compareStates,
  instantOf,
  type Service,
  type Task,
  updateDeadlineMs,
  updatePolicy,
} from '../../../src/model/index.ts';
import { ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';

/** How long a leader may take to say that a task is late, ms. */
const TOLD_WITHIN_MS = 5_000;

/** An update whose service asks for that does not wait for a new task beyond its deadline. */
export const updatesComeOn: Invariant = {
  name: 'updates-come-on',
  about: 'a new task that does not run by the deadline of its update is counted as failed',
  observe: (world) => ({
    committed: ({ changes }) => {
      for (const changed of changes)
        if (changed.table === 'service' && changed.after?.UpdateStatus?.Message.includes('did not run within'))
          world.count('branch update too late');
    },
    looked: (view) => {
      if (view === undefined) return;
      for (const service of view.list('service')) {
        const deadlineMs = isWatched(service) ? updateDeadlineMs(service.Spec) : undefined;
        if (deadlineMs === undefined) continue;
        for (const task of view.tasksOfService(service.ID)) {
          if (!isWaitedFor(service, task)) continue;
          const late = view.storeTime - (instantOf(task.CreatedAt) ?? 0) - deadlineMs - TOLD_WITHIN_MS;
          if (late > 0 && world.timeline.now - world.calmSince() > ms(TOLD_WITHIN_MS))
            world.fail('updates-come-on', `task ${task.ID} of ${service.Spec.Name} is ${task.Status.State}, and late`);
        }
      }
    },
  }),
};

/** Whether failures are counted: a roll-back has settings of its own. */
function isWatched(service: Service): boolean {
  return service.UpdateStatus?.State === 'updating' && updatePolicy(service.Spec).failureAction !== 'continue';
}

function isWaitedFor(service: Service, task: Task): boolean {
  if (task.Internal.ByUpdate !== true || task.Version.Index <= service.Version.Index) return false;
  if (compareStates(task.DesiredState, 'shutdown') >= 0 || compareStates(task.Status.State, 'running') >= 0)
    return false;
  return service.Internal.Rollout?.Failed.includes(task.ID) !== true;
}
