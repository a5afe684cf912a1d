/** The copy of a group of volumes on another node. See docs/design/standby.md. */
import type { Instant } from '../../base/index.ts';
import type { NodeId } from '../ids.ts';

/** Where the copy of a volume belongs. All records of a group have the same value, and an ordinary sync does not change it. */
export interface StandbyAssignment {
  /** It is absent only together with an `Obstacle`. */
  readonly NodeID?: NodeId;
  /** Why there are no syncs. */
  readonly Obstacle?: string;
  /** The store time since which the group could not have run on that node. */
  readonly UnfitSince?: Instant;
  /** Why several syncs in a row have failed. */
  readonly PassError?: string;
  /** The standby is the node that fails those syncs, so another node may succeed. */
  readonly IsAtFault?: true;
  /** The earlier standbys that were replaced for failing their syncs, since the last sync that has succeeded. */
  readonly FailedNodeIDs?: readonly NodeId[];
  /** Why the node could not start the tasks, such as an image that it cannot pull. */
  readonly StartError?: string;
  /** The earlier standbys that were replaced for a `StartError`, since the last one that had none. */
  readonly RejectedNodeIDs?: readonly NodeId[];
  /** The store time at which the last comparison of the copy with the original has finished. */
  readonly ComparedAt?: Instant;
  /** Why several comparisons in a row could not finish. */
  readonly ComparisonError?: string;
  readonly Failover?: FailoverDecision;
}

/** What the leader has decided about one outage of the primary, which is identified by the node's `DownSince` or `PoolDeadSince`. */
export type FailoverDecision =
  | { readonly DownSince: Instant; readonly OperationID: string }
  | { readonly DownSince: Instant; readonly Refusal: string };

/** Tells a node whose host is shutting down whether its standbys have taken over. */
export interface HandoverProgress {
  /** It is `blocked` if a group is still on the node, and nothing is under way. */
  readonly state: 'done' | 'moving' | 'blocked';
  /** A line for the node's log. */
  readonly message: string;
}

/** A volume record as both nodes of a sync see it. */
export interface StandbyVolume {
  readonly recordId: string;
  readonly name: string;
  /** The owner of the volume. The copy keeps this, because it can outlive the record. */
  readonly stack?: string;
  readonly generation: number;
}

/** The place of a snapshot in the ancestry of its generation. See `volumes/standby/ancestry.ts`. */
export interface AncestryPosition {
  /** A random ID of the daemon's process that has taken the snapshot. */
  readonly timeline: string;
  /** The snapshots of a generation are numbered from 1, across all timelines. */
  readonly count: number;
}

/** The result of comparing a node's volumes with their standbys, which precedes the first task with one of them. */
export interface AncestryProof {
  /** All nodes with a copy have responded in time. */
  readonly isComplete: boolean;
  /** The IDs of the records that another node has taken over, in a failover or a move that the store has forgotten. */
  readonly supersededIds?: readonly string[];
  /** The IDs of the records whose standby has a complete copy, and that could be compared neither with it nor with their `KnownCopy`. */
  readonly unprovenIds?: readonly string[];
}

/** What a standby has stored about one volume at the end of a sync. */
export interface StandbyEntry {
  readonly recordId: string;
  readonly snapshotId: string;
  readonly generation: number;
  /** It is absent if version 0.5 has taken the snapshot, or has led the sync. */
  readonly position?: AncestryPosition;
  /** The number that the standby has given to the sync. Entries with the same number show one instant. */
  readonly sequence: number;
  /** A store time. The snapshot has every write from before it. */
  readonly confirmedAt: Instant;
}

/**
 * A state that a volume has reached, according to a recent sync. The standby can be slightly ahead of it. A disk that lacks
 * this state has gone back in time, and the managers can show that while the standby is down.
 */
export interface KnownCopy {
  readonly Entry: StandbyEntry;
  /** The cluster's epoch at that sync. A later one means that the store may have forgotten newer copies. */
  readonly Epoch: number;
  /** The store time at which it was stored. */
  readonly At: Instant;
}

/** A standby's snapshot that has differed from the primary's. Nobody knows which of the two is damaged. */
export interface StandbyDifference {
  readonly recordId: string;
  /** The standby's version, in its trash. */
  readonly snapshotId: string;
  /** The quoted path of the first file that differs, in printable ASCII. */
  readonly file: string;
  /** The store time at which the comparison has started. */
  readonly comparedAt: Instant;
}

/** What a node has of some volumes. */
export interface StandbyInventory {
  /** The number of the last sync that the node has completed, for any volume. */
  readonly sequence: number;
  readonly entries: readonly StandbyEntry[];
  /** The newest snapshots of each volume. They need not be sent, and they can be the parents of incremental streams. */
  readonly snapshotIds: readonly string[];
  /** What on the node would prevent the promotion of a copy, such as a container that uses a volume of that name. */
  readonly obstacles?: ReadonlyArray<{ readonly recordId: string; readonly reason: string }>;
  /** The newest difference of each volume, for as long as the node has its version. */
  readonly differences?: readonly StandbyDifference[];
}

/** How a node has responded to a manager's request for its inventory. */
export type StandbyResponse =
  | { readonly kind: 'inventory'; readonly inventory: StandbyInventory }
  | { readonly kind: 'failed'; readonly reason: string };

/** A node is absent if it has not responded recently, and its call has not failed yet. */
export type StandbyResponses = ReadonlyMap<NodeId, StandbyResponse>;

/** The snapshots that a standby has of the volumes of a group. The lists are in the order of the volumes. */
export interface StandbyCopy {
  readonly snapshotIds: readonly string[];
  readonly generations: readonly number[];
  readonly entries: readonly StandbyEntry[];
  /** A store time. The copy has every write from before it. */
  readonly confirmedAt: Instant;
  /** One sync has brought all the snapshots, so they show one instant. */
  readonly isAtomic: boolean;
}

/** Returns the newest snapshot of each of these volumes, or `undefined` if the standby lacks one. */
export function findCopy({ entries }: StandbyInventory, recordIds: readonly string[]): StandbyCopy | undefined {
  const found = recordIds.flatMap((id) => entries.find(({ recordId }) => recordId === id) ?? []);
  if (found.length === 0 || found.length < recordIds.length) return undefined;
  return {
    snapshotIds: found.map(({ snapshotId }) => snapshotId),
    generations: found.map(({ generation }) => generation),
    entries: found,
    confirmedAt: Math.min(...found.map(({ confirmedAt }) => confirmedAt)),
    isAtomic: new Set(found.map(({ sequence }) => sequence)).size === 1,
  };
}

/** Like `findCopy`, but only for a copy that shows all the volumes at one instant. */
export function findCompleteCopy(inventory: StandbyInventory, recordIds: readonly string[]): StandbyCopy | undefined {
  const copy = findCopy(inventory, recordIds);
  return copy?.isAtomic ? copy : undefined;
}

/** Returns the name under which both nodes hold the snapshots that the syncs of a volume need. */
export const standbyHolder = (recordId: string): string => `standby/${recordId}`;

export const isStandbyHolder = (holder: string): boolean => holder.startsWith(standbyHolder(''));
