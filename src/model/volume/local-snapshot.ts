/** The snapshots that a node keeps in its volume pool. Raft stores none of them. See docs/design/snapshots.md. */
import type { VolumeReference } from '../spec/volume-reference.ts';

/** The first letter is not a hexadecimal digit, so no prefix can also match a snapshot in the backup repository. */
export const LOCAL_SNAPSHOT_PREFIX = 's';

export const isLocalSnapshotId = (idOrPrefix: string): boolean => idOrPrefix.startsWith(LOCAL_SNAPSHOT_PREFIX);

/**
 * Only `automatic` snapshots are skipped for unchanged data, and thinned with age. A `superseded` one has what a node had when its standby
 * took over. It was taken later, so it does not show the volume at its time, and only its ID selects it. A `removed` or `replaced` one is a whole
 * volume in the trash.
 */
export const SNAPSHOT_REASONS = [
  'automatic',
  'manual',
  'before-restore',
  'release',
  'superseded',
  'removed',
  'replaced',
] as const;
export type SnapshotReason = (typeof SNAPSHOT_REASONS)[number];

/** The volumes on one node whose snapshots must show the same instant. */
export interface SnapshotGroup {
  readonly volumes: ReadonlyArray<{
    readonly volume: VolumeReference;
    readonly recordId: string;
    /** It is a project directory that got files which Git does not track. */
    readonly hasUntracked: boolean;
  }>;
  readonly retentionMs: number;
}

/** A snapshot as its node reports it. The times are that node's wall times in milliseconds. */
export interface ReportedSnapshot {
  readonly id: string;
  readonly volume: string;
  /** The history belongs to this volume record, because another volume can reuse the name. */
  readonly recordId: string;
  /** The owner according to the volume's label on the node. */
  readonly stack?: string;
  /** The generation of the record that it has. Version 0.5 did not store this. */
  readonly generation?: number;
  /** The result of `formatReplicaHostnames` for the replicas that have written it, if the node knew them. */
  readonly hostnames?: string;
  /** It has come from another node, as part of a standby's copy. It does not belong to this node's history. */
  readonly isReceived?: true;
  /** When it was moved to the trash. */
  readonly trashedAt?: number;
  /** It is a volume in the trash that was not in the pool. */
  readonly isOutsidePool?: true;
  readonly reason: SnapshotReason;
  /** It is the same for the snapshots of one pause. */
  readonly takenAt: number;
  /** The volume still had the same data at this time. */
  readonly unchangedUntil: number;
  readonly expiresAt: number;
}

/** Something in the cluster's state that needs snapshots on a node, such as a deployment. */
export interface SnapshotHolder {
  readonly name: string;
  /** These snapshots get its hold. Those that have it already keep it for as long as the holder exists. */
  readonly ids: readonly string[];
}
