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
  type ReleaseVerdict,
  regressionsOf,
  type Service,
  type ServiceProgress,
  type ServiceSpec,
  type StoredStack,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { readinessCheckOf } from '../comparison/baseline.ts';
import { activeVerdict, withActiveVerdict } from '../comparison/verdict.ts';
import { contentOf, latestRecord } from '../revisions/lookup.ts';
import { hasOldTask } from '../revisions/readiness.ts';
import { reloadedSince } from '../revisions/upgraded-data.ts';
import { writtenVolumes } from '../revisions/volume-handover.ts';
import { describeUpgraded, failDeployment, leaveInPlace, stopDeployment, withNote } from './fail-deployment.ts';
import { activeProgress, withActiveProgress, withState } from './progress.ts';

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

/**
 * Requests the verdict on a release or a rollback whose services are all updated, and acts on it. `releaseVerdictJob` provides it.
 *
 * @returns The updated stack, and whether the release has passed.
 */
export function applyVerdict(
  view: View,
  stack: StoredStack,
  now: Instant,
): { readonly next: StoredStack; readonly hasPassed: boolean } {
  const Verdict = finalVerdict(stack, now);
  if (Verdict.State === 'passed') {
    const notes = Verdict.Warnings.map((warning) => `Warning: ${warning}.`);
    return { next: notes.reduce(withNote, stack), hasPassed: true };
  }
  const regressions = regressionsOf(Verdict);
  const entries = activeProgress(stack).map((entry) => {
    const regression = regressions.find(({ Service: name }) => name === entry.Name);
    if (regression === undefined) return entry;
    return withState(entry, Verdict.State === 'failed' ? 'failed' : entry.State, { message: regression.Message });
  });
  const explained = withActiveVerdict(withActiveProgress(stack, entries), Verdict);
  if (Verdict.State === 'pending') return { next: explained, hasPassed: false };

  const { Service: name, Message, TaskID } = Verdict.Regression;
  const failure = { Service: name, Message, ...(TaskID && { TaskID }) };
  const { Origin, RollbackTo } = latestRecord(stack);
  if (stack.Deployment.Rollback !== undefined) {
    const stopped = stopDeployment(explained, failure, '');
    return { next: withNote(stopped, explainBrokenFallback(stack)), hasPassed: false };
  }
  if (Origin === 'rollback' && stack.Operation === undefined)
    return { next: stopDeployment(explained, failure, explainFailedRollback(stack)), hasPassed: false };
  const upgraded = RollbackTo === undefined || stack.Operation ? [] : reloadedSince(view, stack, RollbackTo);
  if (upgraded.length > 0)
    return { next: stopDeployment(explained, failure, describeUpgraded(upgraded)), hasPassed: false };
  const noted = nameSuspects(stack, name).reduce(withNote, explained);
  if (hasSwitchedVolumes(view, stack)) {
    const reason =
      'The stack was not rolled back, because the release runs on other volumes, which may have new writes.';
    return { next: leaveInPlace(view, noted, failure, reason), hasPassed: false };
  }
  return { next: failDeployment(view, noted, failure, now), hasPassed: false };
}

/** The final verdict takes over the early findings, so that their time counts. */
function finalVerdict({ Deployment }: StoredStack, now: Instant): ReleaseVerdict {
  const Verdict = activeVerdict(Deployment);
  if (Verdict === undefined) return { State: 'pending', StartedAt: now, Regressions: [] };
  if (Verdict.State !== 'pending' || !Verdict.IsEarly) return Verdict;
  return { State: 'pending', StartedAt: now, Regressions: Verdict.Regressions };
}

/**
 * Reports whether a release has replaced a volume with another one. A rollback would hide what visitors have written
 * there. The errors may also be expected, as when a database on a new volume waits for its dump.
 */
function hasSwitchedVolumes(view: View, stack: StoredStack): boolean {
  const { Number: number, RollbackTo } = latestRecord(stack);
  if (stack.Operation !== undefined || RollbackTo === undefined) return false;
  const volumesOf = (revision: number) =>
    new Set(contentOf(view, stack, revision).Services.flatMap(({ Spec }) => [...writtenVolumes(Spec)]));
  const [before, after] = [volumesOf(RollbackTo), volumesOf(number)];
  return !before.isSubsetOf(after) && !after.isSubsetOf(before);
}

function explainBrokenFallback(stack: StoredStack): string {
  const { RollbackTo } = latestRecord(stack);
  return `The code of revision ${RollbackTo} runs, but may be unable to use data that the release has changed, as in a migration. Deploy a fix.`;
}

function explainFailedRollback(stack: StoredStack): Explanation {
  const { Current, Spec } = stack;
  // After a failed release, the last good revision is the one that this rollback has just restored.
  const advice =
    Current === undefined || Current === latestRecord(stack).CopyOf
      ? 'Deploy a fix.'
      : advise`Deploy a fix, or return to revision ${Current} with "${{ Kind: 'roll-back-stack', Stack: Spec.Name, Revision: Current }}".`;
  return advise`A manual rollback is not undone, so the services stay as they are. The older release may be unable to read data that the newer one has changed. ${advice}`;
}

/** Returns a note that names the likely culprits, if the failing service is unchanged. */
function nameSuspects({ Deployment, Operation }: StoredStack, failing: string): string[] {
  const changed = Deployment.Services.filter(({ Action }) => Action !== 'none').map(({ Name }) => Name);
  if (Operation !== undefined || changed.length === 0 || changed.includes(failing)) return [];
  return [`${failing} is unchanged, so look for the cause in ${formatList(changed)}.`];
}
