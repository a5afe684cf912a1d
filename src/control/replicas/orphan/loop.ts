import { compareStates, type Node, type NodeId, ORPHAN_TIMEOUT_MS, type Task } from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';
import { isTerminationReverted, replaceTask, withObservedStatus } from '../tasks/index.ts';

/**
 * Creates the loop that orphans the tasks of nodes that have been down for 24 hours. The time at which a node went down
 * is stored on the node, so a new leader continues the countdown. Scans the tasks of each such node.
 */
export function orphanLoop(): Loop {
  const nodes = new Worklist<NodeId>('orphan');

  const markChanged = (changed: Changed) => {
    if (changed.table === 'node' && isDown(changed.after) && !isDown(changed.before)) nodes.mark(changed.after.ID);
    if (changed.table !== 'task' || !isTerminationReverted(changed.before, changed.after)) return;
    if (changed.after.NodeID !== undefined) nodes.mark(changed.after.NodeID);
  };

  const decide = (view: View, id: NodeId, context: LoopContext): Decision => {
    const node = view.get('node', id);
    if (!isDown(node)) return settled;
    const orphanAt = (node.Internal.DownSince ?? context.now) + ORPHAN_TIMEOUT_MS;
    if (context.now < orphanAt) return { transactions: [], recheckAt: orphanAt };
    const transactions: Transaction[] = [];
    let scanned = 0;
    for (const task of view.tasksOfNode(id)) {
      scanned++;
      if (transactions.length >= MAX_CHANGES_PER_PASS) return { transactions, more: true, scanned };
      if (mayStillBeRunning(task)) transactions.push(orphan(task, context));
    }
    return { transactions, scanned };
  };

  return keyedLoop({
    name: 'orphan',
    keys: nodes,
    start(view) {
      return eachInSteps(view.list('node'), (node) => {
        if (isDown(node)) nodes.mark(node.ID);
      });
    },
    mark: markChanged,
    decide,
  });
}

function isDown(node: Node | undefined): node is Node {
  return node?.Status.State === 'down';
}

/** The state of an unassigned or terminated task is certain, so it is never orphaned. */
function mayStillBeRunning({ Status: { State } }: Task): boolean {
  return compareStates(State, 'assigned') >= 0 && compareStates(State, 'running') <= 0;
}

function orphan(task: Task, context: LoopContext): Transaction {
  const status = { State: 'orphaned', Message: 'the node of this task has been down for 24 hours' } as const;
  return replaceTask(task, withObservedStatus(task, status, context));
}
