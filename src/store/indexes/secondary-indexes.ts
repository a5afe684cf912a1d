import { assert } from '../../base/index.ts';
import { type IndexKeys, type IndexName, kinds, nameKey } from '../../model/index.ts';
import type { TableName, Tables } from '../tables.ts';
import { IdGroups } from './id-groups.ts';

interface Index<T> {
  readonly name: string;
  readonly keysOf: IndexKeys<T>;
  readonly ids: IdGroups<string>;
}

/** The name index and the indexes that a kind declares, for both the store and the control loops' staged view. */
export class SecondaryIndexes<T extends TableName> {
  readonly #indexes: Index<Tables[T]>[];
  readonly #names = new IdGroups<string>();

  constructor(table: T) {
    const { indexes, nameOf } = kinds[table];
    const declared = Object.entries<IndexKeys<Tables[T]>>(indexes);
    this.#indexes = declared.map(([name, keysOf]) => ({ name, keysOf, ids: new IdGroups() }));
    if (nameOf === undefined) return;
    const keysOf = (object: Tables[T]) => nameKey(nameOf(object) ?? '') || undefined;
    this.#indexes.push({ name: '', keysOf, ids: this.#names });
  }

  /** Returns the IDs of the objects with this name, ignoring case. */
  byName(name: string): Iterable<string> {
    return this.#names.get(nameKey(name));
  }

  find(name: IndexName<T>, key: string): Iterable<string> {
    return this.#groupsOf(name).get(key);
  }

  /** Returns the keys that at least one object has in an index. */
  keys(name: IndexName<T>): Iterable<string> {
    return this.#groupsOf(name).keys();
  }

  #groupsOf(name: IndexName<T>): IdGroups<string> {
    const index = this.#indexes.find((candidate) => candidate.name === name);
    assert(index !== undefined, 'the index must be declared by the object kind', { name });
    return index.ids;
  }

  /** Updates the indexes for one write. `before` is undefined for a creation, and `after` for a removal. */
  replace(id: string, before: Tables[T] | undefined, after: Tables[T] | undefined): void {
    for (const { keysOf, ids } of this.#indexes) {
      const oldKeys = before && keysOf(before);
      const newKeys = after && keysOf(after);
      if (oldKeys === newKeys) continue;
      const [from, to] = [toArray(oldKeys), toArray(newKeys)];
      if (from.length === to.length && from.every((key, at) => key === to[at])) continue;
      for (const key of from) ids.remove(key, id);
      for (const key of to) ids.add(key, id);
    }
  }
}

function toArray(keys: string | readonly string[] | undefined): readonly string[] {
  return typeof keys === 'string' ? [keys] : (keys ?? []);
}
