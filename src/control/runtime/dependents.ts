const none: ReadonlySet<never> = new Set();

/** Items indexed by the keys of the objects that they depend on, so that a change finds them without a scan. */
export class Dependents<T> {
  readonly #byKey = new Map<string, Set<T>>();
  readonly #keysOf = new Map<T, readonly string[]>();

  get size(): number {
    return this.#keysOf.size;
  }

  clear(): void {
    this.#byKey.clear();
    this.#keysOf.clear();
  }

  /** Replaces the keys that an item depends on. */
  set(item: T, keys: readonly string[]): void {
    this.delete(item);
    this.#keysOf.set(item, keys);
    for (const key of keys) this.#byKey.set(key, (this.#byKey.get(key) ?? new Set<T>()).add(item));
  }

  delete(item: T): void {
    for (const key of this.#keysOf.get(item) ?? []) {
      const items = this.#byKey.get(key);
      items?.delete(item);
      if (items?.size === 0) this.#byKey.delete(key);
    }
    this.#keysOf.delete(item);
  }

  of(key: string): ReadonlySet<T> {
    return this.#byKey.get(key) ?? none;
  }
}
