import {
  isTerminal,
  type Node,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
  type TaskId,
  unreachableTimeoutMs,
} from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { type Decision, earliest, MAX_CHANGES_PER_ACT, settled, Worklist } from '../runtime/worklist.ts';
import {
  isAliveAgain,
  isLeaving,
  isLive,
  isOrderLost,
  isOver,
  observe,
  replaceTask,
  type SlotKey,
  slotKeyOf,
} from '../tasks/index.ts';
import { decideRestart, isLost } from './decide.ts';

/**
 * Follows up on tasks that ended or lost their node, and starts held ones. Deadlines stand on the tasks themselves (`StartAt`,
 * `StartBy`), so a new leader goes on with the remaining time.
 */
export function restartLoop(): Loop {
  const tasks = new Worklist<TaskId>('restart');
  /** Tasks whose end others may wait for. */
  const ended = new Worklist<TaskId>('restart');
  const nodes = new Worklist<NodeId>('restart');
  /** Services that wait for their unreachable tasks less long than they did. */
  const impatient = new Worklist<ServiceId>('restart');
  /** Tasks that wait for another of their slot before they leave their drained node. */
  const leaving = new Map<SlotKey, Task>();

  /** What happens in its slot, to its service or to its node is a leaving task's concern. */
  const markLeaving = (changed: Changed) => {
    if (changed.table === 'task') {
      const task = changed.after ?? changed.before;
      if (task === undefined) return;
      const key = slotKeyOf(task);
      if (changed.after !== undefined && isLeaving(changed.after)) leaving.set(key, changed.after);
      else if (leaving.get(key)?.ID === task.ID) leaving.delete(key);
      const waiting = leaving.get(key);
      if (waiting !== undefined) tasks.mark(waiting.ID);
    } else if (changed.table === 'service' || changed.table === 'node') {
      for (const { ID, NodeID, ServiceID } of leaving.values())
        if (NodeID === changed.id || ServiceID === changed.id) tasks.mark(ID);
    }
  };

  const markTask = (task: Task) => {
    if (isLive(task) && (task.DesiredState === 'ready' || isTerminal(task.Status.State))) tasks.mark(task.ID);
    if (isOver(task)) ended.mark(task.ID);
  };

  const markChanged = (changed: Changed) => {
    if (leaving.size > 0 || (changed.table === 'task' && changed.after?.Internal.LeaveBy !== undefined))
      markLeaving(changed);
    if (changed.table === 'node' && isLost(changed.after) && becameLost(changed.before, changed.after))
      nodes.mark(changed.id as NodeId);
    if (changed.table === 'service' && losesPatience(changed.before, changed.after))
      impatient.mark(changed.id as ServiceId);
    if (changed.table !== 'task') return;
    if (changed.after === undefined) ended.mark(changed.id as TaskId);
    else markTask(changed.after);
    if (isOrderLost(changed.before, changed.after)) tasks.mark(changed.after.ID);
    if (isAliveAgain(changed.before, changed.after) && changed.after.NodeID !== undefined)
      nodes.mark(changed.after.NodeID);
    // A task that came to a node in the moment when the node was lost.
    if (changed.after?.NodeID !== undefined && changed.after.NodeID !== changed.before?.NodeID)
      tasks.mark(changed.after.ID);
  };

  const followUp = (view: View, id: TaskId): Decision => {
    for (const waiting of view.find('task', 'startAfter', id))
      if (waiting.DesiredState === 'ready') tasks.mark(waiting.ID);
    return settled;
  };

  const markUnreachable = (view: View, id: ServiceId): Decision => {
    let walked = 0;
    for (const task of view.tasksOfService(id)) {
      walked++;
      if (isLive(task) && task.NodeID !== undefined && isLost(view.get('node', task.NodeID))) tasks.mark(task.ID);
    }
    return { transactions: [], walked };
  };

  const loseNode = (view: View, id: NodeId, context: LoopContext): Decision => {
    const node = view.get('node', id);
    if (!isLost(node)) return settled;
    const orphaned: Transaction[] = [];
    let walked = 0;
    for (const task of view.tasksOfNode(id)) {
      walked++;
      // What is orphaned now is not looked at again by the act that follows.
      if (orphaned.length >= MAX_CHANGES_PER_ACT) return { transactions: orphaned, more: true, walked };
      if (node === undefined && !isTerminal(task.Status.State)) orphaned.push(orphan(task, context));
      if (isLive(task)) tasks.mark(task.ID);
      else ended.mark(task.ID);
    }
    return { transactions: orphaned, walked };
  };

  /** Two decisions on one view about tasks of one slot may contradict each other: the second waits for what comes of the first. */
  const decide = (view: View, id: TaskId, context: LoopContext, decided: Set<SlotKey>): Decision => {
    const task = view.get('task', id);
    if (task === undefined) return settled;
    const key = slotKeyOf(task);
    if (decided.has(key)) return { transactions: [], more: true };
    const decision = decideRestart(view, task, context);
    if (decision.transactions.length > 0) decided.add(key);
    return decision;
  };

  function* begin(view: View) {
    yield* eachInSteps(view.list('node'), (node) => {
      if (isLost(node)) nodes.mark(node.ID);
    });
    // Once a leadership, all tasks: those that ended, are held, or whose node is gone.
    yield* eachInSteps(view.list('task'), (task) => {
      if (isLive(task)) markTask(task);
      if (isLeaving(task)) {
        leaving.set(slotKeyOf(task), task);
        tasks.mark(task.ID);
      }
      if (task.NodeID !== undefined && view.get('node', task.NodeID) === undefined) nodes.mark(task.NodeID);
    });
  }

  return {
    name: 'restart',
    start(view) {
      for (const list of [tasks, ended, nodes, impatient, leaving]) list.clear();
      return begin(view);
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    act(view, context) {
      const out: Transaction[] = [];
      nodes.decide(context, out, (id) => loseNode(view, id, context));
      if (out.length > 0) return out;
      ended.decide(context, out, (id) => followUp(view, id));
      impatient.decide(context, out, (id) => markUnreachable(view, id));
      const decided = new Set<SlotKey>();
      tasks.decide(context, out, (id) => decide(view, id, context, decided));
      return out;
    },
    nextDeadline: () => earliest(...[tasks, ended, nodes, impatient].map((list) => list.nextDeadline())),
  };
}

function losesPatience(before: Service | undefined, after: Service | undefined): boolean {
  if (before === undefined || after === undefined || before.Spec.Labels === after.Spec.Labels) return false;
  return unreachableTimeoutMs(after.Spec) < unreachableTimeoutMs(before.Spec);
}

function becameLost(before: Node | undefined, after: Node | undefined): boolean {
  return (
    !isLost(before) ||
    before?.Status.State !== after?.Status.State ||
    before?.Spec.Availability !== after?.Spec.Availability
  );
}

/** Nobody will ever report of it again. */
function orphan(task: Task, context: LoopContext): Transaction {
  const status = { State: 'orphaned', Message: 'Task belonged to a node that has been deleted' } as const;
  return replaceTask(task, observe(task, status, context));
}
