import type { NodeId } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { isShutdownReverted, isTerminationReverted, placementChanged } from '../../replicas/tasks/index.ts';
import type { Loop } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';
import { decideEnforcement } from './decide.ts';
import { NodeSurvey } from './node-survey.ts';
import { RequirementsCache } from './requirements.ts';

/**
 * Creates the constraint enforcer loop. It checks the tasks of nodes that changed. At the start of a leadership term,
 * it also checks every node whose tasks may not fit.
 */
export function enforceLoop(): Loop {
  const nodes = new Worklist<NodeId>('enforce');
  /** True during the initial scan, which may miss tasks that are assigned while it runs. */
  let isStarting = false;

  function* initialScan(view: View) {
    isStarting = true;
    const survey = new NodeSurvey(view);
    yield* eachInSteps(view.list('task'), (task) => {
      try {
        survey.add(task);
      } catch {
        // Check the node individually, so that the worklist reports the error.
        if (task.NodeID !== undefined) nodes.mark(task.NodeID);
      }
    });
    yield* eachInSteps(view.list('node'), (node) => {
      if (!survey.allTasksFit(node)) nodes.mark(node.ID);
    });
    isStarting = false;
  }

  return {
    name: 'enforce',
    start(view) {
      nodes.clear();
      return initialScan(view);
    },
    mark(commit) {
      for (const changed of commit.changes) {
        if (changed.table === 'task' && changed.after?.NodeID !== undefined) {
          const isNewlyAssigned = isStarting && changed.after.NodeID !== changed.before?.NodeID;
          const isReverted = [isTerminationReverted, isShutdownReverted].some((test) =>
            test(changed.before, changed.after),
          );
          if (isNewlyAssigned || isReverted) nodes.mark(changed.after.NodeID);
        }
        if (changed.table === 'node' && placementChanged(changed.before, changed.after))
          nodes.mark(changed.id as NodeId);
      }
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      const requirementsCache = new RequirementsCache(view);
      nodes.decide(context, out, (id) => {
        const node = view.get('node', id);
        if (node === undefined) return settled;
        const { transactions, scanned } = decideEnforcement(view, node, requirementsCache, context);
        // The rest is decided in the next pass, when the first batch is already rejected.
        const more = transactions.length > MAX_CHANGES_PER_PASS;
        return { transactions: more ? transactions.slice(0, MAX_CHANGES_PER_PASS) : transactions, more, scanned };
      });
      return out;
    },
    nextDeadline: () => nodes.nextDeadline(),
  };
}
