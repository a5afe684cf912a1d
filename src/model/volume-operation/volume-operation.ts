/** Moves, failovers, restores and imports. All times are store times. See docs/design/volume-operations.md. */
import * as Type from 'typebox';
import { assert, fnv1a64, type Instant } from '../../base/index.ts';
import { commandOf } from '../../commands/index.ts';
import type { BackupSnapshot } from '../backup/kinds.ts';
import type { NodeId, ServiceId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { VolumeReference } from '../spec/volume-reference.ts';
import type { SavedState } from '../volume/branches.ts';
import { LOCAL_SNAPSHOT_PREFIX } from '../volume/local-snapshot.ts';
import type { ReplicaHostname } from '../volume/replica-hostname.ts';
import { TRASH_VOLUME_PREFIX } from '../volume/trash.ts';
import type { CopySource, VolumeRecord } from '../volume/volume-record.ts';
import { describeVolumes, OPERATION_NOUNS } from '../wording/index.ts';
import { restoreCommand } from './copy-choice.ts';

/**
 * The most volumes in one move or restore. Their records all change in one transaction, and a transaction has a limited
 * size.
 */
export const MAX_OPERATION_VOLUMES = 32;

/** In these phases, a replica has data that may still be discarded, so it gets no traffic. */
const DUMP_PHASES = ['initializing', 'loading', 'restarting', 'resuming', 'reverting'] as const;

/** The table in `control/data/operations/transitions.ts` says what each phase does, and which sources have it. */
export const OPERATION_PHASES = [
  'staging',
  'stopping',
  'finishing',
  'upgrading',
  'swapping',
  'switching',
  'opening',
  ...DUMP_PHASES,
  'starting',
  'complete',
  'failed',
] as const;
export type OperationPhase = (typeof OPERATION_PHASES)[number];

export type SnapshotFile = Pick<BackupSnapshot, 'ID' | 'Path' | 'SizeBytes' | 'Chain'>;

export interface OperationNode {
  readonly NodeID: NodeId;
  readonly Hostname: string;
}

/** The data that an operation has made obsolete. Unless it goes to the trash, it stays until a user removes the volume. */
export interface OldCopy extends Pick<VolumeRecord, 'Name' | 'Hostname'> {
  readonly IsTrashed?: true;
}

interface SlotReference {
  readonly ServiceID: ServiceId;
  readonly Slot: number;
}

/** The node that has the volumes, and the replica that the user has named. Other replicas move because they share its volumes. */
export interface NodeSource extends OperationNode, SlotReference {
  readonly Kind: 'node';
  /** The name of that replica, such as `db.1`. */
  readonly Replica: string;
  /** The services for which the user was authorized, sorted. */
  readonly ServiceIDs: readonly ServiceId[];
  /** The target is the standby of the volumes, so syncs carry the data. */
  readonly UsesStandby?: true;
}

/** The copy that the target has as a standby. The node is the lost primary. */
export interface StandbySource extends OperationNode {
  readonly Kind: 'standby';
  /** The name of a replica that writes to the volumes, such as `db.1`, or that of a volume if no service does. */
  readonly Replica: string;
  /** When the primary was marked down, or its pool has died. It is absent if a user has accepted a copy of any age. */
  readonly DownSince?: Instant;
}

/** A dump, and the replica that loads it into empty volumes. */
export interface DumpSource extends SlotReference {
  readonly Kind: 'dump';
  readonly Snapshot: SnapshotFile;
  /** The command was authorized for the task template with this version, and it runs in no other. */
  readonly SpecVersion: number;
  readonly Command: string;
  /** Set if the replica has just started on new, disposable volumes. It loads the dump into those, without a swap. */
  readonly IsInPlace?: true;
}

/** The data of a PostgreSQL server, which a deployment moves to the major version of its new image. */
export interface UpgradeSource extends SlotReference {
  readonly Kind: 'upgrade';
  /** The version of the task template that has written the data. */
  readonly SpecVersion: number;
  /** The path of the old data directory in the volume. */
  readonly Path: string;
  /** The keys of the slots of the services that depend on the server. They stop before it, and start after it. */
  readonly ClientSlots: readonly string[];
}

export type VolumeSource =
  | NodeSource
  | StandbySource
  | DumpSource
  | UpgradeSource
  /** An archive or a state of a chain in the backup repository for each volume, in the order of `Spec.Volumes`. */
  | { readonly Kind: 'snapshot'; readonly Snapshots: readonly SnapshotFile[] }
  /** A snapshot in the pool of one node for each volume, in the same order. That node need not be the target. */
  | { readonly Kind: 'local-snapshot'; readonly NodeID: NodeId; readonly SnapshotIDs: readonly string[] }
  /** The volumes on the target itself, which enter or leave its pool. */
  | { readonly Kind: 'conversion' }
  /** An archive that a client sends to any manager. */
  | { readonly Kind: 'upload' };

/** Puts data into volumes on one node, and starts their users there. The leader deletes it a day after it has ended. */
export interface VolumeOperation extends Meta {
  readonly ID: string;
  readonly Spec: {
    readonly Source: VolumeSource;
    readonly Target: OperationNode;
    readonly Stack?: string;
    readonly Volumes: ReadonlyArray<{
      readonly Volume: VolumeReference;
      /** The record that a restore or an import continues, if the plan knows it. */
      readonly RecordID?: string;
      /** The hostnames that the restored snapshot has recorded. */
      readonly Hostnames?: readonly ReplicaHostname[];
      /** The state of the volume's own history that a restore returns to. */
      readonly SavedState?: SavedState;
      readonly CopiedFrom?: CopySource;
      /** The highest generation of that record in the store or on the nodes, when the operation was planned. */
      readonly LastGeneration?: number;
    }>;
    /** The keys of the slots whose tasks stop for the swap. */
    readonly HeldSlots: readonly string[];
    /** The slots that write to the volumes. They start on the target afterward, wherever they ran before. */
    readonly MovedSlots: readonly SlotReference[];
  };
  readonly Status: {
    readonly Phase: OperationPhase;
    readonly PhaseStartedAt?: Instant;
    /** Why the operation has failed, or why its current phase is being repeated. */
    readonly Error?: string;
    /** The operation has failed, or is reverting, because the target cannot spare the disk space for the data. */
    readonly IsOutOfSpace?: true;
    /** What the current attempt has transferred, and about how much it will. */
    readonly ProgressBytes?: number;
    readonly TotalBytes?: number;
    /** An upload fails at this time, unless the manager that receives it extends the deadline. */
    readonly UploadDeadline?: Instant;
    /** What the target has returned for each volume, to recognize its staged data. */
    readonly Receipts?: readonly string[];
    /** The standby's copy that a failover has staged has every write from before this time. */
    readonly CopiedAt?: Instant;
    /** When that copy got the next generation. Without this time, a failover has given up no write. */
    readonly PromotedAt?: Instant;
    /** The engine's volumes on the target that have the replaced data. They are in its trash. */
    readonly KeptVolumes?: readonly string[];
    /** The IDs of the local snapshots that have the replaced data. */
    readonly UndoSnapshots?: readonly string[];
    /** The volumes on other nodes that the new data has made obsolete. */
    readonly OldCopies?: readonly OldCopy[];
    /** The services of the stack that worked before the stop. They must work again afterward. */
    readonly Clients?: readonly ServiceId[];
    /** The container that loads a dump. */
    readonly ContainerID?: string;
    /** The restore command may have run. It is never repeated, because it could load rows twice. */
    readonly HasLoadStarted?: true;
    /** The volume records as they were before the swap, for as long as it can be reverted. */
    readonly FormerRecords?: readonly VolumeRecord[];
    /** Why the operation is reverting. */
    readonly Failure?: string;
    /** Whether staged data may remain on the target. */
    readonly NeedsCleanup?: boolean;
    /** When the tasks were held, when they were ready again, and when the operation ended. */
    readonly StoppedAt?: Instant;
    readonly ResumedAt?: Instant;
    readonly FinishedAt?: Instant;
  };
  /** `QuotaLock` is one of the few locks that limit the operations of a stack. */
  readonly Internal: InternalMeta & { readonly QuotaLock?: string };
}

type Specified = Pick<VolumeOperation, 'Spec'>;

export const volumeOperationKind: Kind<VolumeOperation, 'lock'> = {
  // The precondition `locksFree` keeps this index unique.
  indexes: {
    lock: (operation) =>
      isChangingData(operation) ? distinctKeys([...locksOf(operation), operation.Internal.QuotaLock]) : undefined,
  },
  requiredFields: Type.Object({
    Spec: Type.Object({
      Source: Type.Object({}),
      Target: Type.Object({}),
      Volumes: Type.Array(Type.Object({ Volume: Type.Object({}) })),
      HeldSlots: Type.Array(Type.String()),
    }),
    Status: Type.Object({}),
  }),
};

export const volumeLock = (nodeId: string, name: string): string => `${nodeId}/${name}`;

/** Returns the keys of the slots and of the volumes that an operation needs for itself. */
export function locksOf(operation: Specified): string[] {
  const names = volumesOfOperation(operation);
  const ofVolumes = nodesOfOperation(operation).flatMap(({ NodeID }) => names.map((name) => volumeLock(NodeID, name)));
  return [...operation.Spec.HeldSlots, ...ofVolumes];
}

/** Reports whether an operation takes the current data of some replicas to another node, instead of replacing it. */
export function changesNode(source: VolumeSource): source is NodeSource | StandbySource {
  return source.Kind === 'node' || source.Kind === 'standby';
}

/** Reports whether a standby's copy becomes the data. The volumes of the former primary then expire by themselves. */
export function isPromotion(source: VolumeSource): boolean {
  return source.Kind === 'standby' || (source.Kind === 'node' && source.UsesStandby === true);
}

export function nodesOfOperation({ Spec: { Source, Target } }: Specified): OperationNode[] {
  return changesNode(Source) ? [Source, Target] : [Target];
}

export function volumesOfOperation({ Spec }: Specified): string[] {
  return Spec.Volumes.map(({ Volume }) => Volume.Name);
}

/** Returns the IDs of the records that a failover promotes, in the order of its volumes. */
export function promotedRecordIds({ Spec }: Specified): string[] {
  return Spec.Volumes.map(({ RecordID, Volume }) => {
    assert(RecordID !== undefined, 'each volume of a failover has a record', { volume: Volume.Name });
    return RecordID;
  });
}

/** Returns the name of the volume in which an operation prepares the new data of another. */
export function stagedVolumeName(name: string, operationId: string): string {
  return `${name.slice(0, 230)}-staged-${operationId.slice(0, 8)}`;
}

/** Returns the name of the volume in the trash that gets the data which an operation replaces. */
export function keptVolumeName(name: string, operationId: string): string {
  return `${TRASH_VOLUME_PREFIX}${operationId.slice(0, 8)}-${name.slice(0, 230)}`;
}

/**
 * Returns the ID of the copy in the trash with the data that an operation replaces. The node and the managers derive it
 * alike, so an undo can name exactly that copy. It has the 24 digits of any local snapshot.
 */
export function keptCopyId(name: string, operationId: string): string {
  const digits = fnv1a64(`${name}/${operationId}`) + fnv1a64(`${operationId}/${name}`);
  return LOCAL_SNAPSHOT_PREFIX + digits.slice(0, 24);
}

/** Returns the volumes whose replaced data is in the trash of the target. */
function trashedVolumesOf(operation: VolumeOperation): string[] {
  const { KeptVolumes = [] } = operation.Status;
  return volumesOfOperation(operation).filter((name) => KeptVolumes.includes(keptVolumeName(name, operation.ID)));
}

/** Returns all previous data that an operation has left, except for the volumes of a former primary. */
export function oldCopiesOf(operation: VolumeOperation): OldCopy[] {
  const { Source, Target } = operation.Spec;
  const { KeptVolumes = [], OldCopies = [] } = operation.Status;
  const { Hostname } = Target;
  const onTarget: OldCopy[] = [
    ...trashedVolumesOf(operation).map((Name) => ({ Name, Hostname, IsTrashed: true }) as const),
    ...KeptVolumes.filter((name) => !name.startsWith(TRASH_VOLUME_PREFIX)).map((Name) => ({ Name, Hostname })),
  ];
  return isPromotion(Source) ? onTarget : [...onTarget, ...OldCopies];
}

/** Returns the commands that free the space of old copies, one for each node and kind of copy. */
export function removalsOf(copies: ReadonlyArray<Omit<OldCopy, 'IsTrashed'> & { readonly IsTrashed?: boolean }>) {
  const groups = Map.groupBy(copies, ({ Hostname, IsTrashed = false }) => `${Hostname} ${IsTrashed}`);
  return Array.from(groups.values(), (group) => {
    const { Hostname = '', IsTrashed = false } = group[0] ?? {};
    const Volumes = group.map(({ Name }) => Name);
    const command = commandOf({ Kind: IsTrashed ? 'purge-volumes' : 'remove-copy', Volumes, Node: Hostname });
    return { hostname: Hostname, isTrashed: IsTrashed, command };
  });
}

/** Returns the command that undoes an operation after its swap, if there is one. */
export function undoCommandOf(operation: VolumeOperation): string | undefined {
  const { Source } = operation.Spec;
  if (Source.Kind === 'node') return commandOf({ Kind: 'move-data', Replica: Source.Replica, Node: Source.Hostname });
  const ids = undoSnapshotsOf(operation);
  return ids.length === 0 ? undefined : restoreCommand(ids);
}

/** Returns the IDs of the copies with the data that a restore or an import has replaced. */
export function undoSnapshotsOf(operation: VolumeOperation): readonly string[] {
  const { Source } = operation.Spec;
  const { UndoSnapshots, OldCopies = [] } = operation.Status;
  // The replaced data needs the previous image too, which only a rollback brings back.
  if (Source.Kind === 'upgrade') return [];
  // If the data in use was on another node, the target has kept something else.
  if (changesNode(Source) || Source.Kind === 'conversion' || OldCopies.length > 0) return [];
  return UndoSnapshots ?? trashedVolumesOf(operation).map((name) => keptCopyId(name, operation.ID));
}

/** Returns the source of an operation, in code that only one kind of source can reach. */
export function sourceAs<K extends VolumeSource['Kind']>(kind: K, { Spec: { Source } }: Specified) {
  assert(Source.Kind === kind, 'the operation has the expected source', { kind, actual: Source.Kind });
  return Source as Extract<VolumeSource, { Kind: K }>;
}

/** Returns `move ID`, `restore ID` or `import ID`. */
export function nameOfOperation({ ID, Spec }: VolumeOperation): string {
  return `${OPERATION_NOUNS[Spec.Source.Kind]} ${ID}`;
}

/** Returns a phrase such as `db.1 to node2` or `volume data on node2`. */
export function subjectOfOperation(operation: Specified): string {
  const { Source, Target } = operation.Spec;
  if (changesNode(Source)) return `${Source.Replica} to ${Target.Hostname}`;
  return `${describeVolumes(volumesOfOperation(operation))} on ${Target.Hostname}`;
}

export function hasOperationEnded({ Status: { Phase } }: VolumeOperation): boolean {
  return Phase === 'complete' || Phase === 'failed';
}

/** An operation that only waits for its tasks has no locks, so that the user can move them back or try another snapshot. */
export function isChangingData(operation: VolumeOperation): boolean {
  return !hasOperationEnded(operation) && operation.Status.Phase !== 'starting';
}

export function isDumpPhase(phase: OperationPhase): boolean {
  return DUMP_PHASES.some((each) => each === phase);
}

/** Reports whether an operation still needs the backup repository. */
export function isReadingSnapshots({ Spec: { Source }, Status: { Phase } }: VolumeOperation): boolean {
  if (Source.Kind === 'dump') return ['staging', 'stopping', 'swapping', 'initializing', 'loading'].includes(Phase);
  return Source.Kind === 'snapshot' && Phase === 'staging';
}
