import type { ContainerId } from '../../../model/index.ts';
import { engineError } from '../../errors.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';

/** Indexes all containers by ID and by name. A name is in use from the moment it is reserved. */
export class ContainerTable {
  readonly #byId = new Map<ContainerId, Container>();
  readonly #names = new Map<string, ContainerId>();

  reserveName(name: string, id: ContainerId): void {
    const owner = this.#names.get(name);
    if (owner !== undefined) throw engineError('container-name-taken', { name });
    this.#names.set(name, id);
  }

  add(container: Container): void {
    this.#byId.set(container.record.id, container);
    this.#names.set(container.record.name, container.record.id);
  }

  releaseName(name: string, id: ContainerId): void {
    if (this.#names.get(name) === id) this.#names.delete(name);
  }

  remove(id: ContainerId, name: string): void {
    this.#byId.delete(id);
    this.releaseName(name, id);
  }

  all(): Container[] {
    return [...this.#byId.values()];
  }

  get(id: string): Container | undefined {
    return this.#byId.get(id as ContainerId);
  }

  /** Looks up a container in Docker's order: by full ID, by name (with optional leading slash), then by ID prefix. */
  find(idOrName: string): Container | undefined {
    const named = this.#names.get(idOrName.replace(/^\//, ''));
    const exact = this.get(idOrName) ?? (named === undefined ? undefined : this.#byId.get(named));
    if (exact !== undefined || !/^[0-9a-f]+$/.test(idOrName)) return exact;
    const matches = this.all().filter((container) => container.record.id.startsWith(idOrName));
    if (matches.length > 1) throw embeddedError('container-ambiguous', { name: idOrName });
    return matches[0];
  }

  require(idOrName: string): Container {
    const container = this.find(idOrName);
    if (container === undefined) throw embeddedError('container-unknown', { name: idOrName });
    return container;
  }
}
