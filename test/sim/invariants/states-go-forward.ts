import { compareStates, type Task } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** Time, revisions, desired and observed states never go back; a task stays on its node and always says why it is where it is. */
export const statesGoForward: Invariant = {
  name: 'states-go-forward',
  about: 'store time, revisions, desired and observed states never go back; every state has a message',
  observe: (world) => {
    let storeTime = 0;
    let index = 0;
    return {
      committed: (commit, view) => {
        const fail = (text: string) => world.fail('states-go-forward', text);
        if (commit.storeTime < storeTime) fail(`store time went from ${storeTime} to ${commit.storeTime}`);
        if (commit.index <= index) fail(`entry ${commit.index} was applied after ${index}`);
        storeTime = commit.storeTime;
        index = commit.index;
        for (const changed of commit.changes) {
          if (changed.table !== 'task' || changed.after === undefined) continue;
          const wrong = wrongWith(changed.before, changed.after);
          if (wrong !== undefined) fail(`task ${changed.id} of ${placeText(view, changed.after)}: ${wrong}`);
        }
      },
    };
  },
};

function wrongWith(before: Task | undefined, after: Task): string | undefined {
  if (after.Status.Message === '') return `is ${after.Status.State} without a message`;
  if (before === undefined) return undefined;
  if (compareStates(after.Status.State, before.Status.State) < 0)
    return `observed ${before.Status.State}, then ${after.Status.State}`;
  if (compareStates(after.DesiredState, before.DesiredState) < 0)
    return `desired ${before.DesiredState}, then ${after.DesiredState}`;
  if (before.NodeID !== undefined && after.NodeID !== before.NodeID) return 'changed its node';
  if (after.Internal.Revision <= before.Internal.Revision) return 'its revision did not rise';
  if (after.Internal.AppliedAt < before.Internal.AppliedAt) return 'became older';
  return undefined;
}
