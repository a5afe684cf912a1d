import { desiredReplicas, type Service } from '../../model/index.ts';
import type { Change, Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { createTask, createTogether, holdForLast, type Place, tasksOfPlace } from '../tasks/index.ts';
import { type Decision, MAX_CHANGES_PER_ACT } from '../runtime/worklist.ts';
import { leaveRun } from './earlier-run.ts';
import type { JobRun } from './run.ts';

/** Gives up what earlier runs left, then begins as many completions as may run at once. */
export function decideReplicatedJob(view: View, service: Service, run: JobRun, context: LoopContext): Decision {
  const transactions: Transaction[] = [];
  const completions = desiredReplicas(service.Spec);
  while (run.leftovers.length > 0 && transactions.length < MAX_CHANGES_PER_ACT) {
    const id = run.leftovers.pop();
    const task = id === undefined ? undefined : view.get('task', id);
    if (task !== undefined) transactions.push(...leaveRun(task, task.Slot < completions));
  }
  const room = MAX_CHANGES_PER_ACT - transactions.length;
  const slots = run.slotsToBegin(room);
  const creations = slots.map((slot) => begin(view, service, slot, context));
  transactions.push(...createTogether(service, creations));
  return { transactions, more: slots.length === room };
}

function begin(view: View, service: Service, slot: number, context: LoopContext): Change {
  const place: Place = { kind: 'slot', slot };
  // Not two at once in a slot: the first task of a run waits for what an earlier run still has there.
  const hold = holdForLast(view, tasksOfPlace(view, service.ID, place), context.now);
  return createTask(service, { place, hold }, context);
}
