import { compareStates, type ServiceId, specVersionOfSlot, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { mayStartFirst, slotName, tasksInSameSlot } from './slots.ts';

/** How long both tasks of a start-first replacement may stay desired running after the newer one is running. */
const MAX_OVERLAP = ms(20_000);

/**
 * Checks that a slot has at most one task that is desired running. A start-first replacement may have two, but the
 * older one must be shut down once the newer one runs.
 */
export const oneTaskPerSlot: Invariant = {
  name: 'one-task-per-slot',
  description: 'a slot has one task desired running, or temporarily two during a start-first replacement',
  observe: (world) => {
    const overlaps: Overlaps = { slots: new Map(), services: new Set() };
    return {
      // Changes written just before a manager exited are not reported as commits.
      onLeaderServing: (_, view) => {
        for (const service of view.list('service')) if (mayStartFirst(service)) overlaps.services.add(service.ID);
      },
      onCommit: ({ changes }, view) => {
        for (const changed of changes) {
          // A rollback discards the spec that started the replacement, so a service stays allowed once it has been.
          if (changed.table === 'service' && changed.after !== undefined && mayStartFirst(changed.after))
            overlaps.services.add(changed.after.ID);
        }
        for (const changed of changes) {
          if (changed.table !== 'task' || changed.after?.DesiredState !== 'running') continue;
          checkSlot(world, view, changed.after, overlaps);
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const [slot, { task, since }] of overlaps.slots) {
          const { desired, isSuccessorRunning } = inspectSlot(view, task);
          if (desired < 2 || !isSuccessorRunning) overlaps.slots.delete(slot);
          else if (world.timeline.now - Math.max(since, world.faultFreeSince()) > MAX_OVERLAP)
            world.fail(
              'one-task-per-slot',
              `${slot}: the newer task is running, but the older one has not been shut down`,
            );
        }
      },
    };
  },
};

interface Overlaps {
  readonly slots: Map<string, { readonly task: Task; readonly since: number }>;
  /** Services that have used start-first order at any time. */
  readonly services: Set<ServiceId>;
}

function checkSlot(world: World, view: View, task: Task, overlaps: Overlaps): void {
  const { desired, isSuccessorRunning } = inspectSlot(view, task);
  if (desired < 2) return;
  const slot = slotName(view, task);
  const limit = overlaps.services.has(task.ServiceID) ? 2 : 1;
  if (view.get('service', task.ServiceID) !== undefined && desired > limit)
    world.fail('one-task-per-slot', `${slot} has ${desired} tasks desired running, but the limit is ${limit}`);
  world.count('branch two tasks desired running in one slot');
  if (isSuccessorRunning && !overlaps.slots.has(slot)) overlaps.slots.set(slot, { task, since: world.timeline.now });
}

/**
 * Returns the number of tasks in the slot that are desired running, and whether the successor is already running.
 *
 * The successor is the newest task with the service's current spec. After a rollback, it may be older than the outgoing
 * task and may still be waiting for capacity. A task that is leaving a drained node is not the successor, regardless of
 * its spec.
 */
function inspectSlot(view: View, task: Task): { readonly desired: number; readonly isSuccessorRunning: boolean } {
  const desired = tasksInSameSlot(view, task).filter(({ DesiredState }) => DesiredState === 'running');
  const service = view.get('service', task.ServiceID);
  const specVersion = service && specVersionOfSlot(service, task.Slot);
  const withCurrentSpec = desired.filter(
    ({ Internal }) => Internal.SpecVersion === specVersion && Internal.LeaveBy === undefined,
  );
  let newest: Task | undefined;
  for (const candidate of withCurrentSpec.length > 0 ? withCurrentSpec : desired)
    if (newest === undefined || candidate.Version.Index > newest.Version.Index) newest = candidate;
  return {
    desired: desired.length,
    isSuccessorRunning: newest !== undefined && compareStates(newest.Status.State, 'running') === 0,
  };
}
