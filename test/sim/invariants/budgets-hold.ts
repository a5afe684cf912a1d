import { isLive } from '../../../src/control/replicas/tasks/index.ts';
import { desiredSlots, isReady, maxUnavailable, type Service, type Task } from '../../../src/model/index.ts';
import type { Changed, Tables, View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/** Checks each shutdown of a ready task against the state in which it took effect, whichever loop has asked for it. */
export const budgetsHold: Invariant = {
  name: 'budgets-hold',
  description: 'no ready task is stopped by choice beyond ruche.max-unavailable, and no service has two primaries',
  observe: (world) => ({
    onCommit: ({ changes }, view) => {
      for (const [index, { table, before, after }] of changes.entries()) {
        if (table !== 'task' || before === undefined || after === undefined) continue;
        if (after.Internal.IsPrimary && !before.Internal.IsPrimary) checkNewPrimary(world, view, after);
        if (!isLive(before) || after.DesiredState !== 'shutdown' || !isReady(after.Status)) continue;
        const later = changes.slice(index + 1);
        const service = objectBefore(view, later, 'service', after.ServiceID);
        const limit = service && maxUnavailable(service.Spec);
        if (service === undefined || limit === undefined || !isAvailable(view, later, before)) continue;
        const slots = availableSlots(view, later, service);
        if (slots.has(after.Slot)) continue;
        world.count('branch task stopped within its budget');
        const unavailable = desiredSlots(service) - slots.size;
        if (unavailable > limit)
          world.fail(
            'budgets-hold',
            `stopping ${slotName(view, after)} left ${unavailable} replicas unavailable, with a budget of ${limit}`,
          );
      }
    },
  }),
};

/** Returns an object as it was before the later changes of the same entry. */
function objectBefore<T extends 'task' | 'node' | 'service'>(
  view: View,
  later: readonly Changed[],
  table: T,
  id: string,
): Tables[T] | undefined {
  const next = later.find((changed) => changed.table === table && changed.id === id);
  return next === undefined ? view.get(table, id) : (next.before as Tables[T] | undefined);
}

function isAvailable(view: View, later: readonly Changed[], task: Task): boolean {
  const node = objectBefore(view, later, 'node', task.NodeID ?? '');
  return isLive(task) && isReady(task.Status) && node !== undefined && node.Status.State !== 'down';
}

function availableSlots(view: View, later: readonly Changed[], { ID }: Service): ReadonlySet<number> {
  const tasks = [...view.tasksOfService(ID)].flatMap((task) => objectBefore(view, later, 'task', task.ID) ?? []);
  return new Set(tasks.filter((task) => isAvailable(view, later, task)).map(({ Slot }) => Slot));
}

function checkNewPrimary(world: World, view: View, after: Task): void {
  world.count('branch primary chosen');
  const primaries = [...view.tasksOfService(after.ServiceID)].filter(({ Internal }) => Internal.IsPrimary);
  if (primaries.length > 1) world.fail('budgets-hold', `${slotName(view, after)} is a second primary`);
}
