import type { Change } from '../../../src/store/index.ts';
import { stackPlan } from '../plan/named-plans.ts';
import type { Bug } from './bug.ts';
import { mapTransactions } from './loop-wrappers.ts';

function stackBug(name: string, description: string, mapChange: (change: Change) => Change): Bug {
  return {
    name,
    description,
    plan: stackPlan,
    seams: () => ({
      loops: mapTransactions((transactions) =>
        transactions.map((transaction) => ({ ...transaction, changes: transaction.changes.map(mapChange) })),
      ),
    }),
  };
}

/** Bugs in the deployment of stacks. */
export const stackBugs: readonly Bug[] = [
  stackBug('partial-stack-rollback', 'the rollback of a stack forgets its first service', (change) => {
    if (change.kind !== 'put' || change.table !== 'stack') return change;
    const { Deployment } = change.object;
    if (!Deployment.Rollback?.every(({ State }) => State === 'waiting')) return change;
    const Rollback = Deployment.Rollback.slice(1);
    return { ...change, object: { ...change.object, Deployment: { ...Deployment, Rollback } } };
  }),
  stackBug('stack-rollback-runs-job', 'the rollback of a stack runs the old migration', (change) => {
    if (change.kind !== 'put' || change.table !== 'service' || change.object.JobStatus === undefined) return change;
    const { SkippedRun: _skipped, ...Internal } = change.object.Internal;
    return { ...change, object: { ...change.object, Internal } };
  }),
];
