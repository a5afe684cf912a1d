/**
 * The label `ruche.max-unavailable` gives a service an availability budget, and its update waits while too many
 * replicas are unavailable. That can last for as long as a node is down, so it must not hold up other releases of the
 * stack.
 */
import { formatList, type Instant } from '../../../../../base/index.ts';
import type { RevisionRecord, ServiceProgress, StoredStack } from '../../../../../model/index.ts';
import { commandOf, quoteCommand } from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { AvailabilityBudget } from '../../../../replicas/budget/index.ts';
import { isRolling } from '../../../../replicas/tasks/index.ts';
import { timeOfDay, type Warning, warning } from '../../../../runtime/write-context.ts';
import { updateObstacle } from '../../../../services/update/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { busyStack } from '../../revisions/errors.ts';
import { latestRecord, servicesOfStack, withLatestRecord } from '../../revisions/lookup.ts';
import { stopDeployment } from '../../rollout/fail-deployment.ts';
import { activeProgress } from '../../rollout/progress.ts';

/**
 * Returns the history to which a new deployment is added. If the deployment in progress has made all its writes, and
 * only waits for availability budgets, it is recorded as failed. Its updates continue without it.
 *
 * @throws {RucheError} `stack-busy` or `stack-has-canary` during any other deployment.
 */
export function endBlockedDeployment(
  view: View,
  stack: StoredStack | undefined,
  now: Instant,
): { readonly history: readonly RevisionRecord[]; readonly warnings: readonly string[] } {
  if (stack === undefined || stack.Deployment.Phase === 'ended') return { history: stack?.History ?? [], warnings: [] };
  const revision = latestRecord(stack).Number;
  const services = servicesOfStack(view, stack.Spec.Name);
  const isBlocked = ({ Name, State }: ServiceProgress) => {
    const live = services.get(Name);
    return State === 'rolling' && live !== undefined && updateObstacle(live) !== undefined;
  };
  const remaining = activeProgress(stack).filter(({ State, Action }) =>
    State === 'waiting' ? Action !== 'none' : State !== 'done',
  );
  if (stack.Deployment.Phase !== 'rollout' || remaining.length === 0 || !remaining.every(isBlocked))
    throw busyStack(view, stack);

  const update = `the update of ${formatList(remaining.map(({ Name }) => Name))}`;
  const failure = { Message: `a newer deployment replaced it while ${update} was waiting` };
  const stopped = stopDeployment(
    stack,
    failure,
    `It was not rolled back. To follow the update, run ${quoteCommand({ Kind: 'show-status' })}.`,
  );
  const { Result: State = 'failed' } = stopped.Deployment;
  return {
    history: withLatestRecord(stopped, { State, EndedAt: timeOfDay(view, now) }).History,
    warnings: [`this ends revision ${revision} without a rollback, while it still waits for ${update}`],
  };
}

/** Warns of each update that cannot finish until a node is back online. */
export function blockedUpdateWarnings(view: View, stack: string, changes: readonly ServiceChange[]): Warning[] {
  const hasOtherChanges = changes.filter(({ action }) => action !== 'none').length > 1;
  return changes.flatMap(({ name, live, startsTasks }) => {
    // If an update is already in progress, the change may merely revert it, which need not wait for the node.
    if (live === undefined || !startsTasks || isRolling(live)) return [];
    const absent = AvailabilityBudget.of(view, live)?.members.find(({ state }) => state === 'absent');
    if (absent === undefined) return [];
    const command = commandOf({ Kind: 'deploy-detached', Service: name.replace(`${stack}_`, '') });
    const advice = `; to release the other services without that wait, first run "${command}"`;
    return warning(
      'budget-exhausted',
      name,
      `${name}: the deployment will wait, because ${absent.description}${hasOtherChanges ? advice : ''}`,
    );
  });
}
