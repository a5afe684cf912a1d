import { isTerminal, type Task, type VolumeHold } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { PENDING_MESSAGE } from '../allocator/index.ts';
import { keyedLoop } from '../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../runtime/worklist.ts';
import {
  createTask,
  isLive,
  newestOf,
  parseSlotKey,
  put,
  replaceTask,
  type SlotKey,
  slotKeyOf,
  specUnchanged,
  startDelayFor,
  tasksInSlot,
  taskUnchanged,
  withDesiredState,
  withObservedStatus,
} from '../tasks/index.ts';
import { findHold, isWaiting } from './hold.ts';

/** Creates the loop that replaces the tasks of held slots with tasks that wait. */
export function holdLoop(): Loop {
  const keys = new Worklist<SlotKey>('holds');
  /** The slots that may be held. The changes of all other tasks are ignored. */
  const tracked = new Set<SlotKey>();

  const track = (hold: VolumeHold | undefined) => {
    // `holdCreation` takes only the keys of slots.
    for (const key of (hold?.Spec.Slots ?? []) as readonly SlotKey[]) {
      tracked.add(key);
      keys.mark(key);
    }
  };

  return keyedLoop({
    name: 'holds',
    keys,
    start(view) {
      tracked.clear();
      return eachInSteps(view.list('volumeHold'), track);
    },
    mark(changed) {
      if (changed.table === 'volumeHold') track(changed.after ?? changed.before);
      const task = tracked.size > 0 && changed.table === 'task' ? (changed.after ?? changed.before) : undefined;
      if (task !== undefined && tracked.has(slotKeyOf(task))) keys.mark(slotKeyOf(task));
    },
    decide(view, key, context) {
      const hold = findHold(view, key);
      if (hold !== undefined) return decideSlot(view, key, hold, context);
      tracked.delete(key);
      return settled;
    },
  });
}

function decideSlot(view: View, key: SlotKey, hold: VolumeHold, context: LoopContext): Decision {
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined) return settled;
  // The restart policy decides about a task that has ended.
  const live = tasksInSlot(view, serviceId, slotRef).filter((task) => isLive(task) && !isTerminal(task.Status.State));
  const active = live.filter((task) => !isWaiting(task, hold));
  const newest = newestOf(active);
  if (newest === undefined) return { transactions: live.flatMap((task) => explainWait(task, hold, context)) };

  const hasReplacement = live.length > active.length;
  const startDelay = startDelayFor(view, newest, context.now, 0);
  const replacements = hasReplacement ? [] : [createTask(service, { slotRef, startDelay }, context)];
  const shutdowns = active.map((task) => put(withDesiredState(task, 'shutdown')));
  const preconditions = [specUnchanged(service), ...live.map(taskUnchanged)];
  return { transactions: [{ preconditions, changes: [...shutdowns, ...replacements] }] };
}

function explainWait(task: Task, hold: VolumeHold, context: LoopContext): Transaction[] {
  const Err = `waiting for ${hold.Spec.Reason}`;
  if (task.Status.State !== 'pending' || task.Status.Err === Err) return [];
  return [replaceTask(task, withObservedStatus(task, { State: 'pending', Message: PENDING_MESSAGE, Err }, context))];
}
