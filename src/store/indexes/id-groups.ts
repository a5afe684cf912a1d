/** Groups of up to this many IDs use an array instead of a set. A slot has up to six tasks; a node has hundreds. */
const MAX_ARRAY_SIZE = 8;

type Group = string | string[] | Set<string>;

/**
 * A compact multimap from keys to IDs.
 *
 * There can be a million keys, and most have only a few IDs (see the `store` benchmark). To save memory, a single ID is
 * stored as a string, a small group as an array, and a large group as a set.
 */
export class IdGroups<K> {
  readonly #groups = new Map<K, Group>();

  /** The caller must not add an ID twice, because small groups are not deduplicated. */
  add(key: K, id: string): void {
    const group = this.#groups.get(key);
    if (group === undefined) this.#groups.set(key, id);
    else if (typeof group === 'string') this.#groups.set(key, [group, id]);
    else if (!Array.isArray(group)) group.add(id);
    else if (group.length < MAX_ARRAY_SIZE) group.push(id);
    else this.#groups.set(key, new Set([...group, id]));
  }

  remove(key: K, id: string): void {
    const group = this.#groups.get(key);
    if (group === undefined) return;
    if (typeof group === 'string') {
      if (group === id) this.#groups.delete(key);
    } else if (Array.isArray(group)) {
      const at = group.indexOf(id);
      if (at >= 0) group.splice(at, 1);
      if (group.length === 0) this.#groups.delete(key);
    } else {
      group.delete(id);
      if (group.size === 0) this.#groups.delete(key);
    }
  }

  get(key: K): Iterable<string> {
    const group = this.#groups.get(key);
    if (group === undefined) return [];
    return typeof group === 'string' ? [group] : group;
  }

  keys(): Iterable<K> {
    return this.#groups.keys();
  }

  get size(): number {
    return this.#groups.size;
  }
}
