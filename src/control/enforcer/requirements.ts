import { type Constraint, reservations, type ServiceId, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { constraintsOf } from '../tasks/index.ts';

/** What tasks of one spec demand of the node they are on. */
export interface Demand {
  readonly specVersion: number;
  readonly constraints: readonly Constraint[];
  readonly nanoCpus: number;
  readonly memoryBytes: number;
}

/** Demands by service, for one act: tasks of a few services stand on many nodes. */
export class Demands {
  readonly #view: View;
  readonly #ofService = new Map<ServiceId, Demand>();

  constructor(view: View) {
    this.#view = view;
  }

  /** The service's constraints of today count; the task's own when the service is gone. Reservations are the task's. */
  of({ ServiceID, Internal }: Task): Demand {
    const known = this.#ofService.get(ServiceID);
    if (known?.specVersion === Internal.SpecVersion) return known;
    const own = this.#view.template(ServiceID, Internal.SpecVersion)?.Spec ?? {};
    const service = this.#view.get('service', ServiceID);
    const { nanoCpus, memoryBytes } = reservations(own);
    const constraints = constraintsOf(service === undefined ? own : service.Spec.TaskTemplate);
    const demand = { specVersion: Internal.SpecVersion, constraints, nanoCpus, memoryBytes };
    this.#ofService.set(ServiceID, demand);
    return demand;
  }
}
