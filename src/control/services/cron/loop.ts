import { activeRuns, clockOffsetMs, isRehearsal, type ServiceId } from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import {
  createTask,
  isAssigned,
  isInCurrentIteration,
  isLive,
  type SlotRef,
  startDelayForSlot,
  stopTask,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, earliest, MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';
import { putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { progressOf } from './progress.ts';
import { isScheduledJob, momentOf, type ScheduledJob, withDueTime, withResult } from './runs.ts';

/** Each decision reads all tasks of a job. A job with more than this many is examined only at intervals. */
const LARGE_JOB_TASKS = 500;
const LARGE_JOB_INTERVAL_MS = 250;

/** Creates the loop that starts and ends the runs of scheduled jobs. A job costs nothing between its runs. */
export function cronLoop(): Loop {
  const marked = new Worklist<ServiceId>('cron');
  /** The scheduled jobs, each with the store time before which it is not examined again. */
  const jobs = new Map<ServiceId, number>();
  let offsetMs: number | undefined;

  const mark = (changed: Changed) => {
    if (changed.table === 'service') {
      const id = changed.id as ServiceId;
      if (changed.after !== undefined && isScheduledJob(changed.after)) track(id);
      else jobs.delete(id);
    }
    const task = changed.table === 'task' ? (changed.after ?? changed.before) : undefined;
    if (task !== undefined && jobs.has(task.ServiceID)) marked.mark(task.ServiceID);
    // The deadlines are in store time, so a change of the clock moves all of them.
    if (changed.table === 'cluster' && changed.after?.Internal.ClockOffsetMs !== offsetMs) {
      offsetMs = changed.after?.Internal.ClockOffsetMs;
      for (const id of jobs.keys()) marked.mark(id);
    }
  };

  const track = (id: ServiceId) => {
    jobs.set(id, Number.NEGATIVE_INFINITY);
    marked.mark(id);
  };

  return keyedLoop({
    name: 'cron',
    keys: marked,
    start(view) {
      jobs.clear();
      offsetMs = view.cluster()?.Internal.ClockOffsetMs;
      return eachInSteps(view.find('service', 'has', 'schedule'), ({ ID }) => track(ID));
    },
    mark,
    decide(view, id, context) {
      const service = view.get('service', id);
      if (service === undefined || !isScheduledJob(service)) return settled;
      const notBefore = jobs.get(id) ?? context.now;
      if (context.now < notBefore) return { transactions: [], recheckAt: notBefore };
      const decision = decideJob(view, service, context);
      if ((decision.scanned ?? 0) > LARGE_JOB_TASKS) jobs.set(id, context.now + LARGE_JOB_INTERVAL_MS);
      return decision;
    },
  });
}

/** Takes the first step that applies: stop leftover tasks, end a run, start a due run, or create tasks. */
function decideJob(view: View, job: ScheduledJob, context: LoopContext): Decision {
  const { Cron } = job.Internal;
  const at = momentOf(view, context.now);
  const tasks = [...view.tasksOfService(job.ID)];
  const scanned = tasks.length + (job.Spec.Mode?.GlobalJob === undefined ? 0 : view.count('node'));
  const write = (changed: ScheduledJob) => ({ transactions: [putIfUnchanged('service', changed)], scanned });

  // A task that has reached a node stays as history, so that its log can be read.
  const stops = tasks
    .filter((task) => isLive(task) && !isInCurrentIteration(job, task))
    .flatMap((task) => stopTask(task, isAssigned(task) ? 'shutdown' : 'remove'));
  if (stops.length > 0) return { transactions: stops.slice(0, MAX_CHANGES_PER_PASS), scanned };

  const byRun = Map.groupBy(tasks, ({ JobIteration }) => JobIteration?.Index);
  const creations: Transaction[] = [];
  let recheckAt = Cron.NextAt === undefined ? undefined : Cron.NextAt - clockOffsetMs(view);
  for (const run of activeRuns(Cron)) {
    const progress = progressOf(view, job, run, byRun.get(run.Number) ?? [], context.now);
    if (progress.kind === 'ended') return write(withResult(job, run, progress.result, at));
    const slots = progress.toStart.slice(0, MAX_CHANGES_PER_PASS - creations.length);
    creations.push(...slots.map((slotRef) => creation(view, job, slotRef, context)));
    recheckAt = earliest(recheckAt, progress.limitAt);
  }
  if (creations.length > 0) return { transactions: creations, scanned };
  const isDue = Cron.NextAt !== undefined && context.now >= Cron.NextAt - clockOffsetMs(view);
  if (isDue) return write(withDueTime(job, Cron.NextAt, at, isRehearsal(view)));
  return { transactions: [], scanned, recheckAt };
}

function creation(view: View, job: ScheduledJob, slotRef: SlotRef, context: LoopContext): Transaction {
  // The task waits for the one that an earlier run had in its place, so that they never overlap.
  const startDelay = startDelayForSlot(view, tasksInSlot(view, job.ID, slotRef), context.now);
  const nodeExists = slotRef.kind === 'node' ? [{ kind: 'exists', table: 'node', id: slotRef.nodeId } as const] : [];
  return {
    // The run must still be active.
    preconditions: [unchanged('service', job), ...nodeExists],
    changes: [createTask(job, { slotRef, startDelay }, context)],
  };
}
