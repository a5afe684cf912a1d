import { messageOf, unreachable } from '../../../../base/index.ts';
import {
  equalCanonical,
  isTerminal,
  type ServiceId,
  type StoredStack,
  stackId,
  type Task,
} from '../../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../../store/index.ts';
import { withJobResults } from '../../../replicas/state/index.ts';
import type { Loop, LoopContext } from '../../../runtime/loop.ts';
import { eachInSteps } from '../../../runtime/steps.ts';
import { type Decision, QUARANTINE_MS, settled, Worklist } from '../../../runtime/worklist.ts';
import { allDeployments, changedDeployments, findDeployment, isOperation } from '../revisions/deployments.ts';
import { stackOfSpec } from '../revisions/lookup.ts';
import { advanceDataRollback, releaseServices } from './data-rollback.ts';
import { awaitUpgrade, startUpgrade } from './data-upgrade.ts';
import { endOperation } from './end-operation.ts';
import { failDeployment } from './fail-deployment.ts';
import { awaitsFailureLog, requestFailureLog } from './failure-log.ts';
import { withFirstStart } from './first-start.ts';
import { observePreReleaseSnapshots } from './pre-release-snapshots.ts';
import { withPause } from './progress.ts';
import { awaitedSnapshot } from './release-snapshots.ts';
import { cleanUp, removeServices } from './remove-and-clean-up.ts';
import type { CreateOperation } from './run-operation.ts';
import { RolloutStep } from './update-services.ts';
import { advanceVolumeSteps, isStepDue } from './volume-steps.ts';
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
 * Creates the loop that advances deployments and operations. All progress is in the store, so a new leader can continue them. It runs
 * apart from the loops that create and update tasks, because those expect a service to be committed before they see it.
 */
export function stackLoop(createOperation: CreateOperation): Loop {
  const stacks = new Worklist<string>('stack');
  /** Why the Raft log rejected the last step of a stack. */
  const rejections = new Map<string, string>();
  /** The IDs of the services of which a task has ended, so that their stacks may have a new result. */
  const exited = new Set<ServiceId>();

  const decide = (view: View, id: string, context: LoopContext): Decision => {
    const stored = findDeployment(view, id);
    const rejection = rejections.get(id);
    rejections.delete(id);
    if (stored === undefined) return settled;
    // A rejected step fails the deployment only in the rollout phase. In any other phase, the rejection has been
    // reported, and the step is tried again later.
    if (rejection !== undefined && stored.Deployment.Phase !== 'rollout')
      return { transactions: [], recheckAt: context.now + QUARANTINE_MS };
    // The results commit with the step, so they are stored before a step removes their tasks.
    const current = isOperation(stored) ? stored : withJobResults(view, stored);
    const batch = new Batch(view);
    releaseServices(view, stored, batch);
    const { next: advanced, scanned = 0 } =
      rejection === undefined
        ? advance(view, current, batch, context, createOperation)
        : { next: failDeployment(view, current, { Message: rejection }, context.now) };
    const next = advanced && requestFailureLog(view, withFirstStart(view, advanced, context.now), context.now);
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
      for (const state of [stacks, rejections, exited]) state.clear();
      return eachInSteps(allDeployments(view), ({ ID }) => stacks.mark(ID));
    },
    dependsOn: (changed) => changed.table === 'stack' || changed.table === 'operation' || hasTaskEnded(changed),
    mark(commit) {
      for (const id of changedDeployments(commit)) stacks.mark(id);
      for (const changed of commit.changes) if (hasTaskEnded(changed)) exited.add(changed.after.ServiceID);
    },
    reconcile(view, context) {
      for (const id of exited) {
        const service = view.get('service', id);
        // A deployment in progress is examined at intervals anyway, and a run has no result while a task of it runs.
        const stack = view.get('stack', stackId((service && stackOfSpec(service.Spec)) ?? ''));
        if (stack?.Deployment.Phase === 'ended' && view.taskTotals(id).running === 0) stacks.mark(stack.ID);
      }
      exited.clear();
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

function hasTaskEnded(changed: Changed): changed is Changed & { readonly after: Task } {
  if (changed.table !== 'task' || changed.after === undefined) return false;
  return isTerminal(changed.after.Status.State) && changed.before?.Status.State !== changed.after.Status.State;
}

function advance(
  view: View,
  stack: StoredStack,
  batch: Batch,
  context: LoopContext,
  createOperation: CreateOperation,
): { readonly next: StoredStack | undefined; readonly scanned?: number } {
  const { Phase, Data, Rollback, VolumeSteps, Upgrades: [upgrade] = [] } = stack.Deployment;
  const operations = { ...context, view, batch, createOperation };
  if (upgrade?.OperationID !== undefined) return { next: awaitUpgrade(stack, upgrade, operations) };
  if (Phase !== 'rollout' && awaitsFailureLog(stack, context.now)) return { next: stack };
  switch (Phase) {
    case 'rollout': {
      if (VolumeSteps !== undefined && isStepDue(stack, VolumeSteps))
        return { next: advanceVolumeSteps(stack, VolumeSteps, operations) };
      if (awaitedSnapshot(stack) !== undefined) return { next: withPause(stack, 'taking snapshots') };
      if (upgrade !== undefined && Rollback === undefined) return { next: startUpgrade(stack, upgrade, operations) };
      if (Data !== undefined && Data.Phase !== 'done') return { next: advanceDataRollback(stack, Data, operations) };
      const observed = Rollback === undefined ? observePreReleaseSnapshots(view, stack) : stack;
      const step = new RolloutStep(view, observed, batch, context);
      return { next: step.run(), scanned: step.scanned };
    }
    case 'removal':
      return { next: removeServices(view, stack, batch, context.now) };
    case 'cleanup':
      return {
        next: isOperation(stack)
          ? endOperation(view, stack, batch, context.now)
          : cleanUp(view, stack, batch, context.now),
      };
    case 'ended':
      return { next: stack };
    default:
      return unreachable(Phase);
  }
}
