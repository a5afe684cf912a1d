import { type Prefix, prefixSize } from './address.ts';

/** The pools from which subnets are allocated automatically, and the size of those subnets. */
export interface AddressPools {
  readonly pools: readonly Prefix[];
  /** Prefix length of each subnet. */
  readonly length: number;
}

/** Returns the lowest subnet in the pools that overlaps nothing in `inUse`, or `undefined` if there is none. */
export function freeSubnet({ pools, length }: AddressPools, inUse: Iterable<Prefix>): Prefix | undefined {
  const sorted = [...inUse].sort((a, b) => (a.base < b.base ? -1 : a.base > b.base ? 1 : 0));
  for (const pool of pools) {
    const found = firstFreeSubnet(pool, Math.max(length, pool.length), sorted);
    if (found !== undefined) return found;
  }
  return undefined;
}

function firstFreeSubnet(pool: Prefix, length: number, sorted: readonly Prefix[]): Prefix | undefined {
  const { family } = pool;
  const size = prefixSize({ family, base: 0n, length });
  let base = pool.base;
  for (const used of sorted) {
    if (used.family !== family) continue;
    const end = used.base + prefixSize(used);
    if (end <= base) continue;
    if (used.base >= base + size) break;
    base = ((end + size - 1n) / size) * size;
  }
  return base + size <= pool.base + prefixSize(pool) ? { family, base, length } : undefined;
}
