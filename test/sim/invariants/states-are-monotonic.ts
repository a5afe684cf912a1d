import { compareStates, type Task } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/**
 * Checks that store time, revisions and task states never move backward, that a task never changes nodes, and that it
 * always has a status message.
 */
export const statesAreMonotonic: Invariant = {
  name: 'states-are-monotonic',
  description:
    'store time, revisions, desired states and observed states never move backward, and every status has a message',
  observe: (world) => {
    let storeTime = 0;
    let index = 0;
    return {
      onCommit: (commit, view) => {
        const fail = (text: string) => world.fail('states-are-monotonic', text);
        if (commit.storeTime < storeTime) fail(`store time went from ${storeTime} to ${commit.storeTime}`);
        if (commit.index <= index) fail(`entry ${commit.index} was applied after ${index}`);
        storeTime = commit.storeTime;
        index = commit.index;
        for (const changed of commit.changes) {
          if (changed.table !== 'task' || changed.after === undefined) continue;
          const violation = findViolation(changed.before, changed.after);
          if (violation !== undefined) fail(`task ${changed.id} of ${slotName(view, changed.after)}: ${violation}`);
        }
      },
    };
  },
};

function findViolation(before: Task | undefined, after: Task): string | undefined {
  if (after.Status.Message === '') return `is ${after.Status.State} without a message`;
  if (before === undefined) return undefined;
  if (compareStates(after.Status.State, before.Status.State) < 0)
    return `observed state went from ${before.Status.State} back to ${after.Status.State}`;
  if (compareStates(after.DesiredState, before.DesiredState) < 0)
    return `desired state went from ${before.DesiredState} back to ${after.DesiredState}`;
  if (before.NodeID !== undefined && after.NodeID !== before.NodeID) return 'moved to another node';
  if (after.Internal.Revision <= before.Internal.Revision) return 'revision did not increase';
  if (after.Internal.AppliedAt < before.Internal.AppliedAt) return 'AppliedAt moved backward';
  return undefined;
}
