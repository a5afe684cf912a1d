import type { Duplex } from 'node:stream';
import type { AnonymousData, RepositoryAccess } from '../control/index.ts';
import type {
  BackupSnapshot,
  DatabaseServer,
  ExpectedVolume,
  FileComparison,
  FileComparisonRequest,
  FileVersions,
  LoginAttempt,
  LoginResult,
  NodeId,
  ProjectEntry,
  ProjectFileSet,
  ReportedSnapshot,
  StandbyInventory,
  StandbyResponses,
  VolumeCheck,
  VolumeReference,
} from '../model/index.ts';
import { apiError } from './errors.ts';
import type { Filters } from './http/filters.ts';

/** A volume as its node reports it. */
export interface ReportedVolume {
  readonly Name: string;
  readonly Driver: string;
  readonly Stack?: string;
  readonly SizeBytes?: number;
  readonly IsShared?: boolean;
  readonly IsSuperseded?: boolean;
  /** The volume record and the generation whose data it has. */
  readonly Mark?: { readonly ID: string; readonly Generation: number };
}

/** Access to the data of volumes and to the backup repository. The methods reject with user-facing errors. */
export interface VolumesPort {
  /** Runs the operation that a manager sends on this connection. It never rejects. */
  serveTransfer(connection: Duplex): Promise<void>;
  listVolumes(nodeId: NodeId, withSizes: boolean, signal: AbortSignal): Promise<readonly ReportedVolume[]>;
  checkVolumes(
    nodeId: NodeId,
    volumes: readonly ExpectedVolume[],
    signal: AbortSignal,
  ): Promise<readonly VolumeCheck[]>;
  /** Returns those of some host paths that a node has. */
  findPaths(
    nodeId: NodeId,
    paths: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadonlyArray<{ Name: string; IsEmpty: boolean }>>;
  /** Returns the data directories of databases in a volume or a host path, and the servers that have written them. */
  findDatabases(
    nodeId: NodeId,
    request: { readonly volume: VolumeReference; readonly subpath: string; readonly paths: readonly string[] },
    signal: AbortSignal,
  ): Promise<ReadonlyArray<{ readonly path: string; readonly server: DatabaseServer }>>;
  /** Tries a login to the database server in a container. */
  tryLogin(nodeId: NodeId, containerId: string, attempt: LoginAttempt, signal: AbortSignal): Promise<LoginResult>;
  /** Reports whether a file of a volume has changed since a time of day, in milliseconds since the epoch. */
  hasChangedSince(nodeId: NodeId, volume: VolumeReference, sinceMs: number, signal: AbortSignal): Promise<boolean>;
  /** Returns the highest hard limit that a node allows, for each ulimit that has a known one. */
  ulimitCeilings(nodeId: NodeId, signal: AbortSignal): Promise<Readonly<Record<string, number>>>;
  /** Has a node give the anonymous volume of a container a name. Returns whether there is such a volume. */
  adoptAnonymous(
    nodeId: NodeId,
    request: Omit<AnonymousData, 'nodeId'> & { readonly isDryRun: boolean },
    signal: AbortSignal,
  ): Promise<boolean>;
  /** Returns the entries in the image of a project directory, and the digests of its layers. */
  readManifest(
    files: ProjectFileSet,
    signal: AbortSignal,
  ): Promise<{ readonly entries: readonly ProjectEntry[]; readonly layers: readonly string[] }>;
  compareFiles(
    nodeId: NodeId,
    request: FileComparisonRequest,
    versions: FileVersions<ProjectFileSet>,
    signal: AbortSignal,
  ): Promise<FileComparison>;
  /** Has a node drop its mark of a volume, and optionally move the volume to the trash. */
  forgetVolume(nodeId: NodeId, volume: VolumeReference, deletesData: boolean, signal: AbortSignal): Promise<void>;
  /** Has a node unpack a tar archive of about `sizeBytes` beside a volume. Returns the receipt for the swap. */
  stageImport(
    nodeId: NodeId,
    staging: { readonly operationId: string; readonly volume: VolumeReference },
    sizeBytes: number,
    archive: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string>;
  /** Streams a tar archive of a volume as of one instant. The stream is complete, or it throws. */
  exportVolume(nodeId: NodeId, volume: VolumeReference, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Takes manual snapshots of those of a node's volumes that are in its pool, and of their groups, in one pause. */
  takeSnapshots(
    nodeId: NodeId,
    volumes: readonly VolumeReference[],
    signal: AbortSignal,
  ): Promise<readonly ReportedSnapshot[]>;
  /** Returns what a node has of some volumes as their standby. */
  describeStandby(nodeId: NodeId, recordIds: readonly string[], signal: AbortSignal): Promise<StandbyInventory>;
  /** Returns what all standbys have, within a second. It never rejects, and it is empty on a worker. */
  readStandbys(): Promise<StandbyResponses>;
  /** Lists a node's snapshots, including those that it has as a standby, and the volumes in its trash. */
  listLocalSnapshots(nodeId: NodeId, signal: AbortSignal): Promise<readonly ReportedSnapshot[]>;
  /** Streams a tar archive. The stream is complete, or it throws. */
  readLocalSnapshot(nodeId: NodeId, id: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Has a node delete copies that are in its trash. Returns the IDs of those that remain, because they are in use. */
  purgeCopies(nodeId: NodeId, ids: readonly string[], signal: AbortSignal): Promise<readonly string[]>;
  /** Moves one of this node's volumes to the trash if it has a record. Returns false to leave the request to the engine. */
  removeRecorded(name: string, signal: AbortSignal): Promise<boolean>;
  /** Prunes this node's volumes except for required data. Returns the response, or `undefined` to leave the request to the engine. */
  prune(filters: Filters, signal: AbortSignal): Promise<object | undefined>;
  /** Reports whether this node is in a cluster that requires the data in one of its volumes. */
  isRequired(name: string, signal: AbortSignal): Promise<boolean>;
  /** Says why the writes of a standalone container on this node could be left behind in an old copy of a volume. */
  findStrandedWrites(containerId: string, signal: AbortSignal): Promise<string | undefined>;
  /** Checks the password of a repository, or creates one if the location has none. Returns whether it was created. */
  openRepository(access: RepositoryAccess, signal: AbortSignal): Promise<boolean>;
  /** Returns the snapshots of all clusters that use the repository, oldest first. */
  listSnapshots(
    access: RepositoryAccess,
    signal: AbortSignal,
    onUnreadable?: (snapshot: BackupSnapshot) => void,
  ): Promise<readonly BackupSnapshot[]>;
  /** Returns the last result of `listSnapshots`, if it is recent and has the snapshots with these full IDs. */
  findRecentListing(access: RepositoryAccess, ids: readonly string[]): readonly BackupSnapshot[] | undefined;
  /** Reports whether the snapshot of a project directory says which of the project's files it has. */
  listsProjectFiles(access: RepositoryAccess, snapshot: BackupSnapshot, signal: AbortSignal): Promise<boolean>;
  /** Streams a tar archive of a state of a continuous backup, which the node receives first. */
  readChainState(
    access: RepositoryAccess,
    snapshot: BackupSnapshot,
    nodeId: NodeId,
    signal: AbortSignal,
  ): AsyncIterable<Uint8Array>;
  readSnapshot(
    access: RepositoryAccess,
    snapshot: Pick<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes'>,
    signal: AbortSignal,
  ): AsyncIterable<Uint8Array>;
}

export function requireVolumes({ volumes }: { readonly volumes?: VolumesPort }): VolumesPort {
  if (volumes === undefined) throw apiError('manager-not-ready');
  return volumes;
}

/** A simulated node has no volumes, and therefore no responses. */
export async function readStandbys({ volumes }: { readonly volumes?: VolumesPort }): Promise<StandbyResponses> {
  return (await volumes?.readStandbys()) ?? new Map();
}
