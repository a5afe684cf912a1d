/** Decides whether each service that a deployment has started is done, has failed or is still rolling out. */

import type { Instant } from '../../../../base/index.ts';
import {
  COMPARE_LABEL,
  labelValue,
  type RevisionService,
  type Service,
  type ServiceProgress,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { findEarlyCompletion } from '../../../replicas/state/index.ts';
import { describeFailedUpdate } from '../../../services/update/index.ts';
import { matches, matchesDuringDeployment } from '../revisions/compare.ts';
import { observeService, type Readiness } from '../revisions/readiness.ts';
import { mayHaveConvertedData } from '../revisions/stack-volumes.ts';
import { faultAfterRollback, faultAfterUpdate, unrelatedFault } from './health-baseline.ts';
import { memberReadiness } from './operation-members.ts';
import { withState } from './progress.ts';
import { desiredOf, mayRecover, RECOVERY_WAIT_MS, type RolloutState } from './rollout-state.ts';
import { withConversion } from './volume-conversions.ts';

interface ObservedProgress {
  readonly entry: ServiceProgress;
  /** How far the service's tasks have come. It is absent if the service does not have the spec of the revision. */
  readonly readiness?: Readiness;
  /** Set if the service counts as done, because it is no worse than before the release. */
  readonly isTolerated?: true;
}

/** Returns the progress of a service according to its tasks. Reads all of them. */
export function observeProgress(state: RolloutState, entry: ServiceProgress): ObservedProgress {
  const { view, now } = state;
  const { Name, Action, StartedAt = 0 } = entry;
  const live = state.live.get(Name);
  if (Action === 'remove' && entry.State === 'done') {
    const message = isMonitoringRemoval(state) ? 'checking that the other services work without it' : '';
    return { entry: withState(entry, 'done', { message }) };
  }
  if (live === undefined || Action === 'remove') return { entry };
  if (!hasWrittenSpec(state, Name)) return { entry: withState(entry, 'failed', describeFailedUpdate(view, live)) };

  const version = Action === 'none' || Action === 'restart' ? 'current' : 'new';
  const observed = withMemberRules(state, entry, live, observeService(view, live, { since: StartedAt, now, version }));
  const isReplaced = Action === 'update' || (Action === 'restart' && state.stack.Operation !== undefined);
  const isCompared = state.kind === 'release' && isReplaced && labelValue(live.Spec, COMPARE_LABEL);
  const ofTasks = isCompared ? withEarlyCompletion(view, live, observed, StartedAt) : observed;
  const readiness = withConversion(view, live, ofTasks, StartedAt);
  const message = state.disconnections.get(Name);
  if (message !== undefined)
    return { entry: withState(entry, entry.State, { message }), readiness: { ...readiness, state: 'pending' } };

  const counted = { ...entry, Ready: Math.max(entry.Ready, readiness.ready), Desired: readiness.desired };
  const isConverting = readiness !== ofTasks;
  const fault = isConverting ? undefined : toleratedFault(state, entry, live, readiness);
  if (fault !== undefined)
    return { entry: withState(counted, 'done', { message: fault }), readiness, isTolerated: true };
  // Store whether the new image may have changed the service's data, because the task that proves it may be deleted
  // before the deployment fails.
  const hasTouchedData =
    entry.HasTouchedData ?? olderVersionsOf(state, Name).some((older) => mayHaveConvertedData(view, live, older));
  const judged = withState(counted, resultOf(state, readiness) ?? entry.State, readiness);
  return { entry: { ...judged, ...(hasTouchedData && { HasTouchedData: true }) }, readiness };
}

function withMemberRules(state: RolloutState, entry: ServiceProgress, live: Service, readiness: Readiness): Readiness {
  const { Operation: operation } = state.stack;
  if (operation === undefined || entry.Action === 'none') return readiness;
  const isRollback = state.kind === 'automatic-rollback';
  return memberReadiness(state.view, { operation, entry, live, isRollback }, readiness, state.now);
}

/** Fails a service that was a server or a worker until this release, and now exits immediately. */
function withEarlyCompletion(view: View, live: Service, readiness: Readiness, since: Instant): Readiness {
  const task = findEarlyCompletion(view, live, since);
  if (task === undefined) return readiness;
  const message = `it exited immediately with code 0, but the previous version kept running; if that is intended, set the label ${COMPARE_LABEL}=false`;
  return { ...readiness, state: 'failed', message, taskId: task.ID };
}

function resultOf({ stack, kind, now }: RolloutState, { state, ready, desired }: Readiness) {
  const { MonitorUntil = Number.POSITIVE_INFINITY } = stack.Deployment;
  // Fail early if the service was ready until the release removed another one, and has no ready replica now. Waiting
  // for the full deadline would only prolong its outage.
  const isBrokenByRemoval = kind === 'release' && ready === 0 && desired > 0 && now >= MonitorUntil + RECOVERY_WAIT_MS;
  if (state === 'failed' || isBrokenByRemoval) return 'failed';
  return state === 'settled' ? 'done' : undefined;
}

/** Returns why a service is not ready, if the release is not to blame for it. */
function toleratedFault(state: RolloutState, entry: ServiceProgress, live: Service, readiness: Readiness) {
  const { view, stack, now } = state;
  const hasFailed = readiness.state === 'failed';
  if (readiness.state === 'settled') return undefined;
  // An operation answers for each service that it writes.
  if (stack.Operation !== undefined && entry.Action !== 'none') return undefined;
  const { Services, Rollback, Data } = stack.Deployment;
  // A restore of the data restarts unchanged services too, and it may be just what they needed.
  const isRestarted = entry.Action === 'restart' || Data?.Services.includes(entry.Name);
  if (isRestarted && !hasFailed && mayRecover(state, entry)) return undefined;
  const undone = Rollback && Services.find(({ Name }) => Name === entry.Name);
  return (
    unrelatedFault(view, live, entry, now) ??
    (undone && faultAfterRollback(view, live, undone.StartedAt ?? 0)) ??
    (entry.Action === 'update' && !hasFailed ? faultAfterUpdate(view, live) : undefined)
  );
}

/** Returns what a rollback would run in place of a service. A new service may be a removed one under another name. */
function olderVersionsOf({ fallback, desired }: RolloutState, name: string): RevisionService[] {
  const namesake = fallback.get(name);
  if (namesake !== undefined) return [namesake];
  return [...fallback].filter(([other]) => !desired.has(other)).map(([, service]) => service);
}

/** Reports whether the release has removed a service, and still checks that the others work without it. */
export function isMonitoringRemoval({ stack, kind, now }: RolloutState): boolean {
  return kind === 'release' && now < (stack.Deployment.MonitorUntil ?? 0);
}

/** Reports whether something other than the deployment has changed or removed a service since the submission. */
export function wasChangedByOthers(state: RolloutState, entry: ServiceProgress): boolean {
  const { Name, State, Action, Version, RemovedID } = entry;
  const live = state.live.get(Name);
  if (state.stack.Operation !== undefined) return live === undefined;
  if (State === 'failed' || hasRolledBackItself(live)) return false;
  const hasReleasedPorts = Version === undefined && RemovedID === undefined;
  if (Action === 'remove') return live !== undefined && !hasReleasedPorts && live.Version.Index !== Version;
  return State === 'waiting' ? live?.Version.Index !== Version : !hasWrittenSpec(state, Name);
}

/**
 * Reports whether a service has the spec that the deployment gives it. Scaling during a canary is normally ignored. A
 * rollback needs the exact comparison, because the replica count may be all that it changes.
 */
function hasWrittenSpec(state: RolloutState, name: string): boolean {
  const live = state.live.get(name);
  const isExact = state.kind === 'automatic-rollback' || hasRolledBackItself(live);
  return (isExact ? matches : matchesDuringDeployment)(live, desiredOf(state, name));
}

/**
 * A service with the failure action `rollback` changes its own spec. That is a failure, not a change by someone else.
 */
function hasRolledBackItself(service: Service | undefined): boolean {
  return service?.UpdateStatus?.State.startsWith('rollback') === true;
}
