/**
 * The part of a deployment that compares the release with the one before it. `../comparison/` has the rules, and
 * docs/design/release-checks.md explains them.
 */

import { formatList, type Instant } from '../../../../base/index.ts';
import {
  advise,
  type Explanation,
  equalCanonical,
  type ReleaseCheck,
  type Service,
  type ServiceProgress,
  type ServiceSpec,
  type StoredStack,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { isLive, isOutdated } from '../../../replicas/tasks/index.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { readinessCheckOf } from '../comparison/baseline.ts';
import { latestRecord } from '../revisions/lookup.ts';
import { reloadedSince } from '../revisions/upgraded-data.ts';
import {
  describeManualRollback,
  describeUpgraded,
  failDeployment,
  stopDeployment,
  withNote,
} from './fail-deployment.ts';
import { withActiveProgress, withDeployment, withState } from './progress.ts';

/** Returns a service with another check for its new tasks, or without one. */
export function withReleaseCheck(service: Service, check: ReleaseCheck | undefined): Service {
  const { ReleaseCheck: _earlier, ...internal } = service.Internal;
  return { ...service, Internal: { ...internal, ...(check && { ReleaseCheck: check }) } };
}

/**
 * Returns the check for the tasks of a rollback. Requests that wait for a server must not continue before it listens, but
 * this check passes after a while in any case, so it cannot fail the rollback.
 */
export function rollbackCheckOf(stack: StoredStack, spec: ServiceSpec): ReleaseCheck | undefined {
  const baseline = stack.Deployment.Services.find(({ Name }) => Name === spec.Name)?.Baseline;
  const { Listener, Ports } = readinessCheckOf(baseline, spec, []) ?? {};
  const wasListening = Listener !== undefined || Ports !== undefined;
  return wasListening ? { Listener: 'briefly' } : undefined;
}

/**
 * Returns the write that removes the check of a service's new tasks, or the part of it that has served its purpose. The
 * check ends once the service is updated, so that it delays no later restart or failover.
 *
 * A release that fails keeps its checks until the service changes again. Its broken tasks would otherwise become ready.
 */
export function checkRelaxation(view: View, service: Service, entry: ServiceProgress): Transaction | undefined {
  const check = service.Internal.ReleaseCheck;
  if (check === undefined) return undefined;
  const remaining = entry.State === 'done' ? undefined : remainingCheck(view, service, check, entry);
  return equalCanonical(remaining, check) ? undefined : putIfUnchanged('service', withReleaseCheck(service, remaining));
}

function remainingCheck(view: View, service: Service, check: ReleaseCheck, { Baseline }: ServiceProgress) {
  const { Requests, Ports } = check;
  if (Requests === undefined) return check;
  // Requests stop holding back a new task when no old one is left to take the traffic.
  if (!hasOldTask(view, service)) return Ports && { Ports };
  // A deployment that only repeats a waiting one in order to accept its status does not write the service.
  const AcceptedStatus = Baseline?.AcceptedStatus;
  return AcceptedStatus === undefined ? check : { ...check, AcceptedStatus };
}

export function hasOldTask(view: View, service: Service): boolean {
  for (const task of view.tasksOfService(service.ID))
    if (isLive(task) && task.Status.State === 'running' && isOutdated(view, service, task)) return true;
  return false;
}

/**
 * Requests the verdict on a release whose services are all updated, and acts on it. `releaseVerdictJob` provides it.
 *
 * @returns The updated stack, and whether the release has passed.
 */
export function applyVerdict(
  view: View,
  stack: StoredStack,
  now: Instant,
): { readonly next: StoredStack; readonly hasPassed: boolean } {
  const { Verdict = { State: 'pending', StartedAt: now, Regressions: [] }, Services } = stack.Deployment;
  if (Verdict.State === 'passed') {
    const notes = Verdict.Warnings.map((warning) => `Warning: ${warning}.`);
    return { next: notes.reduce(withNote, stack), hasPassed: true };
  }
  const regressions = Verdict.State === 'failed' ? [Verdict.Regression] : Verdict.Regressions;
  const entries = Services.map((entry) => {
    const regression = regressions.find(({ Service: name }) => name === entry.Name);
    if (regression === undefined) return entry;
    return withState(entry, Verdict.State === 'failed' ? 'failed' : entry.State, { message: regression.Message });
  });
  const explained = withDeployment(withActiveProgress(stack, entries), { Verdict });
  if (Verdict.State === 'pending') return { next: explained, hasPassed: false };

  const { Service: name, Message, TaskID } = Verdict.Regression;
  const failure = { Service: name, Message, ...(TaskID && { TaskID }) };
  // An operation brings no new version that could have migrated the data, so it can be rolled back.
  if (stack.Operation !== undefined) return { next: failDeployment(view, explained, failure, now), hasPassed: false };
  return { next: stopDeployment(explained, failure, explainNextSteps(view, stack, name)), hasPassed: false };
}

function explainNextSteps(view: View, stack: StoredStack, failing: string): Explanation {
  const { Origin, RollbackTo, CopyOf } = latestRecord(stack);
  if (Origin !== 'rollback') {
    const upgraded = RollbackTo === undefined ? [] : reloadedSince(view, stack, RollbackTo);
    if (upgraded.length > 0) return describeUpgraded(upgraded);
    const reason = explainNoRollback(stack.Deployment.Services, failing);
    return RollbackTo === undefined ? reason : advise`${reason} ${describeManualRollback(view, stack)}`;
  }
  const { Current, Spec } = stack;
  // After a failed release, the last good revision is the one that this rollback has just restored.
  const advice =
    Current === undefined || Current === CopyOf
      ? 'Deploy a fix.'
      : advise`Deploy a fix, or return to revision ${Current} with "${{ Kind: 'roll-back-stack', Stack: Spec.Name, Revision: Current }}".`;
  return advise`A manual rollback is not undone, so the services stay as they are. The older release may be unable to read data that the newer one has changed. ${advice}`;
}

/** Says why a release stays in place. If the failing service is unchanged, this also names the likely culprits. */
function explainNoRollback(services: readonly ServiceProgress[], failing: string): string {
  const changed = services.filter(({ Action }) => Action !== 'none').map(({ Name }) => Name);
  const reason =
    'The stack was not rolled back, because the release has served requests, and may have changed its data.';
  if (changed.length === 0 || changed.includes(failing)) return reason;
  return `${failing} is unchanged, so look for the cause in ${formatList(changed)}. ${reason}`;
}
