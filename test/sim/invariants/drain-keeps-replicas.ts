import { isTerminal, type Task, type TaskId } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import type { Invariant } from './invariant.ts';
import { slotName, tasksInSameSlot } from './slots.ts';

/** Checks that a task that waits on a drained node for its replacement is not shut down early. */
export const drainKeepsReplicas: Invariant = {
  name: 'drain-keeps-replicas',
  description: 'a task on a drained node keeps running until its replacement runs or its deadline passes',
  observe: (world) => {
    /** Maps each waiting task to its service's version when the wait started. */
    const waiting = new Map<TaskId, number>();
    return {
      onCommit: ({ changes, storeTime }, view) => {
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
          const isPastDeadline = storeTime >= after.Internal.LeaveBy;
          world.count(
            isPastDeadline
              ? 'branch drained task stopped at deadline'
              : 'branch drained task stopped after replacement',
          );
          // A newer spec may replace the task in its update order, or may change the drain order.
          const mayStop = isPastDeadline || isReplaced(view, after) || waiting.get(after.ID) !== version;
          if (!mayStop && !isTerminatedOrLost(view, after) && !wasDown(changes.slice(changes.indexOf(changed)), after))
            world.fail(
              'drain-keeps-replicas',
              `${slotName(view, after)} was shut down before its replacement was running`,
            );
        }
      },
    };
  },
};

function isTerminatedOrLost(view: View, task: Task): boolean {
  const node = view.get('node', task.NodeID ?? '');
  return isTerminal(task.Status.State) || node === undefined || node.Status.State === 'down';
}

/**
 * Returns whether the node was down when the shutdown was applied. A later change in the same entry may have brought it
 * back.
 */
function wasDown(later: Commit['changes'], { NodeID }: Task): boolean {
  const next = later.find(({ table, id }) => table === 'node' && id === NodeID);
  return next?.table === 'node' && next.before?.Status.State === 'down';
}

/** Returns whether the slot has another task that is running, desired running, and not on a down node. */
function isReplaced(view: View, task: Task): boolean {
  return tasksInSameSlot(view, task).some(
    (other) =>
      other.ID !== task.ID &&
      other.Status.State === 'running' &&
      other.DesiredState === 'running' &&
      view.get('node', other.NodeID ?? '')?.Status.State !== 'down',
  );
}
