import { isJob, isTerminal, STACK_LABEL, stackId, type Task, type VolumeHold } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { dependentsOf } from '../../replicas/state/index.ts';
import {
  isAssigned,
  isDirty,
  isInCurrentIteration,
  isKnownToRun,
  isLive,
  newestOf,
  PENDING_MESSAGE,
  parseSlotKey,
  replaceTask,
  type SlotKey,
  shouldRestart,
  slotKeyOf,
  specUnchanged,
  startDelayFor,
  stopAndReplace,
  tasksInSlot,
  taskUnchanged,
  withObservedStatus,
} from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps, runToCompletion } from '../../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { findHold, isWaiting, slotsOfHold } from './hold.ts';

/** Creates the loop that replaces the tasks of held slots with tasks that wait. */
export function holdLoop(): Loop {
  const keys = new Worklist<SlotKey>('holds');
  /**
   * This list has a single key, which is queued when any hold changes. It is processed before the slots, because a slot
   * must not be decided twice in one pass.
   */
  const holds = new Worklist<'changed'>('holds');
  /** The services that may be held. The changes of all other tasks are ignored. */
  const tracked = new Set<string>();
  const stacks = new Set<string>();
  /** The slots whose tasks keep running until their dependents have stopped. */
  const deferred = new Set<SlotKey>();

  const track = (view: View, hold: VolumeHold) => {
    for (const key of slotsOfHold(view, hold)) {
      tracked.add(parseSlotKey(key).serviceId);
      keys.mark(key);
    }
    const { Stack, ServiceIDs = [] } = hold.Spec;
    for (const id of ServiceIDs) tracked.add(id);
    if (Stack === undefined) return;
    stacks.add(Stack);
    for (const { ID } of view.find('service', 'stack', Stack)) tracked.add(ID);
  };
  const trackAll = (view: View) => {
    tracked.clear();
    stacks.clear();
    deferred.clear();
    return eachInSteps(view.list('volumeHold'), (hold) => track(view, hold));
  };

  const loop = keyedLoop({
    name: 'holds',
    keys,
    start: trackAll,
    mark(changed) {
      if (changed.table === 'volumeHold' || (changed.table === 'service' && tracked.has(changed.id)))
        holds.mark('changed');
      if (changed.table === 'service' && stacks.has(changed.after?.Spec.Labels?.[STACK_LABEL] ?? ''))
        holds.mark('changed');
      const task = tracked.size > 0 && changed.table === 'task' ? (changed.after ?? changed.before) : undefined;
      if (task !== undefined && tracked.has(task.ServiceID)) keys.mark(slotKeyOf(task));
      if (['node', 'stack', 'task'].includes(changed.table)) for (const key of deferred) keys.mark(key);
    },
    decide(view, key, context) {
      const hold = findHold(view, key);
      deferred.delete(key);
      if (hold === undefined) return settled;
      if (!awaitsDependents(view, key, hold)) return decideSlot(view, key, hold, context);
      deferred.add(key);
      return settled;
    },
  });
  return {
    ...loop,
    reconcile(view, context) {
      holds.decide(context, [], () => {
        runToCompletion(trackAll(view));
        return settled;
      });
      return loop.reconcile(view, context);
    },
    nextDeadline: () => earliest(holds.nextDeadline(), keys.nextDeadline()),
  };
}

/** Reports whether a slot has a running task that others still need while they stop, because of its hold or of a drain. */
function awaitsDependents(view: View, key: SlotKey, hold: VolumeHold): boolean {
  if (!hold.Spec.StopsInOrder) return false;
  const { serviceId, slotRef } = parseSlotKey(key);
  const { Name = '', Labels } = view.get('service', serviceId)?.Spec ?? {};
  const stack = view.get('stack', stackId(Labels?.[STACK_LABEL] ?? ''));
  const isRunning = tasksInSlot(view, serviceId, slotRef).some((task) => isLive(task) && isKnownToRun(view, task));
  if (stack === undefined || !isRunning) return false;
  const dependents = dependentsOf(view, stack, Name).flatMap((name) => view.byName('service', name));
  const tasks = dependents.flatMap(({ ID }) => [...view.tasksOfService(ID)]);
  const isStopping = (task: Task) => !isLive(task) || findHold(view, slotKeyOf(task)) !== undefined;
  return tasks.some((task) => isKnownToRun(view, task) && isStopping(task));
}

function decideSlot(view: View, key: SlotKey, hold: VolumeHold, context: LoopContext): Decision {
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined) return settled;
  // The restart policy decides about a task that has ended.
  const live = tasksInSlot(view, serviceId, slotRef).filter((task) => isLive(task) && !isTerminal(task.Status.State));
  const active = live.filter(
    (task) => !isWaiting(task, hold) || (hold.Spec.UpdatesTasks && isDirty(view, service, task)),
  );
  const newest = newestOf(active);
  if (newest === undefined) return { transactions: live.flatMap((task) => explainWait(task, hold, context)) };

  const waiting = live.find((task) => !active.includes(task));
  const mayRepeatJob = () =>
    isInCurrentIteration(service, newest) && (!isAssigned(newest) || shouldRestart(view, service, newest));
  const isFinal = isJob(service.Spec) && !mayRepeatJob();
  const startDelay = startDelayFor(view, newest, context.now, 0);
  const successor = waiting ?? (isFinal ? undefined : { slotRef, startDelay });
  const changes = stopAndReplace(view, { service, cause: 'choice', replaced: active, successor }, context);
  const preconditions = [specUnchanged(service), ...live.map(taskUnchanged)];
  return { transactions: [{ preconditions, changes }] };
}

function explainWait(task: Task, hold: VolumeHold, context: LoopContext): Transaction[] {
  const Err = `waiting for ${hold.Spec.Reason}`;
  if (task.Status.State !== 'pending' || task.Status.Err === Err) return [];
  return [replaceTask(task, withObservedStatus(task, { State: 'pending', Message: PENDING_MESSAGE, Err }, context))];
}
