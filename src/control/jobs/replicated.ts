import { desiredReplicas, type Service, type ServiceId } from '../../model/index.ts';
import type { Change, Changed, Transaction, View } from '../../store/index.ts';
import { keyedLoop } from '../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { type Decision, MAX_CHANGES_PER_ACT, settled, shareOfWork, Worklist } from '../runtime/worklist.ts';
import {
  createTask,
  createTogether,
  holdForLast,
  isOrderLost,
  isReplicatedJob,
  type Place,
  tasksOfPlace,
} from '../tasks/index.ts';
import { JobRun, leaveRun } from './run.ts';

/** Gives up what earlier runs left, then begins as many completions as may run at once. */
function decideReplicatedJob(view: View, service: Service, run: JobRun, context: LoopContext): Decision {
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

/**
 * Brings replicated jobs to their number of completions. All tasks of a job are read when a run begins, and once a leadership; then
 * only its tasks that changed.
 */
export function replicatedJobLoop(): Loop {
  const services = new Worklist<ServiceId>('job');
  const runs = new Map<ServiceId, JobRun>();

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service') services.mark(changed.id as ServiceId);
    if (changed.table !== 'task') return;
    const task = changed.after ?? changed.before;
    const run = task === undefined ? undefined : runs.get(task.ServiceID);
    if (task === undefined || run === undefined) return;
    if (!run.has(task)) {
      if (!isOrderLost(changed.before, changed.after)) return;
      run.leftovers.push(task.ID);
      services.mark(task.ServiceID);
      return;
    }
    const makesRoom = changed.after === undefined ? run.noteGone(task) : run.note(changed.after);
    if (makesRoom || run.isStale) services.mark(task.ServiceID);
  };

  const runOf = (known: JobRun | undefined, view: View, service: Service): JobRun => {
    if (known !== undefined && known.version === service.Version.Index && !known.isStale) return known;
    return new JobRun(view, service);
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const service = view.get('service', id);
    const known = runs.get(id);
    // Should deciding fail half-way, all is read anew.
    runs.delete(id);
    if (service === undefined || !isReplicatedJob(service)) return settled;
    const run = runOf(known, view, service);
    const walked = run.readOn(view, shareOfWork(context));
    const decision = run.isRead ? decideReplicatedJob(view, service, run, context) : { transactions: [], more: true };
    runs.set(service.ID, run);
    return { ...decision, walked };
  };

  return keyedLoop({
    name: 'job',
    keys: services,
    start(view) {
      runs.clear();
      return eachInSteps(view.list('service'), (service) => {
        if (isReplicatedJob(service)) services.mark(service.ID);
      });
    },
    mark: markChanged,
    decide,
  });
}
