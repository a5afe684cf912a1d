/** `depends_on` outside of deployments. After a reboot, all tasks start at once, and many exit until their database is up. */
import {
  checkedDatabaseOf,
  databaseOf,
  hasHttpRoutes,
  isJob,
  liveRevisionOf,
  probesOf,
  type RevisionService,
  readySince,
  runningSince,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type StoredStack,
  stackId,
  stackRevisionId,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { replicasOf } from './service.ts';

/** How long an application may keep exiting if it is unknown whether its dependencies are up, in milliseconds. */
export const RETRY_PERIOD_MS = 120_000;

/** Reports whether the spec has a check that a new task must pass before it is ready. */
export function hasCheck(spec: ServiceSpec): boolean {
  if (checkedDatabaseOf(spec) !== undefined) return true;
  const { Labels, TaskTemplate } = spec;
  const container = TaskTemplate?.ContainerSpec;
  const [test = 'NONE'] = container?.Healthcheck?.Test ?? [];
  return test !== 'NONE' || hasHttpRoutes(Labels) || probesOf(container).some(({ kind }) => kind === 'Readiness');
}

/** Reports whether a service that a task depends on was down or still starting while that task ran. */
export function ranWithoutDependency(view: View, service: Service, task: Task): boolean {
  const { AppliedAt: endedAt } = task.Internal;
  const startedAt = runningSince(task) ?? endedAt;
  return dependenciesOf(view, service).some(({ dependency, isChecked }) => {
    const { replicas } = replicasOf(view, dependency, { since: endedAt, now: endedAt, version: 'any' });
    const readyTimes = replicas.flatMap((replica) =>
      replica.state === 'ready' || replica.state === 'stable' ? (readySince(replica.task) ?? []) : [],
    );
    // A dependency that has completed, has given up or has no replicas is not worth waiting for.
    if (readyTimes.length === 0) return replicas.some(({ state }) => state === 'waiting');
    // Without a check, a database counts as ready while it still recovers.
    const upAt = Math.min(...readyTimes) + (isChecked ? 0 : RETRY_PERIOD_MS);
    return startedAt < upAt && endedAt < upAt + RETRY_PERIOD_MS;
  });
}

/** Reports whether a service depends on a recognized database that is scaled to zero, and so cannot be expected to work. */
export function hasStoppedDatabase(view: View, service: Service): boolean {
  return dependenciesOf(view, service).some(
    ({ dependency: { Spec } }) => databaseOf(Spec) !== undefined && Number(Spec.Mode?.Replicated?.Replicas) === 0,
  );
}

/** Returns the names of the services that depend on a service, directly or not. They stop first, so that they can finish their work. */
export function dependentsOf(view: View, stack: StoredStack, name: string): string[] {
  const dependsOn = declaredDependencies(view, stack);
  return [...dependsOn.keys()].filter((other) => reachedFrom(dependsOn, other).some(({ Service }) => Service === name));
}

/** Returns the `depends_on` of a service in the running revision of its stack. */
export function dependsOnOf(view: View, { Spec }: Service): RevisionService['DependsOn'] {
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  return (stack && declaredDependencies(view, stack).get(Spec.Name ?? '')) ?? [];
}

type Dependencies = ReadonlyMap<string, RevisionService['DependsOn']>;

/** Returns the `depends_on` of each service in the running revision, by the service's name. */
export function declaredDependencies(view: View, stack: StoredStack): Dependencies {
  const revision = liveRevisionOf(stack) ?? 0;
  const declared = view.get('stackRevision', stackRevisionId(stack.Spec.Name, revision))?.Internal.Content.Services;
  return new Map(declared?.map(({ Spec, DependsOn }) => [Spec.Name ?? '', DependsOn]));
}

function reachedFrom(dependsOn: Dependencies, start: string): RevisionService['DependsOn'] {
  const reached = new Set(dependsOn.get(start));
  for (const { Service: name } of reached) for (const next of dependsOn.get(name) ?? []) reached.add(next);
  return [...reached];
}

/** Returns the direct and indirect dependencies, other than jobs. It has none while a deployment changes the service. */
function dependenciesOf(
  view: View,
  { Spec }: Service,
): Array<{ readonly dependency: Service; readonly isChecked: boolean }> {
  const stack = view.get('stack', stackId(Spec.Labels?.[STACK_LABEL] ?? ''));
  if (stack === undefined) return [];
  const { Phase, Services } = stack.Deployment;
  if (Phase === 'rollout' && Services.some(({ Name, Action }) => Name === Spec.Name && Action !== 'none')) return [];

  return reachedFrom(declaredDependencies(view, stack), Spec.Name ?? '').flatMap(({ Service: name, Condition }) => {
    const [dependency] = view.byName('service', name);
    if (dependency === undefined || isJob(dependency.Spec)) return [];
    // The condition reveals a health check in the image, which the managers do not know.
    return { dependency, isChecked: Condition === 'healthy' || hasCheck(dependency.Spec) };
  });
}
