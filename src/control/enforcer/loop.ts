import type { NodeId } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { Loop } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { isAliveAgain, placementChanged } from '../tasks/index.ts';
import { MAX_CHANGES_PER_ACT, settled, Worklist } from '../runtime/worklist.ts';
import { decideEnforcement } from './decide.ts';
import { Demands } from './requirements.ts';
import { NodeSurvey } from './node-survey.ts';

/** Looks at the tasks of nodes that changed, and once a leadership at those of each node that may not be able to keep them all. */
export function enforceLoop(): Loop {
  const nodes = new Worklist<NodeId>('enforce');
  /** A leadership begins: who comes to a node meanwhile may have been missed there. */
  let isBeginning = false;

  function* begin(view: View) {
    isBeginning = true;
    const survey = new NodeSurvey(view);
    yield* eachInSteps(view.list('task'), (task) => {
      try {
        survey.note(task);
      } catch {
        // Its node is looked at by itself, where what throws is reported.
        if (task.NodeID !== undefined) nodes.mark(task.NodeID);
      }
    });
    yield* eachInSteps(view.list('node'), (node) => {
      if (!survey.isAtRest(node)) nodes.mark(node.ID);
    });
    isBeginning = false;
  }

  return {
    name: 'enforce',
    start(view) {
      nodes.clear();
      return begin(view);
    },
    mark(commit) {
      for (const changed of commit.changes) {
        if (changed.table === 'task' && changed.after?.NodeID !== undefined) {
          const hasCome = isBeginning && changed.after.NodeID !== changed.before?.NodeID;
          if (hasCome || isAliveAgain(changed.before, changed.after)) nodes.mark(changed.after.NodeID);
        }
        if (changed.table === 'node' && placementChanged(changed.before, changed.after))
          nodes.mark(changed.id as NodeId);
      }
    },
    act(view, context) {
      const out: Transaction[] = [];
      const demands = new Demands(view);
      nodes.decide(context, out, (id) => {
        const node = view.get('node', id);
        if (node === undefined) return settled;
        const { transactions, walked } = decideEnforcement(view, node, demands, context);
        // Those of the first part are rejected when the rest is decided.
        const more = transactions.length > MAX_CHANGES_PER_ACT;
        return { transactions: more ? transactions.slice(0, MAX_CHANGES_PER_ACT) : transactions, more, walked };
      });
      return out;
    },
    nextDeadline: () => nodes.nextDeadline(),
  };
}
