/** What deployments store about snapshots. See docs/design/snapshots.md. */
import type { Instant } from '../../base/index.ts';
import type { NodeId, ServiceId, TaskId } from '../ids.ts';
import type { Task } from '../task/task.ts';

interface ReleaseVolumes {
  readonly NodeID: NodeId;
  readonly Volumes: ReadonlyArray<{ readonly Name: string; readonly RecordID: string; readonly Generation: number }>;
}

export interface TakenSnapshot extends ReleaseVolumes {
  readonly State: 'taken';
  /** The store time at which the leader learned of it. */
  readonly At: Instant;
  /** The local snapshot of each volume, in the order of `Volumes`. */
  readonly IDs: readonly string[];
}

/** One instant of a group of volumes. */
export type ReleaseSnapshot =
  | TakenSnapshot
  | (ReleaseVolumes & ({ readonly State: 'requested' } | { readonly State: 'unusable'; readonly Reason: string }));

/**
 * The snapshot that a release takes after a service's old task has stopped and before its new task starts. An automatic
 * rollback may restore the snapshot only while the new task cannot have served a write.
 */
export interface PreReleaseSnapshot {
  readonly Service: string;
  readonly ServiceID: ServiceId;
  /** The version of the task template before the release, and the tasks that existed then. */
  readonly SpecVersion: number;
  readonly EarlierTasks: readonly TaskId[];
  readonly Snapshot: ReleaseSnapshot;
  /** The tasks that could still become ready at the last step of the deployment. */
  readonly Watched: readonly TaskId[];
  /** A task may have changed the data since the snapshot. */
  readonly IsModified?: true;
  /** The service is a recognized database. It accepts no writes before it is ready, so no other data refers to its changes. */
  readonly IsDatabase?: true;
  /** The IDs of a snapshot that was taken, and has become unusable. It can still show that the volumes are unchanged. */
  readonly TakenIDs?: readonly string[];
}

/** The question whether the new version of a service has changed its volumes on one node. */
export interface VolumeComparison {
  readonly Service: string;
  readonly NodeID: NodeId;
  readonly Volumes: readonly string[];
  /** A time of day before the first new task started, in milliseconds since the epoch. */
  readonly SinceMs: number;
  /** Snapshots from that time. If the volumes equal them, no file has to be examined. */
  readonly SnapshotIDs?: readonly string[];
}

/**
 * The part of a rollback that deals with data. No service is written until it is `done`.
 *
 * `Compared` is examined twice. In the phase `checking`, its services still run, so a release that has to stay is not
 * restarted. A task can write until it has stopped, so the phase `comparing` repeats that. Then `Remaining` is restored.
 */
export interface DataRollback {
  readonly Phase: 'checking' | 'requested' | 'stopping' | 'comparing' | 'restoring' | 'done';
  /** The volumes that must be unchanged. This needs the feature level of version 0.8. */
  readonly Compared?: readonly VolumeComparison[];
  /** The number of the revision's notes from before the rollback. They stay if a comparison calls the rollback off. */
  readonly EarlierNotes?: number;
  /** Set below that level if `Remaining` must only be compared, because other services have data that refers to it. */
  readonly OnlyCompares?: true;
  /** The names of the services that stop. */
  readonly Services: readonly string[];
  readonly Remaining: readonly TakenSnapshot[];
  /** The volume operation that restores the first of `Remaining`. */
  readonly OperationID?: string;
}

/** The move of PostgreSQL's data to a new major version, before a deployment writes its services. See docs/design/databases.md. */
export interface DataUpgrade {
  readonly Service: string;
  readonly Volume: string;
  /** The path of the old data directory in the volume, such as `/` or `/pgdata`. */
  readonly Path: string;
  /** The old and the new release, such as `PostgreSQL 15`. */
  readonly From: string;
  readonly To: string;
  /** The volume operation, once it has been created. The deployment then stays in progress until that has ended. */
  readonly OperationID?: string;
  /** The operation has replaced the data, and the service has its new spec. */
  readonly IsSwitched?: true;
}

export const volumesOfSnapshot = ({ Volumes }: ReleaseSnapshot): string[] => Volumes.map(({ Name }) => Name);

/** Reports whether a task runs the release. The version does not suffice, because a repeated release gets its earlier one again. */
export function isOfRelease({ ID, Internal }: Task, { SpecVersion, EarlierTasks }: PreReleaseSnapshot): boolean {
  return Internal.SpecVersion !== SpecVersion && !EarlierTasks.includes(ID);
}
