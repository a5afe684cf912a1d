import type { GenericResource } from '../../../model/index.ts';

/** The unreserved generic resources of a node: counts for discrete resources, and names for named ones. */
export class GenericPool {
  readonly #discrete = new Map<string, number>();
  readonly #named = new Map<string, Set<string>>();

  constructor(resources: readonly GenericResource[]) {
    for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of resources) {
      if (discrete !== undefined) this.#add(discrete.Kind ?? '', Number(discrete.Value ?? 0));
      if (named === undefined) continue;
      const kind = named.Kind ?? '';
      const names = this.#named.get(kind) ?? new Set();
      names.add(named.Value ?? '');
      this.#named.set(kind, names);
    }
  }

  /** Selects `amount` resources of a kind without reserving them. Returns `undefined` if there are too few. */
  choose(kind: string, amount: number): readonly GenericResource[] | undefined {
    const names = this.#named.get(kind);
    if (names !== undefined) {
      if (names.size < amount) return undefined;
      return [...names].slice(0, amount).map((Value) => ({ NamedResourceSpec: { Kind: kind, Value } }));
    }
    if ((this.#discrete.get(kind) ?? 0) < amount) return undefined;
    return [{ DiscreteResourceSpec: { Kind: kind, Value: amount } }];
  }

  has(kind: string, amount: number): boolean {
    return this.free(kind) >= amount;
  }

  isFree(kind: string, name: string): boolean {
    return this.#named.get(kind)?.has(name) === true;
  }

  free(kind: string): number {
    return this.#named.get(kind)?.size ?? this.#discrete.get(kind) ?? 0;
  }

  reserve(resources: readonly GenericResource[]): void {
    for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of resources) {
      if (discrete !== undefined) this.#add(discrete.Kind ?? '', -Number(discrete.Value ?? 0));
      if (named !== undefined) this.#named.get(named.Kind ?? '')?.delete(named.Value ?? '');
    }
  }

  #add(kind: string, amount: number): void {
    this.#discrete.set(kind, (this.#discrete.get(kind) ?? 0) + amount);
  }
}
