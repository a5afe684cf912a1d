import { WAITING_MESSAGE } from '../../../src/control/index.ts';
import { compareStates, isTerminal, type Task, type TaskId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/**
 * How long a task may stay where it is, once its node and its manager are left alone. An agent may have to wait for the deadlines of
 * calls that hang and for the longest pause between tries.
 */
const DECIDED_WITHIN = ms(15_000);
const ACCEPTED_WITHIN = ms(45_000);
const MOVED_WITHIN = ms(200_000);

/** No task stays in any state beyond that state's bound: nothing is stuck. */
export const statesEnd: Invariant = {
  name: 'states-end',
  about: 'no task stays in a state longer than that state may last',
  observe: (world) => {
    const since = new Map<TaskId, Micros>();
    return {
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          if (after === undefined) since.delete(changed.id as TaskId);
          else if (before?.Status.State !== after.Status.State || before.DesiredState !== after.DesiredState)
            since.set(after.ID, world.timeline.now);
        }
      },
      looked: (view) => {
        if (view === undefined) return;
        for (const task of view.list('task')) {
          const bound = boundOf(view, task);
          if (bound === undefined) continue;
          const host = [...world.hosts.values()].find(({ nodeId }) => nodeId === task.NodeID);
          const from = Math.max(since.get(task.ID) ?? 0, world.calmSince(host));
          if (world.timeline.now - from > bound) fail(world, view, task, world.timeline.now - from);
        }
      },
    };
  },
};

function fail(world: World, view: View, task: Task, lasted: Micros): void {
  const { State, Message, Err } = task.Status;
  const text = `task ${task.ID} of ${placeText(view, task)} is ${State}, desired ${task.DesiredState}, for ${lasted / 1e6} s`;
  world.fail('states-end', `${text}: ${Message}${Err === undefined ? '' : `, ${Err}`}`);
}

/** `undefined` where a task may stay as it is. */
function boundOf(view: View, task: Task): Micros | undefined {
  const { State } = task.Status;
  const isStopped = compareStates(task.DesiredState, 'shutdown') >= 0;
  if (isTerminal(State)) {
    const isUnfinished = task.DesiredState === 'complete' && State !== 'complete';
    const isFollowedUp = isUnfinished || task.DesiredState === 'running' || task.DesiredState === 'remove';
    return isFollowedUp ? DECIDED_WITHIN : undefined;
  }
  if (isStopped) return compareStates(State, 'assigned') < 0 ? DECIDED_WITHIN : MOVED_WITHIN;
  if (task.DesiredState === 'ready' && State === 'ready') {
    const { StartAt = 0, StartBy = StartAt } = task.Internal;
    // Held until its deadline, which is in store time.
    return view.storeTime > StartBy + 5_000 ? DECIDED_WITHIN : undefined;
  }
  switch (State) {
    case 'new':
      // Whether it waits for what is there is another's to see.
      return task.Status.Message === WAITING_MESSAGE ? undefined : DECIDED_WITHIN;
    case 'assigned':
      return ACCEPTED_WITHIN;
    case 'accepted':
    case 'preparing':
    case 'ready':
    case 'starting':
      return MOVED_WITHIN;
    default:
      return undefined;
  }
}
