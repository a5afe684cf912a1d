import { compareStates, isTerminal, type NodeId, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { tasksOfPlace } from './slots.ts';

const EMPTIED_WITHIN = ms(15_000);
const PLACED_WITHIN = ms(1_000);

/** A drained node is asked to stop what it runs, at once or when that is replaced, and gets nothing new. */
export const drainedNodesEmpty: Invariant = {
  name: 'drained-nodes-empty',
  about: 'a drained node is told to stop all its tasks, some once they are replaced, and gets no new ones',
  observe: (world) => {
    const since = new Map<NodeId, Micros>();
    return {
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table === 'node' && changed.after !== undefined) {
            if (changed.after.Spec.Availability !== 'drain') since.delete(changed.after.ID);
            else if (!since.has(changed.after.ID)) since.set(changed.after.ID, world.timeline.now);
          }
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          if (after?.NodeID === undefined) continue;
          const drainedAt = since.get(after.NodeID) ?? world.timeline.now;
          const isPlaced = after.Status.State === 'assigned' && before?.Status.State !== 'assigned';
          // What was decided before may still be on its way to the log.
          if (isPlaced && world.timeline.now - Math.max(drainedAt, world.calmSince()) > PLACED_WITHIN)
            world.fail('drained-nodes-empty', `task ${after.ID} was placed on a drained node`);
        }
      },
      // Nobody saw what a new leader applied before it served.
      served: (_before, view) => {
        for (const id of since.keys()) if (view.get('node', id)?.Spec.Availability !== 'drain') since.delete(id);
      },
      looked: (view) => {
        if (view === undefined) return;
        for (const [id, first] of since) {
          if (world.timeline.now - Math.max(first, world.calmSince()) < EMPTIED_WITHIN) continue;
          for (const task of view.tasksOfNode(id)) {
            const { ID, DesiredState, Status } = task;
            if (compareStates(DesiredState, 'shutdown') >= 0 || isTerminal(Status.State)) continue;
            if (!waitsForReplacement(view, task))
              world.fail('drained-nodes-empty', `task ${ID} is still wanted on a drained node`);
          }
        }
      },
    };
  },
};

/** One that leaves later does so by its time, and says that it waits. What else there is to hold against it, `drain-keeps-replicas` does. */
function waitsForReplacement(view: View, task: Task): boolean {
  const { LeaveBy = 0 } = task.Internal;
  return (
    view.storeTime < LeaveBy + EMPTIED_WITHIN / 1000 &&
    !tasksOfPlace(view, task).some(
      (other) =>
        other.ID !== task.ID &&
        other.DesiredState === 'running' &&
        other.Status.State === 'running' &&
        view.storeTime > other.Internal.AppliedAt + EMPTIED_WITHIN / 1000,
    )
  );
}
