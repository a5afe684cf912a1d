/** Divides the space of a full history, so that a noisy stack or node displaces only its own entries. */
import type { HistoryKind, HistoryRecord } from '../contract/index.ts';

/** Each group has its own space, so that neither a container nor a worker can displace the deployments. */
export const groups = ['failures', 'deployments', 'nodes'] as const;
export type Group = (typeof groups)[number];
export const groupOfKind: Readonly<Record<HistoryKind, Group>> = {
  failure: 'failures',
  deployment: 'deployments',
  scaling: 'deployments',
  failover: 'deployments',
  drill: 'deployments',
  node: 'nodes',
  condition: 'nodes',
};

/** A share is the part of a group that one stack or node owns. The services outside stacks have the owner `''`. */
export interface Share {
  readonly group: string;
  /** It is undefined for the group as a whole. */
  readonly owner: string | undefined;
}

/** Returns the key of a record's share, such as `failures/shop` or `nodes/node1`. */
export function shareKeyOf({ Kind, Stack = '', Nodes = [] }: HistoryRecord): string {
  const group = groupOfKind[Kind];
  return `${group}/${group === 'nodes' ? (Nodes[0] ?? '') : Stack}`;
}

/** Parses the result of `shareKeyOf`, or the name of a group. */
export function parseShareKey(key: string): Share {
  const slash = key.indexOf('/');
  return slash < 0 ? { group: key, owner: undefined } : { group: key.slice(0, slash), owner: key.slice(slash + 1) };
}

/** Returns the keys of the smallest shares that together use at most half of the space. They lose no records. */
export function protectedShares(sizes: ReadonlyMap<string, number>): Set<string> {
  const smallestFirst = [...sizes].sort(([keyA, sizeA], [keyB, sizeB]) => sizeA - sizeB || keyA.localeCompare(keyB));
  let remaining = smallestFirst.reduce((sum, [, size]) => sum + size, 0) / 2;
  const keys = new Set<string>();
  for (const [key, size] of smallestFirst) {
    if (size > remaining) break;
    remaining -= size;
    keys.add(key);
  }
  return keys;
}
