/** The stored objects of volume backups. All times are store times. See docs/design/backups.md#backups. */
import type { Instant } from '../../base/index.ts';
import type { NodeId } from '../ids.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { Timestamp } from '../timestamp.ts';
import { type Branch, isAncestorAt, predatesUpgrade, type SavedState, throughUpgrades } from '../volume/branches.ts';
import type { SnapshotReason } from '../volume/local-snapshot.ts';
import type { ReplicaHostname } from '../volume/replica-hostname.ts';
import { isSetAside } from '../wording/index.ts';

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
  readonly Rest?: {
    /** For HTTP basic authentication. */
    readonly Login?: { readonly User: string; readonly Password: string };
    /** The roots for the server's certificate, in PEM format. By default, those of the system are used. */
    readonly CACert?: string;
  };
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
    readonly Maintenance?: {
      readonly At: Instant;
      readonly Error?: string;
      readonly RequestID?: string;
      /** The number of expired snapshots that remain because the repository is append-only. */
      readonly UnprunedSnapshots?: number;
      /** The names of the services, or of the cluster state, whose last backup was no longer in the repository. */
      readonly MissingBackups?: readonly string[];
    };
    /** The attempts to expire the links of continuous backups. */
    readonly ChainExpiry?: {
      readonly SucceededAt?: Instant;
      /** The repository still has links of this cluster, so the expiry goes on after the last chain has ended. */
      readonly HasLinks: boolean;
      /** The number of expired links that remain because the repository is append-only. */
      readonly UnprunedLinks?: number;
      readonly Failure?: { readonly Since: Instant; readonly Error: string };
    };
    /** The manager that may hold restic's exclusive lock. It is set before each maintenance, and cleared after a success. */
    readonly Maintainer?: {
      readonly NodeID: NodeId;
      /** The hostname that restic writes into its locks. */
      readonly Hostname: string;
      /** The session that the node's agent had at the start. */
      readonly SessionID?: string;
    };
    /** The number of regular checks so far. It selects the share of the data that the next one reads. */
    readonly Checks?: number;
    /** It stays until a check of all data finds none. */
    readonly Damage?: RepositoryDamage;
    readonly Verification?: VerificationRequest;
  };
}

export const backupRepositoryKind: Kind<BackupRepository> = {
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
  /** For a small dump, the size of the volume that it was taken from. See `isImplausiblySmall`. */
  readonly VolumeBytes?: number;
  /** The size that the volume had when a user accepted so small a dump. */
  readonly AcceptedVolumeBytes?: number;
  /** The start of a path that the archive lacks, because it is too long to be restored. There can be others. */
  readonly OmittedPath?: string;
  /** The local snapshot that was archived. A node returns the same one for as long as the data is unchanged. */
  readonly LocalID?: string;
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
    /** The last backup that a user asked for. It is pending until an attempt has its ID. With `AcceptsSize`, it ends the warnings about a size. */
    readonly Request?: {
      readonly ID: string;
      readonly CopiesFiles: boolean;
      readonly WithDump?: true;
      readonly AcceptsSize?: true;
      /** An upgrade has rewritten the data, so its size is not compared with the previous backup. */
      readonly FollowsUpgrade?: true;
    };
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

export const backupRecordKind: Kind<BackupRecord> = { indexes: {} };

/** Returns the first 12 digits of an image ID. */
export const shortImageId = (id: string): string => id.replace('sha256:', '').slice(0, 12);

/** A snapshot in the repository, as its tags describe it. It may come from another cluster. */
export interface BackupSnapshot {
  readonly ID: string;
  /** The time of day at which the backup started, in RFC 3339 format. A dump has the time at which its command started. */
  readonly Time: string;
  /** For a dump, the time of the files that the same backup has saved before it. */
  readonly FilesTime?: string;
  readonly Kind: SnapshotKind | 'image';
  readonly ClusterID: string;
  readonly NodeID: string;
  readonly Hostname: string;
  readonly Stack?: string;
  readonly Service?: string;
  /** It differs for a service that was removed and created again, whose volumes may be new and empty. */
  readonly ServiceID?: string;
  /** For files, the other services of the same backup that write to the volume. The archive is theirs too. */
  readonly SharedWith?: readonly string[];
  /** It is 0 for a global service. */
  readonly Slot?: number;
  readonly Volume?: string;
  /** The IDs of the records whose data it has. It is absent if that data had no record. */
  readonly VolumeIDs?: readonly string[];
  /** For a dump, the volumes that its service has declared as network storage. They have no records. */
  readonly NetworkVolumes?: readonly string[];
  /** For files, the hostnames of the replicas that have written them. `Hostname` is that of the node. */
  readonly Hostnames?: readonly ReplicaHostname[];
  /** One of those records has replaced an earlier one, so the snapshot does not continue those without IDs. */
  readonly IsAfterReset?: boolean;
  /** The ID of the image that it archives. */
  readonly Image?: string;
  /** For the cluster state, the results of `shortImageId` for the images that its services run. */
  readonly NeededImages?: readonly string[];
  /** The snapshot's only file. */
  readonly Path: string;
  readonly SizeBytes: number;
  /** Why the snapshot cannot be restored: its tags are damaged, or are from a newer version. Its other fields may be wrong. */
  readonly Problem?: string;
  /**
   * It is set for a state of a continuous backup, which a node must receive before its files can be read. `ID` is then no
   * ID of restic, and `SizeBytes` is an upper bound. `Revision` is the newest one that its stack had.
   */
  readonly Chain?: { readonly Revision?: number };
  /** It is set for a snapshot that is in the pool of its node instead. Its size is unknown, and reported as 0. */
  readonly Local?: {
    readonly Reason: SnapshotReason;
    readonly UnchangedUntil: string;
    readonly ExpiresAt: string;
    readonly Generation?: number;
    readonly IsStandbyCopy?: boolean;
    readonly TrashedAt?: string;
    /** It is a volume in the trash that was not in the pool. */
    readonly IsOutsidePool?: boolean;
    /** The store does not show that its node got this data, so a worker may have forged it. See `verifyCopy`. */
    readonly IsUnverified?: boolean;
  };
}

/**
 * Reports whether a time may select a snapshot: the data that was live then must descend from it. Any other snapshot
 * needs its ID.
 *
 * @param records The volume records that exist.
 */
export function isInHistory(
  snapshot: BackupSnapshot,
  records: ReadonlyArray<{ readonly ID: string; readonly Branches?: readonly Branch[] | undefined }>,
  time: Timestamp,
): boolean {
  const { Time, Local, VolumeIDs = [] } = snapshot;
  if (isSetAside(snapshot) || Local?.IsStandbyCopy) return false;

  const owners = records.filter(({ ID }) => VolumeIDs.includes(ID));
  if (owners.length === 0) return Local?.TrashedAt === undefined && Date.parse(Time) <= Date.parse(time);
  return owners.every(({ Branches = [] }) =>
    isAncestorAt(snapshot.Kind === 'dump' ? throughUpgrades(Branches) : Branches, stateOf(snapshot), time),
  );
}

function stateOf({ Time, Local }: BackupSnapshot): SavedState {
  return { Time, ...(Local?.Generation !== undefined && { Generation: Local.Generation }) };
}

/** A snapshot from a node whose clock is ahead is before this time too. */
export const END_OF_TIME = '9999-01-01T00:00:00Z';

/** Reports whether a snapshot has files from which the present data of a volume record has been upgraded. */
export function hasFilesBeforeUpgrade(
  snapshot: BackupSnapshot,
  { ID, Branches = [] }: { readonly ID: string; readonly Branches?: readonly Branch[] | undefined },
): boolean {
  const isOfRecord = snapshot.Kind === 'files' && snapshot.VolumeIDs?.includes(ID) === true;
  return isOfRecord && predatesUpgrade(Branches, stateOf(snapshot), END_OF_TIME);
}

/** Clocks that differ by less than this do not make a snapshot suspicious. */
const MAX_CLOCK_SKEW_MS = 3_600_000;

/**
 * Reports whether a wrong clock has dated a snapshot, so that it counts as the newest although later ones may exist.
 *
 * @param nowMs The time of day, in milliseconds since the epoch.
 */
export function isDatedInFuture({ Time }: Pick<BackupSnapshot, 'Time'>, nowMs: number): boolean {
  return Date.parse(Time) > nowMs + MAX_CLOCK_SKEW_MS;
}
