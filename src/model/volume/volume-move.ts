import type { Instant } from '../../base/index.ts';
import { LEVEL_0_4 } from '../cluster/feature-level.ts';
import type { NodeId, ServiceId } from '../ids.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { VolumeReference } from './volume-reference.ts';

/**
 * The phases of a move, in order. The data belongs to the source until `starting`, and to the target from then on.
 *
 * - `copying` copies the volumes to staged volumes on the target, while the tasks run.
 * - `stopping` waits for the held tasks.
 * - `finishing` copies the rest, and compares the checksums of all files.
 * - `swapping` gives the staged volumes their real names.
 * - `starting` waits for the tasks to be stable on the target.
 */
export const MOVE_PHASES = ['copying', 'stopping', 'finishing', 'swapping', 'starting', 'complete', 'failed'] as const;
export type MovePhase = (typeof MOVE_PHASES)[number];

interface MoveEnd {
  readonly NodeID: NodeId;
  readonly Hostname: string;
}

/** A move of volumes and their tasks to another node. The leader deletes it a day after it has ended. Times are store times. */
export interface VolumeMove extends Meta {
  readonly ID: string;
  readonly Spec: {
    /** The replica that the user has named. The others move because they share its volumes. */
    readonly ServiceID: ServiceId;
    readonly Slot: number;
    /** The name of that replica, such as `db.1`. */
    readonly Replica: string;
    readonly Stack?: string;
    readonly Source: MoveEnd;
    readonly Target: MoveEnd;
    readonly Volumes: readonly VolumeReference[];
    /** The services for which the user was authorized, sorted. */
    readonly ServiceIDs: readonly ServiceId[];
    /** The keys of the slots whose tasks stop, sorted. */
    readonly HeldSlots: readonly string[];
  };
  readonly Status: {
    readonly Phase: MovePhase;
    /** Why the move has failed, or why its current phase is being repeated. */
    readonly Error?: string;
    /** The disk usage of the volumes, and what the current attempt to copy them has sent. */
    readonly TotalBytes?: number;
    readonly SentBytes?: number;
    /** What the target has returned for each volume, to recognize its staged data. */
    readonly Receipts?: readonly string[];
    /** The volumes that have what the target had under the same names. */
    readonly KeptVolumes?: readonly string[];
    /** Whether staged data may remain on the target. */
    readonly NeedsCleanup?: boolean;
    /** When the hold was created, when the tasks were tied to the target, and when the move ended. */
    readonly StoppedAt?: Instant;
    readonly SwitchedAt?: Instant;
    /** When the tasks were ready again. The move ends only once they are stable. Older versions merely ignore this field. */
    readonly ResumedAt?: Instant;
    readonly FinishedAt?: Instant;
  };
  readonly Internal: InternalMeta;
}

export const volumeMoveKind: Kind<VolumeMove> = { level: LEVEL_0_4, indexes: {} };

export function isMoveFinished({ Status: { Phase } }: VolumeMove): boolean {
  return Phase === 'complete' || Phase === 'failed';
}
