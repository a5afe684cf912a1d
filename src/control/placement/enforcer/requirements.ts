import { type Constraint, effectiveTaskSpec, reservations, type ServiceId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { constraintsOf } from '../../replicas/tasks/index.ts';

/** What the tasks of one spec version require of their node. */
export interface TaskRequirements {
  readonly specVersion: number;
  readonly constraints: readonly Constraint[];
  readonly nanoCpus: number;
  readonly memoryBytes: number;
}

/** Caches requirements by service for one pass, because a few services usually have tasks on many nodes. */
export class RequirementsCache {
  readonly #view: View;
  readonly #byService = new Map<ServiceId, TaskRequirements>();

  constructor(view: View) {
    this.#view = view;
  }

  /**
   * Uses the service's constraints, or the task's if the service was removed or the task runs beside a canary.
   * Reservations come from the task.
   */
  get({ ServiceID, Internal }: Task): TaskRequirements {
    const cached = this.#byService.get(ServiceID);
    if (cached?.specVersion === Internal.SpecVersion) return cached;
    const taskSpec = effectiveTaskSpec(this.#view.template(ServiceID, Internal.SpecVersion));
    const service = this.#view.get('service', ServiceID);
    const { nanoCpus, memoryBytes } = reservations(taskSpec);
    const isStable = service?.Internal.Canary !== undefined && Internal.SpecVersion !== service.Internal.SpecVersion;
    const constraints = constraintsOf(service === undefined || isStable ? taskSpec : service.Spec.TaskTemplate);
    const requirements = { specVersion: Internal.SpecVersion, constraints, nanoCpus, memoryBytes };
    this.#byService.set(ServiceID, requirements);
    return requirements;
  }
}
