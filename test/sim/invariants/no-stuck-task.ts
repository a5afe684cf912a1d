import { WAITING_MESSAGE } from '../../../src/control/index.ts';
import { compareStates, isTerminal, type Task, type TaskId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { isFenced, slotName } from './slots.ts';

/**
 * How long a task may stay in one state while no fault affects its node or the managers. An agent may have to wait for
 * hanging calls to time out, plus the longest retry backoff.
 */
const DECIDED_WITHIN = ms(15_000);
const ACCEPTED_WITHIN = ms(45_000);
const ADVANCED_WITHIN = ms(200_000);

/** Checks that no task stays in a state beyond that state's time limit. */
export const noStuckTask: Invariant = {
  name: 'no-stuck-task',
  description: "no task stays in a state beyond that state's time limit",
  observe: (world) => {
    const since = new Map<TaskId, Micros>();
    return {
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          if (after === undefined) since.delete(changed.id as TaskId);
          else if (before?.Status.State !== after.Status.State || before.DesiredState !== after.DesiredState)
            since.set(after.ID, world.timeline.now);
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const task of view.list('task')) {
          if (awaitsEarlierWriter(view, task)) since.set(task.ID, world.timeline.now);
          const limit = stateTimeLimit(view, task);
          if (limit === undefined) continue;
          const host = [...world.hosts.values()].find(({ nodeId }) => nodeId === task.NodeID);
          const from = Math.max(since.get(task.ID) ?? 0, world.faultFreeSince(host));
          if (world.timeline.now - from > limit) fail(world, view, task, world.timeline.now - from);
        }
      },
    };
  },
};

/** An exclusive task waits for the earlier tasks of its slot, which have time limits of their own. */
function awaitsEarlierWriter(view: View, task: Task): boolean {
  if (task.DesiredState !== 'ready' || !isFenced(view, task)) return false;
  return [...view.tasksOfSlot(task.ServiceID, task.Slot)].some(
    (other) => other.ID !== task.ID && !isTerminal(other.Status.State),
  );
}

function fail(world: World, view: View, task: Task, duration: Micros): void {
  const { State, Message, Err } = task.Status;
  const text = `task ${task.ID} of ${slotName(view, task)} has been ${State}, desired ${task.DesiredState}, for ${duration / 1e6} s`;
  world.fail('no-stuck-task', `${text}: ${Message}${Err === undefined ? '' : `, ${Err}`}`);
}

/** Returns the time limit for the task's current state, or `undefined` if it may stay there indefinitely. */
function stateTimeLimit(view: View, task: Task): Micros | undefined {
  const { State } = task.Status;
  const isStopped = compareStates(task.DesiredState, 'shutdown') >= 0;
  if (isTerminal(State)) {
    const isUnfinished = task.DesiredState === 'complete' && State !== 'complete';
    const needsManagerAction = isUnfinished || task.DesiredState === 'running' || task.DesiredState === 'remove';
    return needsManagerAction ? DECIDED_WITHIN : undefined;
  }
  if (isStopped) return compareStates(State, 'assigned') < 0 ? DECIDED_WITHIN : ADVANCED_WITHIN;
  if (task.DesiredState === 'ready' && State === 'ready') {
    const { StartAt = 0, StartBy = StartAt } = task.Internal;
    // The task is delayed until its start deadline, which is in store time.
    return view.storeTime > StartBy + 5_000 ? DECIDED_WITHIN : undefined;
  }
  switch (State) {
    case 'new':
      // `no-stuck-waiter` checks whether waiting for allocation is justified.
      return task.Status.Message === WAITING_MESSAGE ? undefined : DECIDED_WITHIN;
    case 'assigned':
      return ACCEPTED_WITHIN;
    case 'accepted':
    case 'preparing':
    case 'ready':
    case 'starting':
      return ADVANCED_WITHIN;
    default:
      return undefined;
  }
}
