import {
  desiredReplicas,
  isJob,
  maxConcurrent,
  type Service,
  serviceModeKind,
  type Task,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { slotName, tasksInSameSlot } from './slots.ts';

/** Time limit for shutting down the tasks of earlier iterations. */
const STOPPED_WITHIN = ms(10_000);

/**
 * Checks that a job iteration stays within its concurrency and completion limits, and completes each slot only once.
 */
export const jobsMatchSpec: Invariant = {
  name: 'jobs-match-spec',
  description:
    'a job iteration has at most MaxConcurrent active tasks and one completion per slot, and earlier iterations are stopped',
  observe: (world) => {
    /** Start time of each job's current iteration. */
    const iterationStarts = new Map<string, number>();
    return {
      onCommit: ({ changes }, view) => {
        for (const changed of changes) {
          if (changed.table === 'service') {
            const iteration = changed.after?.JobStatus?.JobIteration.Index;
            if (iteration !== undefined && iteration !== changed.before?.JobStatus?.JobIteration.Index) {
              iterationStarts.set(changed.id, world.timeline.now);
              if (iteration > 0) world.count('branch job rerun');
            }
          } else if (changed.table === 'task' && changed.after !== undefined) checkTask(world, view, changed.after);
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const service of view.list('service')) {
          if (!isUnscheduledJob(service)) continue;
          const startedAt = Math.max(iterationStarts.get(service.ID) ?? 0, world.faultFreeSince());
          if (world.timeline.now - startedAt < STOPPED_WITHIN) continue;
          const stale = [...view.tasksOfService(service.ID)].find(
            (task) => !isCurrentIteration(service, task) && isActive(task),
          );
          if (stale !== undefined)
            world.fail(
              'jobs-match-spec',
              `${slotName(view, stale)} still has a task of iteration ${stale.JobIteration?.Index}`,
            );
        }
      },
    };
  },
};

function checkTask(world: World, view: View, task: Task): void {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || !isUnscheduledJob(service) || !isCurrentIteration(service, task)) return;
  const slot = slotName(view, task);
  const slotTasks = tasksInSameSlot(view, task).filter((other) => isCurrentIteration(service, other));
  const done = slotTasks.filter(isCompleted).length;
  const active = slotTasks.filter(isActive).length;
  if (active > 1 || done + active > 1)
    world.fail('jobs-match-spec', `${slot} has ${active} active and ${done} completed tasks in one iteration`);
  if (serviceModeKind(service.Spec) !== 'replicated-job') return;
  const iterationTasks = [...view.tasksOfService(service.ID)].filter((other) => isCurrentIteration(service, other));
  const [concurrency, totalCompletions] = [maxConcurrent(service.Spec), desiredReplicas(service.Spec)];
  const live = iterationTasks.filter(isActive).length;
  const completed = iterationTasks.filter(isCompleted).length;
  if (live > concurrency || live + completed > totalCompletions)
    world.fail(
      'jobs-match-spec',
      `${slot}: the job has ${live} active and ${completed} completed tasks, but allows ${concurrency} concurrently and ${totalCompletions} in total`,
    );
  if (completed === totalCompletions) world.count('branch job completed');
  if (live === concurrency && concurrency > 1) world.count('branch job at max concurrency');
}

/** `scheduled-runs-start-once` checks the other jobs. */
function isUnscheduledJob({ Spec, Internal }: Service): boolean {
  return isJob(Spec) && Internal.Cron === undefined;
}

function isCurrentIteration(service: Service, task: Task): boolean {
  return task.JobIteration?.Index === service.JobStatus?.JobIteration.Index;
}

/**
 * Returns whether the task counts as a completion. A task that was written off as lost may still complete while its
 * replacement runs, and does not count.
 */
function isCompleted({ DesiredState, Status }: Task): boolean {
  return DesiredState === 'complete' && Status.State === 'complete';
}

/** Returns whether the task is expected to run and has not completed yet. */
function isActive({ DesiredState, Status }: Task): boolean {
  return DesiredState === 'ready' || (DesiredState === 'complete' && Status.State !== 'complete');
}
