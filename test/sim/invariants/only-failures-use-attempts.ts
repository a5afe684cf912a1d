import { endedOnItsOwn, restartPolicy, serviceModeKind, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { isDesired, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { slotName, tasksInSameSlot } from './slots.ts';

/** Counts the failures of each slot, and checks that no slot is given up before they exceed `MaxAttempts`. */
export const onlyFailuresUseAttempts: Invariant = {
  name: 'only-failures-use-attempts',
  description: 'a slot of a replicated service is left empty only after more failures than its restart attempts',
  observe: (world) => {
    const failures = new Map<string, Set<string>>();
    const record = (view: View, task: Task) => {
      const slot = slotName(view, task);
      if (endedOnItsOwn(task)) failures.set(slot, (failures.get(slot) ?? new Set<string>()).add(task.ID));
    };
    const checkShutdown = (view: View, after: Task) => {
      const { condition, maxAttempts } = restartPolicy(templateOf(view, after)?.Spec ?? {});
      if (maxAttempts === 0 || condition === 'none' || after.Status.State === 'complete') return;
      const tasks = tasksInSameSlot(view, after);
      if (tasks.some((task) => isDesired(task) || task.Version.Index > after.Version.Index)) return;
      const slot = slotName(view, after);
      const failed = failures.get(slot)?.size ?? 0;
      if (failed <= maxAttempts)
        world.fail(
          'only-failures-use-attempts',
          `${slot} was given up after ${failed} failures, but it has ${maxAttempts} restart attempts`,
        );
    };
    return {
      // Observers do not see the entries that a new leader applies before it starts serving.
      onLeaderServing: (_before, view) => {
        for (const task of view.list('task')) record(view, task);
      },
      onCommit: ({ changes }, view) => {
        for (const { table, before, after } of changes) {
          if (table !== 'task' || after === undefined) continue;
          const service = view.get('service', after.ServiceID);
          if (service === undefined || serviceModeKind(service.Spec) !== 'replicated') continue;
          record(view, after);
          if (before === undefined || !isDesired(before) || after.DesiredState !== 'shutdown') continue;
          checkShutdown(view, after);
        }
      },
    };
  },
};
