import { ingressError } from './errors.ts';
import type { Haproxy } from './haproxy.ts';

/** Keys and values must not contain white space. */
export type MapEntries = ReadonlyMap<string, string>;

export function renderMap(entries: MapEntries): string {
  return Array.from(entries, ([key, value]) => `${key} ${value}\n`).join('');
}

/** A map of one HAProxy worker, which is changed without a reload. After an error, it must be read again. */
export class RuntimeMap {
  readonly #haproxy: Haproxy;
  readonly #path: string;
  readonly #entries: Map<string, string>;

  private constructor(haproxy: Haproxy, path: string, entries: Map<string, string>) {
    this.#haproxy = haproxy;
    this.#path = path;
    this.#entries = entries;
  }

  static async read(haproxy: Haproxy, path: string): Promise<RuntimeMap> {
    // Each line starts with the address of its entry.
    const lines = (await haproxy.command(`show map ${path}`)).matchAll(/^0x\S+ (\S+) (\S+)$/gm);
    return new RuntimeMap(haproxy, path, new Map(Array.from(lines, ([, key = '', value = '']) => [key, value])));
  }

  /** Adds or changes entries, in their order. Returns the keys of the new ones. */
  async put(entries: MapEntries): Promise<string[]> {
    const added = [...entries.keys()].filter((key) => !this.#entries.has(key));
    for (const [key, value] of entries) {
      if (this.#entries.get(key) === value) continue;
      await this.#change(`${this.#entries.has(key) ? 'set' : 'add'} map ${this.#path} ${key} ${value}`);
      this.#entries.set(key, value);
    }
    return added;
  }

  /** Deletes all other entries, except for those that `isKept` selects. */
  async retain(entries: MapEntries, isKept?: (key: string) => boolean): Promise<void> {
    for (const key of this.#entries.keys()) {
      if (entries.has(key) || isKept?.(key)) continue;
      await this.#change(`del map ${this.#path} ${key}`);
      this.#entries.delete(key);
    }
  }

  async #change(command: string): Promise<void> {
    const reason = await this.#haproxy.command(command);
    if (reason !== '') throw ingressError('haproxy-failed', { action: 'change a map', reason });
  }
}
