import { IdMap } from '../../../base/index.ts';
import type { ServiceId, Task, TaskTemplate } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { createRequest, type Group, type Request, ServiceState } from './request.ts';
import { networkRequirements, RequirementsInterner } from './requirements.ts';

/** The scheduler's state for each service, including its cached request. */
export class ServiceStates {
  readonly #states = new IdMap<ServiceId, ServiceState>();
  readonly #requirements = new RequirementsInterner();

  clear(): void {
    this.#states.clear();
  }

  get(serviceId: ServiceId): ServiceState | undefined {
    return this.#states.get(serviceId);
  }

  /** Invalidates the cached requests after one of the service's templates was written or removed. */
  invalidate(serviceId: ServiceId): void {
    const state = this.#states.get(serviceId);
    if (state === undefined) return;
    state.request = undefined;
    state.earlierRequest = undefined;
    this.release(state);
  }

  /** Invalidates the cached requests of all services, and returns their groups, which still have the old ones. */
  invalidateAll(): readonly Group[] {
    const states = this.#states.toArray();
    for (const { id } of states) this.invalidate(id);
    return states.flatMap(({ groups }) => groups);
  }

  /** Drops a service's state if it has no active tasks, cached request or groups. */
  release(state: ServiceState): void {
    const isUnused = state.active === 0 && state.request === undefined && state.groups.length === 0;
    if (isUnused && this.#states.get(state.id) === state) this.#states.delete(state.id);
  }

  requestForTask(view: View, { ServiceID, Internal }: Task): Request | undefined {
    const existing = this.#states.get(ServiceID);
    if (existing?.request?.specVersion === Internal.SpecVersion) return existing.request;
    if (existing?.earlierRequest?.specVersion === Internal.SpecVersion) return existing.earlierRequest;
    const template = view.template(ServiceID, Internal.SpecVersion);
    return template === undefined ? undefined : this.#create(view, template, existing);
  }

  /** Creates the request for a template and caches it in the service's state. */
  requestForTemplate(view: View, template: TaskTemplate): Request {
    return this.#create(view, template, this.#states.get(template.ServiceID));
  }

  #create(view: View, template: TaskTemplate, existing: ServiceState | undefined): Request {
    let state = existing;
    if (state === undefined) {
      state = new ServiceState(template.ServiceID);
      this.#states.set(template.ServiceID, state);
    }
    const request = createRequest(
      template,
      state,
      this.#requirements.get(template, networkRequirements(view, template)),
    );
    state.earlierRequest = state.request;
    state.request = request;
    return request;
  }
}
