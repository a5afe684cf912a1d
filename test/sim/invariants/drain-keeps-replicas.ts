import { isTerminal, type Task, type TaskId } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import type { Invariant } from './invariant.ts';
import { placeText, tasksOfPlace } from './slots.ts';

/** A task that leaves its drained node only once it is replaced is not told to stop before. */
export const drainKeepsReplicas: Invariant = {
  name: 'drain-keeps-replicas',
  about: 'a task that waits for its replacement on a drained node runs until that does, or until its time is over',
  observe: (world) => {
    /** Tasks that wait, and their service's version when they began. */
    const waiting = new Map<TaskId, number>();
    return {
      committed: ({ changes, storeTime }, view) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          if (after?.Internal.LeaveBy === undefined) {
            waiting.delete(changed.id as TaskId);
            continue;
          }
          const version = view.get('service', after.ServiceID)?.Version.Index ?? 0;
          if (!waiting.has(after.ID)) waiting.set(after.ID, version);
          if (after.DesiredState !== 'shutdown' || before?.DesiredState === 'shutdown') continue;
          const isOver = storeTime >= after.Internal.LeaveBy;
          world.count(isOver ? 'branch drained task left in the end' : 'branch drained task left when replaced');
          // A newer spec may replace it in the order of updates, or drain in another.
          const mayGo = isOver || isReplaced(view, after) || waiting.get(after.ID) !== version;
          if (!mayGo && !hasEnded(view, after) && !wasDown(changes.slice(changes.indexOf(changed)), after))
            world.fail('drain-keeps-replicas', `${placeText(view, after)} is told to stop before its replacement runs`);
        }
      },
    };
  },
};

function hasEnded(view: View, task: Task): boolean {
  const node = view.get('node', task.NodeID ?? '');
  return isTerminal(task.Status.State) || node === undefined || node.Status.State === 'down';
}

/** When the order was applied, by the changes that follow it in its entry: one of them may bring the node back. */
function wasDown(later: Commit['changes'], { NodeID }: Task): boolean {
  const next = later.find(({ table, id }) => table === 'node' && id === NodeID);
  return next?.table === 'node' && next.before?.Status.State === 'down';
}

/** By one that is to stay, and that is not lost itself. */
function isReplaced(view: View, task: Task): boolean {
  return tasksOfPlace(view, task).some(
    (other) =>
      other.ID !== task.ID &&
      other.Status.State === 'running' &&
      other.DesiredState === 'running' &&
      view.get('node', other.NodeID ?? '')?.Status.State !== 'down',
  );
}
