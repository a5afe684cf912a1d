/** The stored objects of volume backups. All times are store times. See docs/decisions/66-volume-backups.md. */
import type { Instant } from '../../base/index.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../cluster/feature-level.ts';
import type { NodeId, ServiceId } from '../ids.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { VolumeRecord } from '../volume/volume-record.ts';
import type { VolumeReference } from '../volume/volume-reference.ts';

export const BACKUP_REPOSITORY_ID = 'backup-repository';

/** The options `--keep-last`, `--keep-hourly` and so on of `restic forget`. */
export type Retention = Readonly<Record<'Last' | 'Hourly' | 'Daily' | 'Weekly' | 'Monthly' | 'Yearly', number>>;

export const DEFAULT_RETENTION: Retention = { Last: 5, Hourly: 0, Daily: 7, Weekly: 4, Monthly: 6, Yearly: 0 };

/** What restic needs in order to open a repository. It never leaves the managers. */
export interface RepositoryCredentials {
  readonly Password: string;
  readonly S3?: {
    readonly AccessKeyID: string;
    readonly SecretAccessKey: string;
    readonly Region?: string;
    /** The roots for the server's certificate, in PEM format. By default, those of the system are used. */
    readonly CACert?: string;
  };
  readonly Sftp?: { readonly PrivateKey: string; readonly KnownHosts: string };
}

export interface RepositoryDamage {
  /** What restic has reported. */
  readonly Reason: string;
  /** The snapshots that cannot be read. Only a verification looks for them. */
  readonly Snapshots: ReadonlyArray<Pick<BackupSnapshot, 'ID' | 'Time' | 'Path'>>;
}

/** A user's pending request to read all data. */
export interface VerificationRequest {
  readonly ID: string;
  /** Repairs the repository first. That deletes those of the snapshots with these IDs that still cannot be read. */
  readonly Repair?: { readonly Snapshots: readonly string[] };
}

/** The cluster's one restic repository. */
export interface BackupRepository extends Meta {
  readonly ID: string;
  readonly Spec: {
    /** `parseBackupLocation` accepts it. */
    readonly Location: string;
    readonly Retention: Retention;
    /** A cron expression for backups of the cluster state. They are daily without it, and an empty text turns them off. */
    readonly ClusterSchedule?: string;
  };
  readonly Internal: InternalMeta & {
    readonly Credentials: RepositoryCredentials;
    readonly SetAt: Instant;
    /** The last attempt to expire snapshots and to check the repository. */
    readonly Maintenance?: { readonly At: Instant; readonly Error?: string; readonly RequestID?: string };
    /** The number of regular checks so far. It selects the share of the data that the next one reads. */
    readonly Checks?: number;
    /** It stays until a check of all data finds none. */
    readonly Damage?: RepositoryDamage;
    readonly Verification?: VerificationRequest;
  };
}

export const backupRepositoryKind: Kind<BackupRepository> = {
  level: LEVEL_0_4,
  indexes: {},
};

/** The subject of the backups of the cluster state. All other subjects are service IDs. */
export const CLUSTER_BACKUP = 'cluster';

export const backupRecordId = (subject: string): string => `backup:${subject}`;

/** An archive of a volume, the output of a service's command, or a backup of the cluster state. */
export type SnapshotKind = 'files' | 'dump' | 'cluster';

/** A snapshot that a backup has added. */
export interface SavedSnapshot {
  /** The ID, or the prefix of it that restic has reported. */
  readonly ID: string;
  readonly Kind: SnapshotKind;
  readonly NodeID: NodeId;
  /** The archived volume, or the volumes of the task that wrote a dump. */
  readonly Volumes: readonly string[];
  /** The IDs of their records, if they have any. */
  readonly VolumeIDs?: readonly string[];
  readonly SizeBytes: number;
  /** The size of an earlier snapshot of the same data, if that was much larger. */
  readonly FormerSizeBytes?: number;
  /** It is the output of a pipeline, and the image has no shell that notices a failure in the middle of one. */
  readonly HasUncheckedPipeline?: true;
  readonly At: Instant;
}

/** The state of the backups of one subject. The repository, and not this record, says which snapshots exist. */
export interface BackupRecord extends Meta {
  /** See `backupRecordId`. */
  readonly ID: string;
  readonly Spec: {
    readonly Subject: string;
    /** The repository that the record describes. */
    readonly Location: string;
    /** The last backup that a user asked for. It is pending until an attempt has its ID. */
    readonly Request?: { readonly ID: string; readonly CopiesFiles: boolean };
    /** How much the pending request has read. */
    readonly ProgressBytes?: number;
    /** The last attempt that ended. */
    readonly Attempt?: {
      readonly RequestID?: string;
      readonly StartedAt: Instant;
      readonly FinishedAt: Instant;
      readonly Error?: string;
      /** The number of consecutive attempts that failed. */
      readonly Failures: number;
    };
    /** When the last attempt without an error started. */
    readonly SucceededAt?: Instant;
    /** The snapshots of the last successful attempt, and of the failed ones since, newest first. */
    readonly Snapshots: readonly SavedSnapshot[];
  };
  readonly Internal: InternalMeta;
}

export const backupRecordKind: Kind<BackupRecord> = { level: LEVEL_0_4, indexes: {} };

/** Returns the first 12 digits of an image ID. */
export const shortImageId = (id: string): string => id.replace('sha256:', '').slice(0, 12);

/** A snapshot in the repository, as its tags describe it. It may come from another cluster. */
export interface BackupSnapshot {
  readonly ID: string;
  /** The time of day at which the backup started, in RFC 3339 format. The snapshots of one backup have the same time. */
  readonly Time: string;
  readonly Kind: SnapshotKind | 'image';
  readonly ClusterID: string;
  readonly NodeID: string;
  readonly Hostname: string;
  readonly Stack?: string;
  readonly Service?: string;
  /** It differs for a service that was removed and created again, whose volumes may be new and empty. */
  readonly ServiceID?: string;
  /** It is 0 for a global service. */
  readonly Slot?: number;
  readonly Volume?: string;
  /** The IDs of the records whose data it has. It is absent if that data had no record. */
  readonly VolumeIDs?: readonly string[];
  /** One of those records has replaced an earlier one, so the snapshot does not continue those without IDs. */
  readonly IsAfterReset?: boolean;
  /** The ID of the image that it archives. */
  readonly Image?: string;
  /** For the cluster state, the results of `shortImageId` for the images that its services run. */
  readonly NeededImages?: readonly string[];
  /** The snapshot's only file. */
  readonly Path: string;
  readonly SizeBytes: number;
}

/**
 * `staging` unpacks and verifies the snapshots beside the volumes while the tasks still run. `stopping` waits for the held tasks.
 * `swapping` puts the new data in place. Nothing that a task can see changes before that phase.
 *
 * For a dump, that new data is an empty volume, and the phases of `DumpPhase` follow.
 *
 * In `monitoring`, the data is in place and the tasks are released. The restore only waits to see whether they become stable.
 */
export type RestorePhase = 'staging' | 'stopping' | 'swapping' | DumpPhase | 'monitoring' | 'complete' | 'failed';

/**
 * `starting` waits for the replica's task, and `loading` runs the command in it. `restarting` stops that task, because it may have cached
 * the empty state, and `resuming` waits for the next one. If any of them fails, `reverting` puts the previous data back.
 */
const dumpPhases = ['starting', 'loading', 'restarting', 'resuming', 'reverting'] as const;
export type DumpPhase = (typeof dumpPhases)[number];

export function isDumpPhase(phase: RestorePhase): phase is DumpPhase {
  return dumpPhases.some((each) => each === phase);
}

/** A dump, and the replica that loads it. */
export interface RestoredDump {
  readonly Snapshot: Pick<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes'>;
  readonly ServiceID: ServiceId;
  readonly Slot: number;
  /** The command was authorized for the task template with this version, and it runs in no other. */
  readonly SpecVersion: number;
  readonly Command: string;
}

/** A restore of one or more volumes on one node. The leader deletes it a day after it has ended. */
export interface VolumeRestore extends Meta {
  readonly ID: string;
  readonly Spec: {
    readonly NodeID: NodeId;
    readonly Hostname: string;
    readonly Stack?: string;
    readonly Volumes: ReadonlyArray<{
      readonly Volume: VolumeReference;
      /** The record that the snapshot was taken of, unless it is restored under another name. */
      readonly RecordID?: string;
      /** It is absent in an import, whose archive a client uploads, and for the empty volumes that a dump is loaded into. */
      readonly Snapshot?: Pick<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes'>;
    }>;
    readonly Dump?: RestoredDump;
    /** The keys of the slots whose tasks stop for the swap. */
    readonly HeldSlots: readonly string[];
    /** The slots that start on the node afterward, wherever they ran before. */
    readonly MovedSlots: ReadonlyArray<{ readonly ServiceID: ServiceId; readonly Slot: number }>;
  };
  readonly Status: {
    readonly Phase: RestorePhase;
    /** Why the restore has failed, or why its current phase is being repeated. */
    readonly Error?: string;
    /** The bytes that the node has received. It receives each snapshot twice: to unpack it, and to verify the result. */
    readonly ProgressBytes?: number;
    /** An import fails at this store time, unless the manager that receives its archive extends it. */
    readonly UploadDeadline?: Instant;
    /** What the node has returned for each volume, to recognize its staged data. */
    readonly Receipts?: readonly string[];
    /** The volumes that have the replaced data. */
    readonly KeptVolumes?: readonly string[];
    /** The other services of the stack that worked before a dump stopped them. They must work again afterward. */
    readonly Clients?: readonly ServiceId[];
    /** When the current `DumpPhase`, or `monitoring`, began. */
    readonly PhaseStartedAt?: Instant;
    /** The container that loads the dump. */
    readonly ContainerID?: string;
    /** The command may have run. It is never repeated, because it could load rows twice. */
    readonly HasLoadStarted?: true;
    /** The volume records as they were before the swap, until the dump is loaded. */
    readonly FormerRecords?: readonly VolumeRecord[];
    /** Why the restore is reverting. */
    readonly Failure?: string;
    /** Whether staged data may remain on the node. */
    readonly NeedsCleanup?: boolean;
    readonly FinishedAt?: Instant;
  };
  readonly Internal: InternalMeta;
}

export const volumeRestoreKind: Kind<VolumeRestore> = {
  level: LEVEL_0_4,
  features: ({ Status }) =>
    Status.Phase === 'monitoring' ? [{ name: 'the monitoring of a restore', level: LEVEL_0_5 }] : [],
  indexes: {},
};

export function isImport({ Volumes, Dump }: VolumeRestore['Spec']): boolean {
  return Dump === undefined && Volumes.some(({ Snapshot }) => Snapshot === undefined);
}

/** Reports whether a restore still needs the backup repository. */
export function isReadingSnapshots({ Spec, Status }: VolumeRestore): boolean {
  if (Spec.Dump !== undefined) return ['staging', 'stopping', 'swapping', 'starting', 'loading'].includes(Status.Phase);
  return Status.Phase === 'staging' && !isImport(Spec);
}

/** Returns `restore ID` or `import ID`. */
export function nameOfRestore({ ID, Spec }: VolumeRestore): string {
  return `${isImport(Spec) ? 'import' : 'restore'} ${ID}`;
}

/** Reports whether a restore has finished with the data. One that only monitors the tasks must not hold up another attempt. */
export function isRestoreFinished({ Status: { Phase } }: VolumeRestore): boolean {
  return Phase === 'monitoring' || Phase === 'complete' || Phase === 'failed';
}
