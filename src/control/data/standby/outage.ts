/** Defines when the primary of a group has failed. Its machine can be down, or only the disk under its volume pool. */
import type { Instant } from '../../../base/index.ts';
import type { Node, PoolHealth } from '../../../model/index.ts';

export interface Outage {
  readonly cause: 'node' | 'pool';
  /** The store time at which the node was marked down, or at which its pool died. It identifies the outage. */
  readonly since: Instant;
  /** The store time from which no write has succeeded. The lag of a standby is measured against it. */
  readonly lostAt: Instant;
}

/** Returns the current outage of a node, if it has one. A node that goes down after its pool has died begins another. */
export function outageOf(node: Node | undefined): Outage | undefined {
  const { DownSince, PoolDeadSince } = node?.Internal ?? {};
  if (DownSince !== undefined)
    return { cause: 'node', since: DownSince, lostAt: Math.min(DownSince, PoolDeadSince ?? DownSince) };
  return PoolDeadSince === undefined ? undefined : { cause: 'pool', since: PoolDeadSince, lostAt: PoolDeadSince };
}

/** Returns what a node reports about the disk of its volume pool, or `undefined` if that disk is sound. */
export function poolHealthOf(node: Node | undefined): PoolHealth | undefined {
  return node?.Description?.Internal?.PoolHealth;
}
