/** Something that a decision needs from outside the store. What could not be examined is unknown, and not absent. */
export type Fact<T> =
  | { readonly state: 'known'; readonly value: T }
  /** The cause is a clause, such as `its image could not be read`. */
  | { readonly state: 'unknown'; readonly cause: string };

export const known = <T>(value: T): Fact<T> => ({ state: 'known', value });
export const unknown = (cause: string): Fact<never> => ({ state: 'unknown', cause });

/** Returns the values of the known facts, for work that an unknown one cannot contribute to. A rule must decide about the others. */
export function knownValues<Key, T>(facts: ReadonlyMap<Key, Fact<T>>): Map<Key, T> {
  const values = new Map<Key, T>();
  for (const [key, fact] of facts) if (fact.state === 'known') values.set(key, fact.value);
  return values;
}
