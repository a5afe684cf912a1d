/**
 * Lets a new service crash and restart while its dependencies start, as under Compose. See
 * docs/design/deployments.md#starting-as-compose-does.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */

import type { Instant } from '../../../../base/index.ts';
import { hasComposeStartup, hasRequiredData, isJob, type ServiceProgress } from '../../../../model/index.ts';
import { crashesAmong, hasCheck, RETRY_PERIOD_MS } from '../../../replicas/state/index.ts';
import { isKnownReady, isLive } from '../../../replicas/tasks/index.ts';
import { hasWorkingEntryPoint } from '../comparison/baseline.ts';
import { servingTasks } from '../comparison/examine.ts';
import { meetsCondition } from '../revisions/readiness.ts';
import type { RolloutState } from './rollout-state.ts';

/**
 * Returns the store time until which a service may crash and restart without failing the deployment, because its
 * dependencies may still be starting. Returns `undefined` if it gets no such retry period.
 */
export function retryDeadline(
  state: RolloutState,
  { Name, StartedAt, RetriesUntil, Baseline }: ServiceProgress,
): Instant | undefined {
  const { now } = state;
  // A retry period can begin only in the step of the deployment that starts the service.
  if (StartedAt !== now && RetriesUntil === undefined) return undefined;
  if (!hasComposeStartup(state.desired.get(Name)?.Spec ?? {})) return undefined;
  if (RetriesUntil !== undefined && now >= RetriesUntil) return RetriesUntil;
  const declared = dependenciesOf(state, Name);
  // Without declared dependencies, assume the services with data. Many files omit `depends_on`, and rely on restarts
  // until the database is up.
  const dependencies = declared.length > 0 ? declared : servicesWithData(state).filter((other) => other !== Name);
  const live = state.live.get(Name);
  const isDown = live !== undefined && hasWorkingEntryPoint(Baseline) && servingTasks(state.view, live).length === 0;
  const isAwaited = (other: string) => !isKnownToBeUp(state, other) && (!isDown || isStillStarting(state, other));
  if (!dependencies.some(isAwaited)) return RetriesUntil === undefined ? undefined : now;
  if (RetriesUntil === undefined) return now + RETRY_PERIOD_MS;
  // Extend the period only when half of it has passed, because each extension is a write. Declared dependencies have no
  // cycles, so two services cannot extend each other's period forever.
  const isRenewalDue = now > RetriesUntil - RETRY_PERIOD_MS / 2;
  const awaitsCheck = declared.some((other) => state.readiness.get(other)?.state === 'started');
  return isRenewalDue && awaitsCheck ? now + RETRY_PERIOD_MS : RetriesUntil;
}

/** Returns the direct and indirect dependencies of a service. */
function dependenciesOf({ desired }: RolloutState, name: string): string[] {
  const reached = new Set([name]);
  for (const each of reached) for (const { Service } of desired.get(each)?.DependsOn ?? []) reached.add(Service);
  return [...reached].slice(1);
}

function servicesWithData({ desired }: RolloutState): string[] {
  return [...desired].filter(([, { Spec }]) => hasRequiredData(Spec)).map(([name]) => name);
}

function isKnownToBeUp(state: RolloutState, name: string): boolean {
  const { Action = 'none', StartedAt = 0 } = state.entries.get(name) ?? {};
  if (Action === 'none' || isJob(state.desired.get(name)?.Spec ?? {})) return true;
  const live = state.live.get(name);
  const readiness = state.readiness.get(name);
  if (live === undefined || readiness === undefined || !meetsCondition(readiness, 'healthy')) return false;
  if (hasCheck(live.Spec) || isAwaitedAsHealthy(state, name)) return true;
  const { view } = state;
  const tasks = [...view.tasksOfService(live.ID)].filter(isLive);
  return tasks.length === 0 || tasks.some((task) => isKnownReady(view, task) && task.Internal.AppliedAt < StartedAt);
}

/**
 * Visitors wait while their service has no task, so a dependency then gets no benefit of the doubt. An updated one is
 * ready only when it listens as before, and one that crashes too is not about to help. Nothing is known about a new one.
 */
function isStillStarting({ view, entries, live, readiness }: RolloutState, name: string): boolean {
  const { Action, StartedAt } = entries.get(name) ?? {};
  const [service, progress] = [live.get(name), readiness.get(name)];
  if (Action === 'create' || StartedAt === undefined || service === undefined || progress === undefined) return true;
  const crashes = crashesAmong(view, service, [...view.tasksOfService(service.ID)], StartedAt);
  return crashes.length === 0 && !meetsCondition(progress, 'healthy');
}

/**
 * Reports whether another service depends on this one with `service_healthy`. That implies a health check in the image,
 * which the spec does not show.
 */
function isAwaitedAsHealthy({ desired }: RolloutState, name: string): boolean {
  const dependencies = [...desired.values()].flatMap(({ DependsOn }) => DependsOn);
  return dependencies.some(({ Service, Condition }) => Service === name && Condition === 'healthy');
}
