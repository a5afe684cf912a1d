import { desiredReplicas, type Service, serviceModeKind, type Task } from '../../model/index.ts';

/** Replicas from which on it pays to keep what was read of a service: fewer are read again as fast, and there may be 100,000 such services. */
export const LARGE_SERVICE = 100;

/** Whether a service has many tasks, or as many as nodes. */
export function isLarge(service: Service): boolean {
  return isGlobal(service) || desiredReplicas(service.Spec) >= LARGE_SERVICE;
}

export function isReplicated(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'replicated';
}

export function isReplicatedJob(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'replicated-job';
}

export function isGlobalJob(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'global-job';
}

/** Whether a task is of the present run of its job; in services that are no jobs every task is. */
export function isOfRun(service: Service, task: Task): boolean {
  return task.JobIteration?.Index === service.JobStatus?.JobIteration.Index;
}

export function isGlobal(service: Service): boolean {
  return serviceModeKind(service.Spec) === 'global';
}

/**
 * Whether anything changed on a service that decides which tasks it is to have: an accepted spec, or a roll-back, which fills slots
 * again. What the leader notes there meanwhile (failures of a roll-out, addresses, ports) does not count: a walk over all its tasks
 * for each of them would cost a large service more than its tasks.
 */
export function wishChanged(before: Service | undefined, after: Service | undefined): boolean {
  return (
    before === undefined ||
    after === undefined ||
    before.Version.Index !== after.Version.Index ||
    before.Spec !== after.Spec ||
    before.UpdateStatus?.State !== after.UpdateStatus?.State
  );
}
