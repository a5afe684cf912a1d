import { activeRuns, desiredReplicas, type Service, serviceModeKind, type Task } from '../../../model/index.ts';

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

/** Reports whether an update or rollback is in progress. */
export function isRolling(service: Service): boolean {
  const state = service.UpdateStatus?.State;
  return state === 'updating' || state === 'rollback_started';
}

/** Reports whether a failure paused the update. Only a new spec resumes it. */
export function isPaused(service: Service): boolean {
  const state = service.UpdateStatus?.State;
  return state === 'paused' || state === 'rollback_paused';
}
