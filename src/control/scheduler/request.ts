import { IdMap } from '../../base/index.ts';
import type { ServiceId, Task, TaskTemplate } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { type Asks, AsksOfTemplates, asksOfNetworks } from './requirements.ts';
import { ServiceAccount } from './service-state.ts';

/** A template, as its tasks ask for a place: they are placed as one group, and fail for the same reasons. Made once a template. */
export interface Request {
  readonly service: ServiceAccount;
  readonly specVersion: number;
  readonly asks: Asks;
}

/** What is kept of each service, with what its tasks ask for. */
export class ServiceAccounts {
  readonly #accounts = new IdMap<ServiceId, ServiceAccount>();
  readonly #asks = new AsksOfTemplates();

  clear(): void {
    this.#accounts.clear();
  }

  /** A template of the service was written or removed. */
  forget(serviceId: ServiceId): void {
    const account = this.#accounts.get(serviceId);
    if (account === undefined) return;
    account.request = undefined;
    this.release(account);
  }

  /** Lets go of a service that has neither tasks nor a spec that was asked for. */
  release(account: ServiceAccount): void {
    const isUnused = account.active === 0 && account.request === undefined && account.groups.length === 0;
    if (isUnused && this.#accounts.get(account.id) === account) this.#accounts.delete(account.id);
  }

  requestOf(view: View, { ServiceID, Internal }: Task): Request | undefined {
    const known = this.#accounts.get(ServiceID);
    if (known?.request?.specVersion === Internal.SpecVersion) return known.request;
    const template = view.template(ServiceID, Internal.SpecVersion);
    return template === undefined ? undefined : this.#made(view, template, known);
  }

  /** What tasks of the template ask for, in the account of their service. */
  ofTemplate(view: View, template: TaskTemplate): Request {
    return this.#made(view, template, this.#accounts.get(template.ServiceID));
  }

  #made(view: View, template: TaskTemplate, known: ServiceAccount | undefined): Request {
    let account = known;
    if (account === undefined) {
      account = new ServiceAccount(template.ServiceID);
      this.#accounts.set(template.ServiceID, account);
    }
    const request = requestOf(template, account, this.#asks.of(template, asksOfNetworks(view, template)));
    account.request = request;
    return request;
  }
}

/** What tasks of a template ask for. */
export function requestOf(
  template: TaskTemplate,
  service = new ServiceAccount(template.ServiceID),
  asks = new AsksOfTemplates().of(template),
): Request {
  return { service, specVersion: template.SpecVersion, asks };
}

/** Names the template of a request. */
export function requestKey({ service, specVersion }: Request): string {
  return `${service.id}.${specVersion}`;
}
