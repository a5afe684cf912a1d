/**
 * Wraps a pure function so that it returns its previous result for `key` if the other arguments are also the same.
 * Objects are compared by identity, and arrays element by element. A result is kept for as long as its key is alive.
 *
 * Records are immutable, so the parts of the desired state and of the plan that a change does not affect keep their
 * identity. The diff then skips them.
 */
export function memoize<Key extends object, Inputs extends readonly unknown[], Result>(
  compute: (key: Key, ...inputs: Inputs) => Result,
): (key: Key, ...inputs: Inputs) => Result {
  const cache = new WeakMap<Key, { readonly inputs: Inputs; readonly result: Result }>();
  return (key, ...inputs) => {
    const cached = cache.get(key);
    if (cached !== undefined && isSame(cached.inputs, inputs)) return cached.result;
    const result = compute(key, ...inputs);
    cache.set(key, { inputs, result });
    return result;
  };
}

/** Whether two values are identical, or are arrays of such values. */
export function isSame(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (!Array.isArray(one) || !Array.isArray(other) || one.length !== other.length) return false;
  return one.every((element, index) => isSame(element, other[index]));
}

/**
 * Returns the elements that only the first list has, and those that only the second has, by identity. Neither list may
 * have duplicates. The lists are walked side by side, so only the elements near a change are hashed.
 */
export function changedElements<T extends object>(one: readonly T[], other: readonly T[]): readonly [T[], T[]] {
  const [onlyInOne, onlyInOther] = [new Set<T>(), new Set<T>()];
  let [i, j] = [0, 0];
  while (i < one.length || j < other.length) {
    const [left, right] = [one[i], other[j]];
    if (left !== right) {
      if (left !== undefined && onlyInOther.delete(left)) j--;
      else if (right !== undefined && onlyInOne.delete(right)) i--;
      else {
        if (left !== undefined) onlyInOne.add(left);
        if (right !== undefined) onlyInOther.add(right);
      }
    }
    i++;
    j++;
  }
  return [[...onlyInOne], [...onlyInOther]];
}
