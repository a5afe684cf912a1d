import type { Instant } from '../../base/index.ts';
import { drainPolicy, isTerminal, type Service, type Task } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import {
  createTask,
  desire,
  isDirty,
  isLeaving,
  isLive,
  isYounger,
  newestOf,
  placeOf,
  put,
  replaceTask,
  specUnchanged,
  stopTask,
  tasksOfPlace,
  taskUnchanged,
} from '../tasks/index.ts';
import { type Decision, settled } from '../runtime/worklist.ts';
import { wantsRestart } from './policy.ts';

const LEAVING_MESSAGE = 'draining: stops once its replacement runs';
/** As the agent says of a task that runs. */
const RUNNING_MESSAGE = 'started';

/**
 * The next step of a task that runs on a drained node and stops only once its replacement runs: make that, wait for it and say what
 * it lacks, stop. `undefined` when its time is over: then it leaves as any other. The time stands on the task, so a new leader goes on.
 */
export function decideLeaving(view: View, service: Service, task: Task, context: LoopContext): Decision | undefined {
  const slot = tasksOfPlace(view, task.ServiceID, placeOf(task));
  const others = slot.filter((other) => other.ID !== task.ID && isLive(other));
  // Of two that both have to leave, the younger is replaced last.
  const runs = others.find((other) => isUp(view, other) && (!isOnDrained(view, other) || isYounger(other, task)));
  if (runs !== undefined) return { transactions: [leave(task, runs)] };
  const leaveBy = task.Internal.LeaveBy ?? context.now + drainPolicy(service.Spec).timeoutMs;
  if (context.now >= leaveBy) return undefined;
  if (others.length > 0) return wait(task, leaveBy, reasonOf(slot, task, others));
  if (wantsRestart(view, service, task))
    return { transactions: [begin(service, task, leaveBy, context)], again: leaveBy };
  if (task.Internal.LeaveBy === undefined) return undefined;
  return wait(task, leaveBy, reasonOf(slot, task, []) ?? 'no attempt is left');
}

/**
 * What becomes of a task that was about to leave when its node was taken back: it stays and its replacement goes, unless that runs
 * already or the task is of an older spec, which has to go in any case.
 */
export function decideStaying(view: View, service: Service, task: Task, context: LoopContext): Decision {
  const others = tasksOfPlace(view, task.ServiceID, placeOf(task)).filter(
    (other) => other.ID !== task.ID && isLive(other),
  );
  const isReplaced = others.some((other) => isUp(view, other) && !isOnDrained(view, other));
  const isOver = context.now >= (task.Internal.LeaveBy ?? context.now);
  if (isReplaced || (isOver && others.length > 0)) return { transactions: stopTask(task, 'shutdown') };
  if (others.length > 0 && isDirty(view, service, task)) return { transactions: [], again: task.Internal.LeaveBy };
  const { LeaveBy: _over, ...internal } = task.Internal;
  const stays = { ...saying(task, RUNNING_MESSAGE, undefined), Internal: internal };
  return {
    transactions: [
      {
        preconditions: [taskUnchanged(task), ...others.map(taskUnchanged)],
        changes: [put(stays), ...others.map((other) => put(desire(other, 'shutdown')))],
      },
    ],
  };
}

/** Whether a younger task has the place already: one that ended beside it is not followed by another. */
export function hasSuccessor(view: View, task: Task): boolean {
  return tasksOfPlace(view, task.ServiceID, placeOf(task)).some(
    (other) => isLive(other) && !isTerminal(other.Status.State) && isYounger(other, task),
  );
}

/** Whether a task runs, on a node that is there. */
function isUp(view: View, { NodeID, Status }: Task): boolean {
  const node = view.get('node', NodeID ?? '');
  return Status.State === 'running' && node !== undefined && node.Status.State !== 'down';
}

function isOnDrained(view: View, { NodeID }: Task): boolean {
  return view.get('node', NodeID ?? '')?.Spec.Availability === 'drain';
}

function begin(service: Service, task: Task, leaveBy: Instant, context: LoopContext): Transaction {
  const said = saying(task, LEAVING_MESSAGE, undefined);
  const leaving = { ...said, Internal: { ...task.Internal, LeaveBy: leaveBy } };
  return {
    preconditions: [taskUnchanged(task), specUnchanged(service)],
    changes: [put(leaving), createTask(service, { place: placeOf(task) }, context)],
  };
}

/** Not when the other ended meanwhile. */
function leave(task: Task, runs: Task): Transaction {
  return { preconditions: [taskUnchanged(task), taskUnchanged(runs)], changes: [put(desire(task, 'shutdown'))] };
}

/** Also for one whose slot was in another hand-over already when its node was drained. */
function wait(task: Task, leaveBy: Instant, reason: string | undefined): Decision {
  const said = saying(task, LEAVING_MESSAGE, reason === undefined ? undefined : `drain waits: ${reason}`);
  const waits =
    task.Internal.LeaveBy === leaveBy ? said : { ...said, Internal: { ...task.Internal, LeaveBy: leaveBy } };
  return { transactions: waits === task ? settled.transactions : [replaceTask(task, waits)], again: leaveBy };
}

/** What keeps the replacement from running: what it says itself, else what the one before it ended of. */
function reasonOf(slot: readonly Task[], task: Task, others: readonly Task[]): string | undefined {
  const last = newestOf(others);
  if (last?.Status.Err !== undefined && !isLeaving(last)) return `task ${last.ID}: ${last.Status.Err}`;
  const ended = newestOf(slot.filter((other) => isTerminal(other.Status.State) && isYounger(other, task)));
  return ended?.Status.Err === undefined ? undefined : `task ${ended.ID}: ${ended.Status.Err}`;
}

/** The task with other words of ours; since when it runs stays. The same object when they are its own. */
function saying(task: Task, message: string, error: string | undefined): Task {
  if (task.Status.Message === message && task.Status.Err === error) return task;
  const { Err: _old, ...status } = task.Status;
  return { ...task, Status: { ...status, Message: message, ...(error === undefined ? {} : { Err: error }) } };
}
