/**
 * Delta debugging (Zeller's ddmin): the smallest part of `items` that it finds for which `stillFails` holds. It leaves parts out, large
 * ones first, and keeps what is left whenever that still fails.
 */
export async function minimise<T>(
  items: readonly T[],
  stillFails: (some: readonly T[]) => Promise<boolean>,
): Promise<readonly T[]> {
  let kept = items;
  for (let parts = 2; kept.length > 0; ) {
    const size = Math.ceil(kept.length / parts);
    let hasShrunk = false;
    for (let from = 0; from < kept.length && !hasShrunk; from += size) {
      const without = [...kept.slice(0, from), ...kept.slice(from + size)];
      if (!(await stillFails(without))) continue;
      kept = without;
      hasShrunk = true;
    }
    if (hasShrunk) parts = Math.max(2, parts - 1);
    else if (size <= 1) return kept;
    else parts = Math.min(kept.length, parts * 2);
  }
  return kept;
}
