import { messageOf, unreachable } from '../../../../base/index.ts';
import { equalCanonical, type StoredStack } from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import type { Loop, LoopContext } from '../../../runtime/loop.ts';
import { eachInSteps } from '../../../runtime/steps.ts';
import { type Decision, QUARANTINE_MS, settled, Worklist } from '../../../runtime/worklist.ts';
import { advanceDataRollback, type RestoreCreation, releaseServices } from './data-rollback.ts';
import { failDeployment } from './fail-deployment.ts';
import { awaitsFailureLog, requestFailureLog } from './failure-log.ts';
import { observePreReleaseSnapshots } from './pre-release-snapshots.ts';
import { withPause } from './progress.ts';
import { awaitedSnapshot } from './release-snapshots.ts';
import { cleanUp, recordCompletions, removeServices } from './remove-and-clean-up.ts';
import { RolloutStep } from './update-services.ts';
import { Batch } from './write-batch.ts';

/**
 * How often a deployment in progress is examined, in milliseconds. Each step reads all tasks of the stack, so reacting
 * to every change of a task would take quadratic time.
 */
const STEP_INTERVAL_MS = 100;

/**
 * The interval grows by this much for each task that was read, which keeps a large stack below 2% of the leader's time.
 */
const INTERVAL_PER_TASK_MS = 0.1;

/**
 * Creates the loop that advances deployments. All progress is in the store, so a new leader can continue them. It runs
 * apart from the loops that create and update tasks, because those expect a service to be committed before they see it.
 */
export function stackLoop(restoreCreation: RestoreCreation): Loop {
  const stacks = new Worklist<string>('stack');
  /** Why the Raft log rejected the last step of a stack. */
  const rejections = new Map<string, string>();

  const decide = (view: View, id: string, context: LoopContext): Decision => {
    const stored = view.get('stack', id);
    const rejection = rejections.get(id);
    rejections.delete(id);
    if (stored === undefined) return settled;
    // A rejected step fails the deployment only in the rollout phase. In any other phase, the rejection has been
    // reported, and the step is tried again later.
    if (rejection !== undefined && stored.Deployment.Phase !== 'rollout')
      return { transactions: [], recheckAt: context.now + QUARANTINE_MS };
    const batch = new Batch(view);
    releaseServices(view, stored, batch);
    const { next: advanced, scanned = 0 } =
      rejection === undefined
        ? advance(view, stored, batch, context, restoreCreation)
        : { next: failDeployment(view, stored, { Message: rejection }, context.now) };
    const next = advanced && requestFailureLog(view, advanced, context.now);
    const isUnchanged = batch.isEmpty && equalCanonical(next, stored);
    const isIdle = isUnchanged && stored.Deployment.Phase === 'ended';
    return {
      transactions: isUnchanged ? [] : [batch.commit(stored, next)],
      scanned,
      recheckAt: isIdle ? undefined : context.now + STEP_INTERVAL_MS + Math.ceil(scanned * INTERVAL_PER_TASK_MS),
    };
  };

  return {
    name: 'stack',
    start(view) {
      for (const state of [stacks, rejections]) state.clear();
      return eachInSteps(view.list('stack'), ({ ID }) => stacks.mark(ID));
    },
    dependsOn: ({ table }) => table === 'stack',
    mark({ changes }) {
      for (const { table, id } of changes) if (table === 'stack') stacks.mark(id);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      stacks.decide(context, out, (id) => decide(view, id, context));
      return out;
    },
    onRejected({ preconditions: [first] }, error, context) {
      if (first?.kind !== 'revision') return;
      rejections.set(first.id, `the cluster cannot store the services: ${messageOf(error)}`);
      context.onQuarantined?.({ loop: 'stack', key: first.id, error, until: context.now + QUARANTINE_MS });
    },
    nextDeadline: () => stacks.nextDeadline(),
  };
}

function advance(
  view: View,
  stack: StoredStack,
  batch: Batch,
  context: LoopContext,
  restoreCreation: RestoreCreation,
): { readonly next: StoredStack | undefined; readonly scanned?: number } {
  const { Phase, Data, Rollback } = stack.Deployment;
  if (Phase !== 'rollout' && awaitsFailureLog(stack, context.now)) return { next: stack };
  if (recordCompletions(view, stack, batch)) return { next: stack };
  switch (Phase) {
    case 'rollout': {
      if (awaitedSnapshot(stack) !== undefined) return { next: withPause(stack, 'taking snapshots') };
      if (Data !== undefined && Data.Phase !== 'done')
        return { next: advanceDataRollback(stack, Data, { ...context, view, batch, restoreCreation }) };
      const observed = Rollback === undefined ? observePreReleaseSnapshots(view, stack) : stack;
      const step = new RolloutStep(view, observed, batch, context);
      return { next: step.run(), scanned: step.scanned };
    }
    case 'removal':
      return { next: removeServices(view, stack, batch, context.now) };
    case 'cleanup':
      return { next: cleanUp(view, stack, batch, context.now) };
    case 'ended':
      return { next: stack };
    default:
      return unreachable(Phase);
  }
}
