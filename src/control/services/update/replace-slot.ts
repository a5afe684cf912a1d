import { assert, unreachable } from '../../../base/index.ts';
import {
  isReady,
  isTerminal,
  type NodeId,
  overlapsOnlyIfListening,
  rollbackPolicy,
  type Service,
  type Task,
  updatePolicy,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import {
  asUnprepared,
  createTask,
  isKnownSilent,
  isLive,
  keptCompletion,
  newestOf,
  prepareReplacement,
  put,
  type SlotRef,
  specUnchanged,
  startDelayForSlot,
  stopAndReplace,
  stopTask,
  taskUnchanged,
  withDesiredState,
  withPrecondition,
  withPreparation,
} from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { allOf } from '../../runtime/writes.ts';
import { rolloutDeadlineMs } from './deployment.ts';

/**
 * Returns the policy of the service's current update. Once a rollback has started, the rollback policy applies,
 * including to slots that still have overlapping tasks after it ends.
 */
export function rolloutPolicy(service: Service) {
  return service.UpdateStatus?.State.startsWith('rollback_') === true
    ? rollbackPolicy(service.Spec)
    : updatePolicy(service.Spec);
}

export interface Replacement {
  readonly service: Service;
  readonly slotRef: SlotRef;
  /** All tasks of the slot, including historical ones. */
  readonly tasks: readonly Task[];
  readonly order: 'stop-first' | 'start-first';
  /** The node that is prepared for the new task. */
  readonly moveTo?: NodeId | undefined;
}

/** The next write of a slot's replacement. Only with `replace` does the slot get its new task. */
export type ReplacementStep =
  | { readonly kind: 'prepare'; readonly transactions: readonly Transaction[] }
  | { readonly kind: 'reject' | 'replace'; readonly transaction: Transaction };

/** Like `replaceSlot`, but a running task stops first only when its replacement is prepared. If that fails, it keeps running. */
export function nextReplacementStep(view: View, replacement: Replacement, context: LoopContext): ReplacementStep {
  const { service, slotRef, tasks, order } = replacement;
  const mayStopFirst = order === 'stop-first' || overlapsOnlyIfListening(service.Spec);
  const old = mayStopFirst ? tasks.find((task) => isLive(task) && isRunning(task)) : undefined;
  const preparation = prepareReplacement(view, service, old, context.now, rolloutDeadlineMs(view, service));
  switch (preparation.state) {
    case 'waiting':
      return { kind: 'prepare', transactions: preparation.writes };
    case 'done': {
      const chosen = {
        ...replacement,
        order: isKnownSilent(view, old) ? 'stop-first' : order,
        moveTo: preparation.nodeId,
      };
      return { kind: 'replace', transaction: replaceSlot(view, chosen, context) };
    }
    case 'failed': {
      assert(old !== undefined, 'only the replacement of a running task is prepared');
      const { object } = createTask(service, { slotRef, byUpdate: true }, context);
      // A live task would be restarted beside the old one.
      const rejected = withDesiredState(asUnprepared(object, preparation, context), 'shutdown');
      const preconditions = [specUnchanged(service), taskUnchanged(old)];
      const changes = [put(withPreparation(old, undefined)), put(rejected)];
      return { kind: 'reject', transaction: { preconditions, changes } };
    }
    default:
      return unreachable(preparation);
  }
}

/**
 * Creates a task with the current spec in a slot, unless the slot keeps an earlier completion.
 *
 * With stop-first, the same transaction shuts down the old tasks, and the new task waits in the `ready` state until
 * they stop. With start-first, the new task starts immediately and one old task keeps running until `finishSlot` stops
 * it.
 */
export function replaceSlot(
  view: View,
  { service, slotRef, tasks, order, moveTo }: Replacement,
  context: LoopContext,
): Transaction {
  const live = tasks.filter(isLive);
  if (keptCompletion(view, service, tasks) !== undefined)
    return withPrecondition(allOf(live.flatMap((task) => stopTask(task, 'shutdown'))), specUnchanged(service));
  if (order === 'start-first') {
    // The slot may already have two tasks, for example during a migration. Keep one, so that it never has three.
    const viable = live.filter((task) => !isTerminal(task.Status.State));
    const retained = newestReady(viable) ?? newestOf(viable.filter(isRunning)) ?? newestOf(viable);
    const others = viable.filter((task) => task !== retained);
    const kept = live.filter((task) => !others.includes(task));
    const successor = { slotRef, byUpdate: true };
    return {
      preconditions: [specUnchanged(service), ...others.map(taskUnchanged)],
      changes: stopAndReplace(view, { service, cause: 'choice', replaced: live, kept, successor }, context),
    };
  }
  const startDelay = startDelayForSlot(view, live.length > 0 ? live : tasks, context.now);
  const successor = { slotRef, startDelay, byUpdate: true, moveTo };
  return {
    preconditions: [specUnchanged(service), ...live.map(taskUnchanged)],
    changes: stopAndReplace(view, { service, cause: 'choice', replaced: live, successor }, context),
  };
}

/**
 * Resolves a slot with several live tasks by keeping one and shutting down the others.
 *
 * An up-to-date task is preferred. With start-first, it takes over only once it is ready, so that the old task
 * survives if the new one never starts. If the spec changed again and no task is up to date, a running task stays until
 * the update reaches the slot.
 */
export function finishSlot(
  service: Service,
  live: readonly Task[],
  isUpToDate: (task: Task) => boolean,
): readonly Transaction[] {
  const viable = live.filter((task) => !isTerminal(task.Status.State));
  const upToDate = viable.filter(isUpToDate);
  // The up-to-date task has terminated but will be restarted. Keep the old task until the restarted one runs.
  if (upToDate.length === 0 && live.some(isUpToDate)) return [];
  const mustWaitForReady = rolloutPolicy(service).order === 'start-first' && upToDate.length > 0;
  const candidates = upToDate.length > 0 ? upToDate : viable;
  const fallback = mustWaitForReady ? undefined : (newestOf(candidates.filter(isRunning)) ?? newestOf(candidates));
  const retained = newestReady(candidates) ?? fallback;
  if (retained === undefined) return [];
  return live.filter((task) => task !== retained).flatMap((task) => stopTask(task, 'shutdown'));
}

function newestReady(tasks: readonly Task[]): Task | undefined {
  return newestOf(tasks.filter(({ Status }) => isReady(Status)));
}

function isRunning({ Status }: Task): boolean {
  return Status.State === 'running';
}
