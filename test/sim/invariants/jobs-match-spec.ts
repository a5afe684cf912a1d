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
import { placeText, tasksOfPlace } from './slots.ts';

/** By when tasks of earlier runs are told to go. */
const LEFT_WITHIN = ms(10_000);

/** A run of a job never has more tasks at once, nor more completions, than its spec says, and none twice in a place. */
export const jobsRunAsAsked: Invariant = {
  name: 'jobs-run-as-asked',
  about:
    'a run of a job has at most MaxConcurrent tasks wanted at once, one completion a place, and nothing of the run before',
  observe: (world) => {
    /** By job: since when its present run is. */
    const since = new Map<string, number>();
    return {
      committed: ({ changes }, view) => {
        for (const changed of changes) {
          if (changed.table === 'service') {
            const run = changed.after?.JobStatus?.JobIteration.Index;
            if (run !== undefined && run !== changed.before?.JobStatus?.JobIteration.Index) {
              since.set(changed.id, world.timeline.now);
              if (run > 0) world.count('branch job run again');
            }
          } else if (changed.table === 'task' && changed.after !== undefined) checkTask(world, view, changed.after);
        }
      },
      looked: (view) => {
        if (view === undefined) return;
        for (const service of view.list('service')) {
          if (!isJob(service.Spec)) continue;
          const began = Math.max(since.get(service.ID) ?? 0, world.calmSince());
          if (world.timeline.now - began < LEFT_WITHIN) continue;
          const left = [...view.tasksOfService(service.ID)].find((task) => !isOfRun(service, task) && isWanted(task));
          if (left !== undefined)
            world.fail(
              'jobs-run-as-asked',
              `${placeText(view, left)} still has a task of run ${left.JobIteration?.Index}`,
            );
        }
      },
    };
  },
};

function checkTask(world: World, view: View, task: Task): void {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || !isJob(service.Spec) || !isOfRun(service, task)) return;
  const place = placeText(view, task);
  const here = tasksOfPlace(view, task).filter((other) => isOfRun(service, other));
  const done = here.filter(isDone).length;
  const wanted = here.filter(isWanted).length;
  if (wanted > 1 || done + wanted > 1)
    world.fail('jobs-run-as-asked', `${place} has ${wanted} tasks wanted and ${done} done in one run`);
  if (serviceModeKind(service.Spec) !== 'replicated-job') return;
  const ofRun = [...view.tasksOfService(service.ID)].filter((other) => isOfRun(service, other));
  const [atOnce, all] = [maxConcurrent(service.Spec), desiredReplicas(service.Spec)];
  const live = ofRun.filter(isWanted).length;
  const completed = ofRun.filter(isDone).length;
  if (live > atOnce || live + completed > all)
    world.fail(
      'jobs-run-as-asked',
      `${place}: ${live} tasks wanted, ${completed} done; at most ${atOnce} at once, ${all} in all`,
    );
  if (completed === all) world.count('branch job done');
  if (live === atOnce && atOnce > 1) world.count('branch job runs as many as it may');
}

function isOfRun(service: Service, task: Task): boolean {
  return task.JobIteration?.Index === service.JobStatus?.JobIteration.Index;
}

/** Done as it was asked; one that was given up for lost may be done all the same, while another is at it. */
function isDone({ DesiredState, Status }: Task): boolean {
  return DesiredState === 'complete' && Status.State === 'complete';
}

/** Wanted, and not done. */
function isWanted({ DesiredState, Status }: Task): boolean {
  return DesiredState === 'ready' || (DesiredState === 'complete' && Status.State !== 'complete');
}
