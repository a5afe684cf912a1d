import { IdMap } from '../../base/index.ts';
import type { ServiceId, TaskTemplate } from '../../model/index.ts';
import { templateKey } from '../tables.ts';

interface Held {
  readonly serviceId: ServiceId;
  readonly specVersion: number;
  template: TaskTemplate | undefined;
  /** How many services and tasks name it. */
  references: number;
  /** That of another spec of the service. */
  next: Held | undefined;
}

/**
 * Templates by their service, and how often each is named. A service has one or two: found without putting a key together, which
 * takes longer than the look-up, for each task that is created or placed (bench `scheduler`, `single`).
 */
export class TemplateReferences {
  readonly #ofService = new IdMap<ServiceId, Held>();
  /** Those whose last reference went; they may be named again before they are swept. */
  readonly #unnamed = new Map<string, Held>();

  of(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined {
    return this.#find(serviceId, specVersion)?.template;
  }

  replace(before: TaskTemplate | undefined, after: TaskTemplate | undefined): void {
    if (after !== undefined) this.#held(after.ServiceID, after.SpecVersion).template = after;
    else if (before !== undefined) this.#drop(before);
  }

  name(serviceId: ServiceId, specVersion: number): void {
    this.#held(serviceId, specVersion).references++;
  }

  unname(serviceId: ServiceId, specVersion: number): void {
    const held = this.#held(serviceId, specVersion);
    held.references--;
    if (held.references <= 0) this.#unnamed.set(templateKey(serviceId, specVersion), held);
  }

  /** Keys of templates that nothing names any more. */
  takeUnnamed(): readonly string[] {
    if (this.#unnamed.size === 0) return [];
    const keys: string[] = [];
    for (const [key, held] of this.#unnamed) {
      if (held.references > 0) continue;
      if (held.template === undefined) this.#forget(held);
      else keys.push(key);
    }
    this.#unnamed.clear();
    return keys;
  }

  #find(serviceId: ServiceId, specVersion: number): Held | undefined {
    let held = this.#ofService.get(serviceId);
    while (held !== undefined && held.specVersion !== specVersion) held = held.next;
    return held;
  }

  #held(serviceId: ServiceId, specVersion: number): Held {
    const known = this.#find(serviceId, specVersion);
    if (known !== undefined) return known;
    const next = this.#ofService.get(serviceId);
    const held: Held = { serviceId, specVersion, template: undefined, references: 0, next };
    this.#ofService.set(serviceId, held);
    return held;
  }

  #drop({ ServiceID, SpecVersion }: TaskTemplate): void {
    const held = this.#find(ServiceID, SpecVersion);
    if (held === undefined) return;
    held.template = undefined;
    if (held.references <= 0) this.#forget(held);
  }

  #forget(held: Held): void {
    const first = this.#ofService.get(held.serviceId);
    if (first !== held) {
      for (let one = first; one !== undefined; one = one.next) if (one.next === held) one.next = held.next;
    } else if (held.next === undefined) this.#ofService.delete(held.serviceId);
    else this.#ofService.set(held.serviceId, held.next);
  }
}
