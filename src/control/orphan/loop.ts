import { compareStates, type Node, type NodeId, type Task } from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import { keyedLoop } from '../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { isAliveAgain, observe, replaceTask } from '../tasks/index.ts';
import { type Decision, MAX_CHANGES_PER_ACT, settled, Worklist } from '../runtime/worklist.ts';

/** How long a node may be down before its tasks are given up, ms of store time, as in Swarm. */
const GIVE_UP_MS = 24 * 3_600_000;

/**
 * Marks the tasks of nodes that have been down for a day as orphaned. When that is stands on the node, so that a new leader goes on with
 * the time that is left. Walks the tasks of such a node.
 */
export function orphanLoop(): Loop {
  const nodes = new Worklist<NodeId>('orphan');

  const markChanged = (changed: Changed) => {
    if (changed.table === 'node' && isDown(changed.after) && !isDown(changed.before)) nodes.mark(changed.after.ID);
    if (changed.table !== 'task' || !isAliveAgain(changed.before, changed.after)) return;
    if (changed.after.NodeID !== undefined) nodes.mark(changed.after.NodeID);
  };

  const decide = (view: View, id: NodeId, context: LoopContext): Decision => {
    const node = view.get('node', id);
    if (!isDown(node)) return settled;
    // A version that kept no such time wrote the node: the day begins now.
    const giveUpAt = (node.Internal.DownSince ?? context.now) + GIVE_UP_MS;
    if (context.now < giveUpAt) return { transactions: [], again: giveUpAt };
    const transactions: Transaction[] = [];
    let walked = 0;
    for (const task of view.tasksOfNode(id)) {
      walked++;
      if (transactions.length >= MAX_CHANGES_PER_ACT) return { transactions, more: true, walked };
      if (mayHaveGoneOn(task)) transactions.push(orphan(task, context));
    }
    return { transactions, walked };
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

/** Of a task that was not there yet, or had ended, all is known. */
function mayHaveGoneOn({ Status: { State } }: Task): boolean {
  return compareStates(State, 'assigned') >= 0 && compareStates(State, 'running') <= 0;
}

function orphan(task: Task, context: LoopContext): Transaction {
  const status = { State: 'orphaned', Message: 'the node of this task has been down for 24 hours' } as const;
  return replaceTask(task, observe(task, status, context));
}
