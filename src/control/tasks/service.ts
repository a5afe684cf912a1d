import {
  activeRuns,
  desiredReplicas,
  desiredSlots,
  type Service,
  serviceModeKind,
  type Task,
} from '../../model/index.ts';

/** The replica count from which loops cache a service's state. Smaller services are numerous and cheap to reread. */
export const LARGE_SERVICE_REPLICAS = 100;

/** Reports whether a service is global or has at least `LARGE_SERVICE_REPLICAS` replicas. */
export function isLarge(service: Service): boolean {
  return isGlobal(service) || desiredReplicas(service.Spec) >= LARGE_SERVICE_REPLICAS;
}

export function isReplicated(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'replicated';
}

/** The tasks of a job with a schedule belong to the cron loop, so this and `isGlobalJob` are false for it. */
export function isReplicatedJob(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'replicated-job' && service.Internal.Cron === undefined;
}

export function isGlobalJob(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'global-job' && service.Internal.Cron === undefined;
}

/**
 * Reports whether a task belongs to its job's current iteration, or to an active run of a scheduled job. This is always true
 * if the service is not a job.
 */
export function isInCurrentIteration(service: Service, task: Task): boolean {
  const { Cron } = service.Internal;
  if (Cron !== undefined) return activeRuns(Cron).some((run) => run.Number === task.JobIteration?.Index);
  return task.JobIteration?.Index === service.JobStatus?.JobIteration.Index;
}

export function isGlobal(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'global';
}

/**
 * Reports whether a service changed in a way that affects which tasks it should have: a new spec, or a change of update
 * state such as a rollback.
 *
 * Bookkeeping by the leader (update failures, addresses and ports) does not count, because scanning all tasks of a
 * large service after each such write would be too expensive.
 */
export function desiredStateChanged(before: Service | undefined, after: Service | undefined): boolean {
  return (
    before === undefined ||
    after === undefined ||
    before.Version.Index !== after.Version.Index ||
    before.Spec !== after.Spec ||
    desiredSlots(before) !== desiredSlots(after) ||
    before.UpdateStatus?.State !== after.UpdateStatus?.State
  );
}
