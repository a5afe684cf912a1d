import {
  isJob,
  isTerminal,
  matchesConstraints,
  type Node,
  restartPolicy,
  type Service,
  type Task,
} from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { staysUntil } from '../eviction-pause/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { type Decision, settled } from '../runtime/worklist.ts';
import {
  constraintsOf,
  createTask,
  desire,
  type Hold,
  holdFor,
  holdOver,
  isLeaving,
  isLive,
  isOfRun,
  mayLeaveLater,
  newestOf,
  nodeUnchanged,
  placeOf,
  provided,
  put,
  replaceTask,
  specUnchanged,
  startedState,
  stopTask,
  tasksOfPlace,
  taskUnchanged,
} from '../tasks/index.ts';
import { decideLeaving, decideStaying, hasSuccessor } from './migration.ts';
import { completionOf, specOf, wantsRestart } from './policy.ts';

/** Least delay after the second rejection in a row, ms: a person does not notice it, the log does. */
const REJECTED_AGAIN_DELAY_MS = 1_000;

/**
 * What becomes of one task that is wanted: replaced when it ended or its node is gone, down or drained; started when its hold is
 * over. One on a drained node may run on until its replacement does. The order to stop the old one and its replacement are one
 * transaction, so that a slot is never left empty or doubled.
 */
export function decideRestart(view: View, task: Task, context: LoopContext): Decision {
  const service = view.get('service', task.ServiceID);
  // The tasks of a job's earlier runs are the job's to remove.
  if (service === undefined || !isLive(task) || !isOfRun(service, task)) return settled;
  const node = task.NodeID === undefined ? undefined : view.get('node', task.NodeID);
  const ended = isTerminal(task.Status.State);
  const lostNode = task.NodeID !== undefined && isLost(node);
  if (!ended && !lostNode && isLeaving(task)) return decideStaying(view, service, task, context);
  if (!ended && !lostNode) return startHeld(view, service, task, context);
  const isDown = node?.Status.State === 'down';
  const staysOn = node === undefined ? 0 : staysUntil(view, service, node, task);
  if (context.now < staysOn) return { transactions: [], again: staysOn };
  if (!isDown && mayLeaveLater(service, task, node))
    return decideLeaving(view, service, task, context) ?? decideGone(view, service, task, context);
  const decision = decideGone(view, service, task, context);
  if (!isDown || ended || !(isLeaving(task) || mayLeaveLater(service, task, node))) return decision;
  // Back in the moment in which this was decided, the node still runs the task: then that stops once it is replaced.
  const transactions = decision.transactions.map((transaction) => provided(transaction, nodeUnchanged(node)));
  return { ...decision, transactions };
}

/** What follows a task that ended or can't stay where it is. */
function decideGone(view: View, service: Service, task: Task, context: LoopContext): Decision {
  const node = task.NodeID === undefined ? undefined : view.get('node', task.NodeID);
  const ended = isTerminal(task.Status.State);
  if (placeOf(task).kind === 'node' && !mayRunGlobal(service, node))
    return { transactions: stopTask(task, 'shutdown') };
  // A replacement that failed while it was held is followed no sooner than it would have started: no tight loop of bad pulls.
  const heldUntil = task.DesiredState === 'ready' ? task.Internal.StartAt : undefined;
  if (ended && heldUntil !== undefined && context.now < heldUntil) return { transactions: [], again: heldUntil };
  if (hasSuccessor(view, task) || !wantsRestart(view, service, task))
    return { transactions: stopTask(task, 'shutdown') };
  return { transactions: [replace(view, service, task, node, context)] };
}

/** Swarm's invalid node: deleted, down or drained. */
export function isLost(node: Node | undefined): boolean {
  return node === undefined || node.Status.State === 'down' || node.Spec.Availability === 'drain';
}

function replace(view: View, service: Service, task: Task, node: Node | undefined, context: LoopContext): Transaction {
  const drained = node?.Spec.Availability === 'drain';
  const delayMs = drained ? 0 : Math.max(restartPolicy(specOf(view, service, task)).delayMs, breathMs(view, task));
  const hold = notBefore(holdFor(view, task, context.now, delayMs), task, context);
  return {
    preconditions: [taskUnchanged(task), specUnchanged(service)],
    changes: [put(desire(task, 'shutdown')), createTask(service, { place: placeOf(task), hold }, context)],
  };
}

/** Without a delay of its own, a slot whose task was turned down twice in a row would fill the log at the speed of its node. */
function breathMs(view: View, task: Task): number {
  if (task.Status.State !== 'rejected') return 0;
  const before = newestOf(tasksOfPlace(view, task.ServiceID, placeOf(task)).filter(({ ID }) => ID !== task.ID));
  return before?.Status.State === 'rejected' ? REJECTED_AGAIN_DELAY_MS : 0;
}

/** A held task's delay goes on in its replacement. */
function notBefore(hold: Hold | undefined, task: Task, { now }: LoopContext): Hold | undefined {
  const startAt = task.DesiredState === 'ready' ? task.Internal.StartAt : undefined;
  if (startAt === undefined || startAt <= Math.max(now, hold?.startAt ?? now)) return hold;
  return { ...hold, startAt };
}

/** Whether a task that this one was to repeat came to its end after all, when it had been told to stop already: a job counts it. */
function isDoneBefore(view: View, service: Service, task: Task): boolean {
  return isJob(service.Spec) && completionOf(service, tasksOfPlace(view, service.ID, placeOf(task))) !== undefined;
}

function startHeld(view: View, service: Service, task: Task, { now }: LoopContext): Decision {
  if (task.DesiredState !== 'ready') return settled;
  const over = holdOver(view, task, now);
  if (!over.due) return { transactions: [], again: over.until };
  if (isDoneBefore(view, service, task)) return { transactions: stopTask(task, 'shutdown') };
  const start = replaceTask(task, desire(task, startedState(service)));
  const { lost } = over;
  if (lost === undefined) return { transactions: [start] };
  // Back in the moment in which this was decided, the node still runs the task before: that one's end is waited for then.
  return { transactions: [provided(start, nodeUnchanged(lost))] };
}

/** Whether a global service belongs on this node: it is there, up, not drained, and meets the constraints. A paused one keeps its task. */
export function belongsOn(service: Service, node: Node): boolean {
  if (node.Status.State === 'down' || node.Spec.Availability === 'drain') return false;
  return matchesConstraints(constraintsOf(service.Spec.TaskTemplate), node);
}

/** Whether a global service may begin a task on this node. */
export function mayRunGlobal(service: Service, node: Node | undefined): boolean {
  return node !== undefined && node.Spec.Availability !== 'pause' && belongsOn(service, node);
}
