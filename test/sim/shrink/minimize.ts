/**
 * Finds a small subset of `items` for which `stillFails` is true, using delta debugging (Zeller's ddmin). It removes
 * chunks, largest first, and keeps each removal after which the rest still fails.
 */
export async function minimize<T>(
  items: readonly T[],
  stillFails: (subset: readonly T[]) => Promise<boolean>,
): Promise<readonly T[]> {
  let remaining = items;
  for (let chunkCount = 2; remaining.length > 0;) {
    const size = Math.ceil(remaining.length / chunkCount);
    let hasShrunk = false;
    for (let from = 0; from < remaining.length && !hasShrunk; from += size) {
      const candidate = [...remaining.slice(0, from), ...remaining.slice(from + size)];
      if (!(await stillFails(candidate))) continue;
      remaining = candidate;
      hasShrunk = true;
    }
    if (hasShrunk) chunkCount = Math.max(2, chunkCount - 1);
    else if (size <= 1) return remaining;
    else chunkCount = Math.min(remaining.length, chunkCount * 2);
  }
  return remaining;
}
