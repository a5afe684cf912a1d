/**
 * A release is judged by what it changes. A service that it leaves alone must only be no worse than it was before.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */

import type { Instant } from '../../../../base/index.ts';
import {
  advise,
  clockOffsetMs,
  creationTime,
  httpRoutes,
  isJob,
  maxUnavailable,
  type RevisionContent,
  type RevisionOrigin,
  type Service,
  type ServiceProgress,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { workingTasks } from '../../../network/ingress/index.ts';
import { AvailabilityBudget } from '../../../replicas/budget/index.ts';
import { describeMissingPrimary, isDirty, isPaused, isRolling } from '../../../replicas/tasks/index.ts';
import { type Warning, warning } from '../../../runtime/write-context.ts';
import { matches, type ServiceChange } from '../revisions/compare.ts';
import { nameOfSpec } from '../revisions/lookup.ts';
import { assessService, type Faults, findFaults } from '../revisions/readiness.ts';

interface Release {
  readonly view: View;
  readonly origin: RevisionOrigin;
  /** The names of the services that a partial deployment leaves out. */
  readonly kept?: ReadonlySet<string>;
}

/**
 * Returns the faults that each unchanged service has before a release, by name. The release is not blamed for them.
 *
 * @param previous The revision that runs. What a failed deployment has left behind is not part of it, so repeating that
 *   deployment does not make it succeed.
 */
export function takeBaseline(
  { view, origin, kept }: Release,
  changes: readonly ServiceChange[],
  previous: RevisionContent | undefined,
  now: Instant,
): ReadonlyMap<string, Faults> {
  const baseline = new Map<string, Faults>();
  const recorded = new Map(previous?.Services.map((service) => [nameOfSpec(service.Spec), service]));
  const unchanged = changes.filter(
    ({ name, live, desired }) =>
      kept?.has(name) || [desired, recorded.get(name)].every((version) => version && matches(live, version)),
  );
  // If a deployment changes nothing, it can only report whether the services run, whether their routes respond, and
  // whether earlier updates finish.
  const writesNothing = changes.every(({ action }) => action === 'none');
  const isOnlyCheck = origin === 'deploy' && (writesNothing || unchanged.length === changes.length);
  for (const { name, live, startsTasks } of unchanged) {
    if (live === undefined || (isJob(live.Spec) && startsTasks)) continue;
    if (isOnlyCheck && !kept?.has(name) && isOutOfOrder(view, live, now)) continue;
    baseline.set(name, findFaults(view, live, now));
  }
  return baseline;
}

export function baselineWarnings(baseline: ReadonlyMap<string, Faults>): Warning[] {
  return [...baseline].flatMap(([name, { message }]) =>
    message === undefined
      ? []
      : warning(
          'already-failing',
          name,
          `${name}: it is unchanged and already not ready, which will not fail the deployment: ${message}`,
        ),
  );
}

/** Names the services of an unchanged stack that run at this moment, but keep crashing. */
export function crashWarnings(view: View, changes: readonly ServiceChange[], now: Instant): Warning[] {
  return changes.flatMap(({ name, live }) => {
    const message = live && findFaults(view, live, now).message;
    if (message === undefined) return [];
    return warning(
      'already-failing',
      name,
      advise`${name} keeps failing: ${message}; see: ${{ Kind: 'explain', Service: name }}`,
    );
  });
}

/** Returns the fault of a service that is not ready, if the release is not to blame for it. */
export function unrelatedFault(
  view: View,
  service: Service,
  { FailingBefore, Action }: ServiceProgress,
  now: Instant,
): string | undefined {
  if (FailingBefore === undefined) return undefined;
  const { failing, message } = findFaults(view, service, now);
  if (failing > FailingBefore) return undefined;
  return message ?? (Action === 'none' && isPaused(service) ? 'its last update is paused' : undefined);
}

/**
 * Returns the fault that a rollback tolerates in a service with `ruche.max-unavailable`, once it has nothing left to
 * undo. The replica that has blocked the update is usually still unavailable, and must not block the stack too.
 *
 * @param since The store time at which the failed deployment wrote the service.
 */
export function faultAfterRollback(view: View, service: Service, since: Instant): string | undefined {
  const members = AvailabilityBudget.of(view, service)?.members ?? [];
  if (members.some(({ task }) => isDirty(view, service, task))) return undefined;
  const faulty = members.filter(({ state }) => state !== 'available');
  const isUnrelated = faulty.every(
    ({ state, task }) => state === 'absent' || creationTime(task, clockOffsetMs(view)) < since,
  );
  return isUnrelated ? faulty[0]?.description : undefined;
}

/**
 * Returns the fault of a service with an availability budget, if it has no task left to replace and only waits for a
 * node.
 */
export function faultAfterUpdate(view: View, service: Service): string | undefined {
  if (isRolling(service) || describeMissingPrimary(view, service) !== undefined) return undefined;
  const budget = AvailabilityBudget.of(view, service);
  if (budget === undefined || budget.members.some(({ task }) => isDirty(view, service, task))) return undefined;
  const absent = budget.members.filter(({ state }) => state === 'absent');
  const isWorking = absent.length <= budget.limit && absent.length < budget.members.length;
  return isWorking && budget.unavailable(absent).length === 0 ? absent[0]?.description : undefined;
}

function isOutOfOrder(view: View, service: Service, now: Instant): boolean {
  return hasNoWorkingReplica(view, service, now) || hasDeadRoute(view, service) || hasUpdateWithBudget(service);
}

export function hasNoWorkingReplica(view: View, service: Service, now: Instant): boolean {
  const { lost, failing } = findFaults(view, service, now);
  const { desired } = assessService(view, service, now);
  return !isJob(service.Spec) && desired > 0 && lost + failing >= desired;
}

function hasUpdateWithBudget(service: Service): boolean {
  return isRolling(service) && maxUnavailable(service.Spec) !== undefined;
}

function hasDeadRoute(view: View, service: Service): boolean {
  return httpRoutes(service.Spec.Labels).some((route) => workingTasks(view, service, route).length === 0);
}
