/** Returns the `start` vertices of a graph and all that can be reached from them, in breadth-first order. */
export function reachable<T>(start: Iterable<T>, neighborsOf: (vertex: T) => Iterable<T>): Set<T> {
  const found = new Set(start);
  // The iterator of a Set also visits the vertices that the loop adds.
  for (const vertex of found) for (const neighbor of neighborsOf(vertex)) found.add(neighbor);
  return found;
}

/** Merges the lists that have an item in common, and returns the merged list of each item. Its items share one array. */
export function mergeOverlapping<T>(lists: Iterable<readonly T[]>): Map<T, readonly T[]> {
  const merged = new Map<T, readonly T[]>();
  for (const list of lists) {
    const overlapping = new Set(list.map((item) => merged.get(item) ?? [item]));
    if (overlapping.size === 1 && list.every((item) => merged.has(item))) continue;
    const items = [...new Set([...overlapping].flat() as T[])];
    for (const item of items) merged.set(item, items);
  }
  return merged;
}
