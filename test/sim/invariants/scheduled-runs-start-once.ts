import { activeRuns, hasTasks, type Service, type Task } from '../../../src/model/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/** Checks the runs of scheduled jobs against every commit, so that it does not depend on the list that the service keeps. */
export const scheduledRunsStartOnce: Invariant = {
  name: 'scheduled-runs-start-once',
  description: 'a scheduled time starts at most one run, and a task is created only for an active run that needs it',
  observe: (world) => {
    /** The number of the run that each time has started, by service and time. */
    const runsByTime = new Map<string, number>();
    /** The slots that have completed, by service, run and slot. */
    const completed = new Set<string>();
    const slotKey = ({ ServiceID, JobIteration, Slot, NodeID, Internal }: Task) =>
      `${ServiceID} ${JobIteration?.Index} ${Internal.HasSlot ? Slot : NodeID}`;
    return {
      onCommit: ({ changes }, view) => {
        for (const changed of changes) {
          if (changed.table === 'service' && changed.after !== undefined) checkRuns(world, changed.after, runsByTime);
          if (changed.table !== 'task' || changed.after === undefined) continue;
          const task = changed.after;
          const service = view.get('service', task.ServiceID);
          if (service?.Internal.Cron === undefined) continue;
          if (changed.before === undefined && completed.has(slotKey(task)))
            world.fail(
              'scheduled-runs-start-once',
              `${service.Spec.Name} repeats a slot of run ${task.JobIteration?.Index}`,
            );
          if (
            changed.before === undefined &&
            !service.Internal.Cron.Runs.some((run) => run.Number === task.JobIteration?.Index)
          )
            world.fail('scheduled-runs-start-once', `${service.Spec.Name} has a task without a run`);
          // A task that was given up as lost may still complete while its replacement is being created.
          if (task.Status.State === 'complete' && task.DesiredState === 'complete') completed.add(slotKey(task));
        }
      },
    };
  },
};

function checkRuns(world: World, { ID, Spec, Internal: { Cron } }: Service, runsByTime: Map<string, number>): void {
  if (Cron === undefined) return;
  if (activeRuns(Cron).length > 1 && Spec.Labels?.['ruche.cron.concurrency'] !== 'allow')
    world.fail('scheduled-runs-start-once', `${Spec.Name} has overlapping runs`);
  for (const { Number: number, ScheduledAt, StartedAt } of Cron.Runs.filter(hasTasks)) {
    const key = `${ID} ${ScheduledAt}`;
    if (!runsByTime.has(key)) world.count('branch scheduled run started');
    if ((runsByTime.get(key) ?? number) !== number || StartedAt < (ScheduledAt ?? StartedAt))
      world.fail('scheduled-runs-start-once', `run ${number} of ${Spec.Name} repeats a time, or starts before it`);
    runsByTime.set(key, number);
  }
}
