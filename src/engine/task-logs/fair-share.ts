import type { TaskLog } from '../interface/task-logs.ts';

/** Returns the stack in a log's signature (see `signTask`), or an empty string for a service outside stacks. */
export function signedStack({ signature = '' }: TaskLog): string {
  return signature.slice(signature.indexOf(':') + 1);
}

/**
 * Returns the entry to delete first: the oldest of the largest service in the largest stack. Neither a crash loop nor a
 * stack with many services can then displace smaller ones. A service outside stacks counts as a stack of its own.
 *
 * @param entries Oldest first.
 */
export function leastValuable<Entry extends { readonly log: TaskLog }>(
  entries: Iterable<Entry>,
  costOf: (entry: Entry) => number,
): Entry | undefined {
  const stack = largestGroup(entries, ({ log }) => signedStack(log) || `/${log.serviceName}`, costOf);
  return largestGroup(stack, ({ log }) => log.serviceName, costOf)[0];
}

/** Returns the entries with the same key whose costs have the largest sum, in their original order. */
export function largestGroup<Entry>(
  entries: Iterable<Entry>,
  keyOf: (entry: Entry) => string,
  costOf: (entry: Entry) => number,
): Entry[] {
  let largest = { members: [] as Entry[], cost: -1 };
  for (const group of Map.groupBy(entries, keyOf).values()) {
    const cost = group.reduce((total, entry) => total + costOf(entry), 0);
    if (cost > largest.cost) largest = { members: group, cost };
  }
  return largest.members;
}
