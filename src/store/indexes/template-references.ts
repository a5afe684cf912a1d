import { IdMap } from '../../base/index.ts';
import type { ServiceId, TaskTemplate } from '../../model/index.ts';
import { templateKey } from '../tables.ts';

interface TemplateEntry {
  readonly serviceId: ServiceId;
  readonly specVersion: number;
  template: TaskTemplate | undefined;
  /** The number of services and tasks that reference the template. */
  references: number;
  /** The entry for another spec version of the same service. */
  next: TemplateEntry | undefined;
}

/**
 * Stores task templates by service and counts the references to each.
 *
 * A service usually has one or two templates, so they form a linked list. Building a composite key would take longer
 * than the lookup itself, which runs for every task that is created or placed (see the `scheduler` benchmark, case
 * `single`).
 */
export class TemplateReferences {
  readonly #byService = new IdMap<ServiceId, TemplateEntry>();
  /** Entries whose reference count dropped to zero. They may be referenced again before they are swept. */
  readonly #unreferenced = new Map<string, TemplateEntry>();

  get(serviceId: ServiceId, specVersion: number): TaskTemplate | undefined {
    return this.#find(serviceId, specVersion)?.template;
  }

  replace(before: TaskTemplate | undefined, after: TaskTemplate | undefined): void {
    if (after !== undefined) this.#getOrCreate(after.ServiceID, after.SpecVersion).template = after;
    else if (before !== undefined) this.#drop(before);
  }

  addReference(serviceId: ServiceId, specVersion: number): void {
    this.#getOrCreate(serviceId, specVersion).references++;
  }

  removeReference(serviceId: ServiceId, specVersion: number): void {
    const entry = this.#getOrCreate(serviceId, specVersion);
    entry.references--;
    if (entry.references <= 0) this.#unreferenced.set(templateKey(serviceId, specVersion), entry);
  }

  /** Returns the keys of the templates that are no longer referenced, and clears the pending set. */
  drainUnreferenced(): readonly string[] {
    if (this.#unreferenced.size === 0) return [];
    const keys: string[] = [];
    for (const [key, entry] of this.#unreferenced) {
      if (entry.references > 0) continue;
      if (entry.template === undefined) this.#unlink(entry);
      else keys.push(key);
    }
    this.#unreferenced.clear();
    return keys;
  }

  #find(serviceId: ServiceId, specVersion: number): TemplateEntry | undefined {
    let entry = this.#byService.get(serviceId);
    while (entry !== undefined && entry.specVersion !== specVersion) entry = entry.next;
    return entry;
  }

  #getOrCreate(serviceId: ServiceId, specVersion: number): TemplateEntry {
    const existing = this.#find(serviceId, specVersion);
    if (existing !== undefined) return existing;
    const next = this.#byService.get(serviceId);
    const entry: TemplateEntry = { serviceId, specVersion, template: undefined, references: 0, next };
    this.#byService.set(serviceId, entry);
    return entry;
  }

  #drop({ ServiceID, SpecVersion }: TaskTemplate): void {
    const entry = this.#find(ServiceID, SpecVersion);
    if (entry === undefined) return;
    entry.template = undefined;
    if (entry.references <= 0) this.#unlink(entry);
  }

  #unlink(entry: TemplateEntry): void {
    const first = this.#byService.get(entry.serviceId);
    if (first !== entry) {
      for (let current = first; current !== undefined; current = current.next)
        if (current.next === entry) current.next = entry.next;
    } else if (entry.next === undefined) this.#byService.delete(entry.serviceId);
    else this.#byService.set(entry.serviceId, entry.next);
  }
}
