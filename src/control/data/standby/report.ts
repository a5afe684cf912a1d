/**
 * Judges whether a standby's copy is recent enough for a failover. Times are store times: they come from the clock that
 * the managers share through Raft, and not from any node's wall clock.
 */
import type { Instant } from '../../../base/index.ts';
import { findCompleteCopy, type NodeId, type StandbyCopy, type StandbyInventory } from '../../../model/index.ts';
import { type StandbyGroup, standbyNodeOf } from './group.ts';

const MIN_AGE_LIMIT_MS = 60_000;
const INTERVALS_PER_AGE_LIMIT = 6;
/**
 * How far a copy's time may lie in the future. The store times of two managers differ by the delay of a Raft entry, and
 * by clock drift.
 */
const CLOCK_TOLERANCE_MS = 5_000;

/**
 * The state of a group's standby, as the status shows it. The reason for a state is stored in the `Standby` field of
 * the group's volume records.
 */
export type StandbyReport =
  | { readonly state: 'unassigned' }
  /**
   * - `unreachable`: the node has not said what it has.
   * - `incomplete`: no single sync has brought all volumes of the group.
   */
  | { readonly state: 'unreachable' | 'incomplete'; readonly nodeId: NodeId }
  /**
   * The copy is of another generation, as after a restore, or it was confirmed in the future, as after the cluster's state was restored.
   * Its age says nothing about what it lacks.
   */
  | { readonly state: 'mismatched'; readonly nodeId: NodeId; readonly copy: StandbyCopy }
  /** A copy is `current` while its lag is at most 60 seconds or six sync intervals, whichever is longer. */
  | {
      readonly state: 'current' | 'behind';
      readonly nodeId: NodeId;
      readonly copy: StandbyCopy;
      readonly ageMs: number;
    };

/**
 * Returns the state of a group's standby, from the copies that the standby has reported.
 *
 * @param inventory The standby's response, if it has sent one.
 * @param now The current store time.
 * @param at The store time against which the lag is measured: now, or the last time that the primary was known to run.
 */
export function standbyReport(
  group: StandbyGroup,
  inventory: StandbyInventory | undefined,
  now: Instant,
  at: Instant = now,
): StandbyReport {
  const { records, intervalMs } = group;
  const nodeId = standbyNodeOf(group);
  if (nodeId === undefined) return { state: 'unassigned' };
  if (inventory === undefined) return { state: 'unreachable', nodeId };
  const copy = findCompleteCopy(
    inventory,
    records.map(({ ID }) => ID),
  );
  if (copy === undefined) return { state: 'incomplete', nodeId };
  const hasGenerations = records.every(({ Generation }, index) => Generation === copy.generations[index]);
  if (!hasGenerations || copy.confirmedAt > now + CLOCK_TOLERANCE_MS) return { state: 'mismatched', nodeId, copy };
  const ageMs = Math.max(0, at - copy.confirmedAt);
  const limitMs = Math.max(MIN_AGE_LIMIT_MS, INTERVALS_PER_AGE_LIMIT * intervalMs);
  return { state: ageMs <= limitMs ? 'current' : 'behind', nodeId, copy, ageMs };
}
