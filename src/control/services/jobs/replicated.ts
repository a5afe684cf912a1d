import { desiredReplicas, type Service, type ServiceId } from '../../../model/index.ts';
import type { Change, Changed, Transaction, View } from '../../../store/index.ts';
import {
  batchCreations,
  createTask,
  isReplicatedJob,
  isShutdownReverted,
  type SlotRef,
  startDelayForSlot,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { budgetShare, type Decision, MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';
import { JobRun, retireTask } from './run.ts';

/** Removes the leftover tasks of earlier runs, then starts as many tasks as the concurrency limit allows. */
function decideReplicatedJob(view: View, service: Service, run: JobRun, context: LoopContext): Decision {
  const transactions: Transaction[] = [];
  const completions = desiredReplicas(service.Spec);
  while (run.leftovers.length > 0 && transactions.length < MAX_CHANGES_PER_PASS) {
    const id = run.leftovers.pop();
    const task = id === undefined ? undefined : view.get('task', id);
    if (task !== undefined) transactions.push(...retireTask(task, task.Slot < completions));
  }
  const capacity = MAX_CHANGES_PER_PASS - transactions.length;
  const slots = run.slotsToStart(capacity);
  const creations = slots.map((slot) => createSlotTask(view, service, slot, context));
  transactions.push(...batchCreations(service, creations));
  return { transactions, more: slots.length === capacity };
}

function createSlotTask(view: View, service: Service, slot: number, context: LoopContext): Change {
  const slotRef: SlotRef = { kind: 'slot', slot };
  // The first task of a run waits for the earlier run's task in its slot, so that they never overlap.
  const startDelay = startDelayForSlot(view, tasksInSlot(view, service.ID, slotRef), context.now);
  return createTask(service, { slotRef, startDelay }, context);
}

/**
 * Creates the loop that runs replicated jobs to their number of completions. It loads all tasks of a job when a run
 * starts and once per leadership term, and afterward tracks only changes.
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
      if (!isShutdownReverted(changed.before, changed.after)) return;
      run.leftovers.push(task.ID);
      services.mark(task.ServiceID);
      return;
    }
    const freesCapacity = changed.after === undefined ? run.onTaskDeleted(task) : run.update(changed.after);
    if (freesCapacity || run.isStale) services.mark(task.ServiceID);
  };

  const getRun = (cached: JobRun | undefined, view: View, service: Service): JobRun => {
    if (cached !== undefined && cached.version === service.Version.Index && !cached.isStale) return cached;
    return new JobRun(view, service);
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const service = view.get('service', id);
    const cached = runs.get(id);
    // Drop the cached run first, so that it is reloaded if reconciling throws.
    runs.delete(id);
    if (service === undefined || !isReplicatedJob(service)) return settled;
    const run = getRun(cached, view, service);
    const scanned = run.loadMore(view, budgetShare(context));
    const decision = run.isLoaded ? decideReplicatedJob(view, service, run, context) : { transactions: [], more: true };
    runs.set(service.ID, run);
    return { ...decision, scanned };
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
