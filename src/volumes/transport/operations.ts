/**
 * The requests that a manager sends to a node's `VolumeHost`, and the schemas of the results. Nodes trust managers, but
 * not the reverse.
 *
 * Staged data is what an operation has prepared in a temporary volume, and a swap puts it in the place of the old data.
 * A sync copies snapshots from a volume's node, its primary, to its standby.
 *
 * Store time is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import * as Type from 'typebox';
import type { StandInRequest, TaskImage } from '../../agent/index.ts';
import {
  type ContainerId,
  type ExpectedVolume,
  type FileComparisonRequest,
  LOCAL_SNAPSHOT_PREFIX,
  type LoginAttempt,
  type RecognizedDatabase,
  SNAPSHOT_REASONS,
  type SnapshotGroup,
  type SnapshotHolder,
  type SnapshotReason,
  type StandbyEntry,
  type StandbyInventory,
  type StandbyVolume,
  VOLUME_NAME,
  type VolumeReference,
  volumeProblems,
} from '../../model/index.ts';

/** A node resumes paused containers if it receives no heartbeat for this long. */
export const PAUSE_LEASE_MS = 30_000;

/** Names the data that one operation, such as a restore, prepares for a volume. */
export interface Staging {
  /** The ID of the volume operation. */
  readonly operationId: string;
  readonly volume: VolumeReference;
}

export interface SwapRequest {
  readonly operationId: string;
  readonly volumes: ReadonlyArray<{ readonly volume: VolumeReference; readonly receipt: string }>;
  /** The staged volumes are empty, and the next container must get the files and the owner from its image, as with a new volume. */
  readonly startsEmpty?: boolean;
  /** The swap may be reverted, so the trash must keep the replaced data until the operation has finished. */
  readonly isRevertible?: boolean;
  /** The staged volumes have the same files as those that they replace. */
  readonly isConversion?: true;
}

export interface LoadRequest {
  readonly operationId: string;
  readonly containerId: string;
  readonly command: string;
  /** The volumes that the command fills. */
  readonly volumes: readonly VolumeReference[];
  /** The space that the node must be able to spare, unless it has checked that when it staged the volumes. */
  readonly sizeBytes?: number;
}

export interface RevertRequest {
  readonly operationId: string;
  readonly volumes: readonly VolumeReference[];
  /** The names of the volumes in the trash that have the replaced data, as the swap has returned them. */
  readonly keptVolumes: readonly string[];
}

/**
 * One run of rsync. `live` copies a volume that may be in use, and skips the files whose size and time are equal. The others require
 * that no container writes to the source: `final` copies in the same way, and `repair` copies by checksum. `compare` checks
 * everything but the contents of files, and `verify` checks those too.
 */
export type SyncPass = 'live' | 'final' | 'compare' | 'repair' | 'verify';

export const isReadOnlyPass = (pass: SyncPass): boolean => pass === 'compare' || pass === 'verify';

export interface SyncRequest extends Staging {
  readonly pass: SyncPass;
  /** If it is set, the target refuses unless it has space for a copy of this size. */
  readonly sizeBytes?: number;
}

export interface AdoptionRequest {
  readonly containerId: string;
  /** Where the container has its anonymous volume. */
  readonly path: string;
  readonly volume: VolumeReference;
  readonly isDryRun: boolean;
}

/**
 * Asks for an archive that begins with a list of the project's files in the volume, so that a restore can tell them
 * from the application's files.
 */
export interface SnapshotOptions {
  readonly hasUntracked: boolean;
}

export interface PackOptions {
  /** Leaves out the paths that could not be unpacked, instead of failing. The caller must report the result to a user. */
  readonly omitsLongPaths?: boolean;
}

export interface ReadOptions extends PackOptions {
  readonly snapshot?: SnapshotOptions;
}

export interface SnapshotReadRequest extends PackOptions {
  readonly id: string;
  readonly listsProjectFiles: boolean;
}

export interface ForgetRequest {
  readonly volume: VolumeReference;
  /** The node also removes the volume, and moves its data to the trash. */
  readonly deletesData: boolean;
  /** The data belongs to a preview, so it is deleted instead. */
  readonly isPreview?: true;
}

export interface DatabaseSearch {
  /** Its name can be a host path. */
  readonly volume: VolumeReference;
  readonly subpath: string;
  /** The directories to examine besides the usual ones, relative to the subpath. */
  readonly paths: readonly string[];
}

export interface ChangeSearch {
  readonly volume: VolumeReference;
  /** A time of day, in milliseconds since the epoch. */
  readonly sinceMs: number;
  /** Set if a file does not count when only its owner or its mode was set. */
  readonly ignoresAttributes?: true;
}

/** One of the two servers of an upgrade. The paths are those in its container. */
export interface UpgradeServer extends Omit<StandInRequest, 'id'> {
  readonly mountPoint: string;
  readonly directory: string;
}

/** The input of an `UpgradeRequest`, as JSON. */
export interface UpgradePlan {
  readonly volume: VolumeReference;
  readonly old: UpgradeServer;
  readonly new: UpgradeServer;
}

/** The input of the request `dump-stopped`, as JSON. */
export interface StoppedDumpPlan extends Omit<StandInRequest, 'id'> {
  readonly command: string;
}

/** The input of the request `set-passwords`, as JSON. */
export interface PasswordPlan extends Omit<StandInRequest, 'id'> {
  readonly database: Pick<RecognizedDatabase, 'name' | 'directory'>;
  /** The name that the volume or the host path with the data has on the node. */
  readonly volume: string;
  readonly logins: ReadonlyArray<Pick<LoginAttempt, 'user' | 'password'>>;
}

/** The requests that a node's `UpgradeHost` serves. */
export type UpgradeRequest = { readonly operationId: string } & (
  | { readonly operation: 'upgrade-rehearse'; readonly containerId: ContainerId }
  | { readonly operation: 'upgrade-copy' }
);

export function isUpgradeRequest(request: NodeRequest): request is UpgradeRequest {
  return request.operation.startsWith('upgrade-');
}

/** An upgrade reports its progress with one byte for this many that it has copied. */
export const PROGRESS_UNIT_BYTES = 64 * 1_024;

export type VolumeRequest =
  | ({ readonly operation: 'find-databases' } & DatabaseSearch)
  /** Its input is a `LoginAttempt` as JSON. */
  | { readonly operation: 'try-login'; readonly containerId: string }
  | ({ readonly operation: 'find-changes' } & ChangeSearch)
  | ({ readonly operation: 'adopt' } & AdoptionRequest)
  | { readonly operation: 'probe'; readonly path: string }
  | { readonly operation: 'measure' | 'digest'; readonly volume: VolumeReference }
  | { readonly operation: 'send'; readonly volume: VolumeReference; readonly pass: SyncPass }
  | ({ readonly operation: 'receive' } & SyncRequest)
  | { readonly operation: 'check' | 'supersede'; readonly volumes: readonly ExpectedVolume[] }
  | ({ readonly operation: 'forget' } & ForgetRequest)
  /**
   * These requests manage the trash. The input of a review is a `CopyReview` as JSON, and that of a purge is a list of IDs.
   */
  | { readonly operation: 'copy-records' | 'copy-review' | 'copy-purge' }
  | { readonly operation: 'list'; readonly withSizes: boolean }
  | { readonly operation: 'pause'; readonly volumes: readonly VolumeReference[] }
  | ({ readonly operation: 'read'; readonly volume: VolumeReference } & ReadOptions)
  | { readonly operation: 'dump'; readonly containerId: string; readonly command: string }
  | ({ readonly operation: 'stage' | 'stage-empty' | 'import'; readonly sizeBytes: number } & Staging)
  | ({ readonly operation: 'verify' | 'digest-staged' | 'discard' } & Staging)
  | ({ readonly operation: 'load' } & LoadRequest)
  | ({ readonly operation: 'revert' } & RevertRequest)
  | ({ readonly operation: 'swap' } & SwapRequest);

/** Announces the streams that restore one volume of a continuous backup. They are the input of the request. */
export interface ChainRequest {
  /** The names of their subvolumes. The first stream is a full one, and the last has the wanted state. */
  readonly names: readonly string[];
  /** The node refuses unless it can spare this much. */
  readonly sizeBytes: number;
}

/** The requests that a node's `SnapshotHost` serves. */
export type SnapshotRequest =
  | { readonly operation: 'snapshot-take'; readonly group: SnapshotGroup; readonly reason: SnapshotReason }
  | { readonly operation: 'snapshot-retire'; readonly current: ExpectedVolume; readonly snapshots: SnapshotGroup }
  /** Without `includesCopies`, a node of the previous release omits the received snapshots and the trash. */
  | { readonly operation: 'snapshot-list'; readonly includesCopies?: true }
  | { readonly operation: 'snapshot-hold'; readonly ids: readonly string[] }
  | { readonly operation: 'snapshot-holders'; readonly holders: readonly SnapshotHolder[] }
  | { readonly operation: 'snapshot-compare'; readonly ids: readonly string[] }
  | { readonly operation: 'snapshot-measure'; readonly id: string }
  | ({ readonly operation: 'snapshot-read' } & SnapshotReadRequest)
  | ({ readonly operation: 'snapshot-read-chain' } & ChainRequest)
  | ({ readonly operation: 'snapshot-stage-chain' } & ChainRequest & Staging)
  | ({ readonly operation: 'snapshot-clone'; readonly id: string } & Staging);

export function isSnapshotRequest(request: NodeRequest): request is SnapshotRequest {
  return request.operation.startsWith('snapshot-');
}

export interface TakeRequest {
  readonly volumes: readonly StandbyVolume[];
  readonly snapshots: SnapshotGroup;
  /** The snapshots that the standby has, with the best parents first. */
  readonly offeredIds: readonly string[];
  /** The standby's copies, from which the volumes must descend. */
  readonly copies?: readonly StandbyEntry[];
  /** The node refuses if a container that can write to one of these volumes is running. */
  readonly stoppedVolumes?: readonly string[];
  /** The standby's copy must be replaced, so an idle volume needs a new snapshot too. */
  readonly needsNew?: true;
}

/** Names a snapshot that a primary and its standby both have. */
export interface ComparisonRequest {
  readonly recordId: string;
  readonly id: string;
  /** The current store time. */
  readonly comparedAt: number;
}

export interface ProofRequest {
  readonly volumes: ReadonlyArray<Pick<StandbyVolume, 'recordId' | 'name'>>;
  readonly copies: readonly StandbyEntry[];
}

/** Announces the stream of one snapshot. Without a parent, it is a full one. */
export interface StreamRequest extends Pick<SyncSnapshot, 'id' | 'takenAt' | 'parentId'> {
  readonly volume: StandbyVolume;
  /** The expected size of the stream. The standby refuses it unless it can spare this much. */
  readonly sizeBytes: number;
}

export interface CommitRequest {
  readonly volumes: ReadonlyArray<
    StandbyVolume & Pick<SyncSnapshot, 'position' | 'isUnproven'> & { readonly snapshotId: string }
  >;
  /**
   * The sequence number of the standby's inventory before the snapshots were taken. The commit is rejected if another
   * sync has completed since.
   */
  readonly afterSequence: number;
  /** A store time from before the snapshots were taken. The copy has every write up to this time. */
  readonly confirmedAt: number;
}

export interface CommitResponse {
  readonly isAccepted: boolean;
  readonly inventory: StandbyInventory;
}

/** The requests that a node's `StandbyHost` serves. */
export type StandbyRequest =
  | { readonly operation: 'standby-describe'; readonly recordIds: readonly string[] }
  | ({ readonly operation: 'standby-take' } & TakeRequest)
  | ({ readonly operation: 'standby-prove' } & ProofRequest)
  | { readonly operation: 'standby-send'; readonly id: string; readonly parentId?: string }
  | ({ readonly operation: 'standby-receive' } & StreamRequest)
  | { readonly operation: 'standby-checksums'; readonly id: string }
  | ({ readonly operation: 'standby-compare' } & ComparisonRequest)
  | ({ readonly operation: 'standby-commit' } & CommitRequest);

export function isStandbyRequest(request: NodeRequest): request is StandbyRequest {
  return request.operation.startsWith('standby-');
}

/** What a node checks before a task moves there. */
export interface TaskPreview {
  readonly serviceName: string;
  readonly image: TaskImage;
  /** The paths that must exist on the node. */
  readonly bindSources: readonly string[];
  readonly files?: readonly UpcomingFiles[];
}

/** A project directory that a node is about to need. */
export interface UpcomingFiles {
  /** The ID of the image with its files. */
  readonly image: string;
  /** The image whose files the directory's volume has already. */
  readonly present?: string | undefined;
}

/** `prepareTask` serves `prepare`, `fetchForTask` serves `fetch`, `ProjectVolumes` serves `compare-files`, and the `VolumeHost` each `VolumeRequest`. */
export type NodeRequest =
  | VolumeRequest
  | SnapshotRequest
  | StandbyRequest
  | UpgradeRequest
  | { readonly operation: 'dump-stopped'; readonly volumes: readonly string[] }
  | { readonly operation: 'set-passwords'; readonly operationId: string }
  | { readonly operation: 'ulimits' }
  | { readonly operation: 'prepare'; readonly task: TaskPreview }
  | { readonly operation: 'fetch'; readonly task: TaskPreview }
  | ({ readonly operation: 'compare-files' } & FileComparisonRequest);

/** An operation yields bytes, and then returns a JSON value. The bytes are complete only if it returns. */
export type OperationStream = AsyncGenerator<Uint8Array, unknown>;

export type RunOperation = (
  request: NodeRequest,
  input: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
) => OperationStream;

const MAX_LISTED_VOLUMES = 20_000;
export const MAX_LISTED_CONFLICTS = 20;
const MAX_LISTED_SNAPSHOTS = 20_000;
const MAX_ULIMITS = 32;

/**
 * The schema of a name that a node reports. Volume plugins have their own rules for names, so only the length is
 * limited.
 */
const text = Type.String({ maxLength: 1_024 });

const nodeVolume = Type.Object({
  Name: text,
  Driver: text,
  Stack: Type.Optional(text),
  IsSuperseded: Type.Optional(Type.Boolean()),
  /** The record and the generation whose data the volume has. */
  Mark: Type.Optional(Type.Object({ ID: text, Generation: Type.Integer({ minimum: 1 }) })),
  IsShared: Type.Optional(Type.Boolean()),
  SizeBytes: Type.Optional(Type.Integer({ minimum: 0 })),
});
export type NodeVolume = Type.Static<typeof nodeVolume>;

const volumeCheck = Type.Object({
  problem: Type.Optional(Type.Enum(volumeProblems)),
  generation: Type.Optional(Type.Integer({ minimum: 1, maximum: 2 ** 31 })),
  isPooled: Type.Optional(Type.Literal(true)),
  isShared: Type.Optional(Type.Literal(true)),
  isUnreadable: Type.Optional(Type.Literal(true)),
});

const receiptSchema = Type.String({ pattern: '^[0-9]{1,20}-[0-9]{1,30}(-[0-9a-f]{24})?$' });

const digestSchema = Type.String({ pattern: '^[0-9a-f]{64}$' });

/** Only a read-only pass can have a difference, and only its receipt is meant for a swap. */
const syncResponseSchema = Type.Union([
  Type.Object({ receipt: receiptSchema }, { additionalProperties: false }),
  Type.Object({ difference: Type.String({ maxLength: 4_096 }) }, { additionalProperties: false }),
]);
export type SyncResponse = Type.Static<typeof syncResponseSchema>;

/**
 * The list may be longer than any plan allows. A node responds after it has replaced the data, so a rejected response
 * would only make the leader repeat the swap forever, while the tasks stay stopped.
 */
const swapResponseSchema = Type.Union([
  Type.Object(
    { keptVolumes: Type.Array(Type.String({ pattern: VOLUME_NAME.source }), { maxItems: MAX_LISTED_VOLUMES }) },
    { additionalProperties: false },
  ),
  Type.Object({ refusal: Type.String({ maxLength: 4_096 }) }, { additionalProperties: false }),
]);
export type SwapResponse = Type.Static<typeof swapResponseSchema>;

const sizeSchema = Type.Integer({ minimum: 0, maximum: 2 ** 48 });
const wallTimeSchema = Type.Number({ minimum: 0, maximum: Date.UTC(9999, 0) });

const snapshotIdSchema = Type.String({ pattern: `^${LOCAL_SNAPSHOT_PREFIX}[0-9a-f]{24}$` });

const snapshotsSchema = Type.Array(
  Type.Object({
    id: snapshotIdSchema,
    volume: text,
    recordId: text,
    stack: Type.Optional(text),
    generation: Type.Optional(Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER })),
    hostnames: Type.Optional(Type.String()),
    isReceived: Type.Optional(Type.Literal(true)),
    isOutsidePool: Type.Optional(Type.Literal(true)),
    trashedAt: Type.Optional(wallTimeSchema),
    reason: Type.Enum(SNAPSHOT_REASONS),
    takenAt: wallTimeSchema,
    unchangedUntil: wallTimeSchema,
    expiresAt: wallTimeSchema,
  }),
  { maxItems: MAX_LISTED_SNAPSHOTS },
);

const counterSchema = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });

const positionSchema = Type.Object(
  { timeline: Type.String({ pattern: '^[0-9a-f]{16}$' }), count: counterSchema },
  { additionalProperties: false },
);

const syncSnapshotSchema = Type.Object({
  id: snapshotIdSchema,
  takenAt: wallTimeSchema,
  parentId: Type.Optional(snapshotIdSchema),
  position: Type.Optional(positionSchema),
  /** The primary cannot tell whether it descends from the standby's copy, so that copy goes to the trash. */
  isUnproven: Type.Optional(Type.Literal(true)),
});
export type SyncSnapshot = Type.Static<typeof syncSnapshotSchema>;

/** The reason is shown to users, so it must be one line of printable characters. */
const obstacleSchema = Type.Object({ recordId: text, reason: Type.String({ pattern: '^[ -~]{1,1000}$' }) });
const differenceSchema = Type.Object({
  recordId: text,
  snapshotId: snapshotIdSchema,
  file: Type.String({ pattern: '^[ -~]{1,1000}$' }),
  comparedAt: wallTimeSchema,
});
const inventorySchema = Type.Object({
  sequence: counterSchema,
  entries: Type.Array(
    Type.Object({
      recordId: text,
      snapshotId: snapshotIdSchema,
      generation: counterSchema,
      position: Type.Optional(positionSchema),
      sequence: counterSchema,
      confirmedAt: wallTimeSchema,
    }),
    { maxItems: MAX_LISTED_VOLUMES },
  ),
  snapshotIds: Type.Array(snapshotIdSchema, { maxItems: MAX_LISTED_SNAPSHOTS }),
  obstacles: Type.Optional(Type.Array(obstacleSchema, { maxItems: MAX_LISTED_VOLUMES })),
  differences: Type.Optional(Type.Array(differenceSchema, { maxItems: MAX_LISTED_VOLUMES })),
});

/** The result of each operation that has one. */
export const resultSchemas = {
  list: Type.Array(nodeVolume, { maxItems: MAX_LISTED_VOLUMES }),
  probe: Type.Union([Type.Literal('missing'), Type.Literal('empty'), Type.Literal('filled')]),
  'compare-files': Type.Object({
    written: Type.Integer({ minimum: 0 }),
    deleted: Type.Integer({ minimum: 0 }),
    conflictCount: Type.Integer({ minimum: 0 }),
    conflicts: Type.Array(Type.String({ maxLength: 4_096 }), { maxItems: MAX_LISTED_CONFLICTS }),
  }),
  ulimits: Type.Array(Type.Object({ name: text, ceiling: Type.Number({ minimum: 0 }) }), { maxItems: MAX_ULIMITS }),
  adopt: Type.Boolean(),
  'find-databases': Type.Array(Type.Object({ path: text, server: text }), { maxItems: 1_000 }),
  'try-login': Type.Union([Type.Literal('accepted'), Type.Literal('rejected'), Type.Literal('unknown')]),
  'find-changes': Type.Boolean(),
  'dump-stopped': Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER }),
  'upgrade-rehearse': Type.Object({ receipt: receiptSchema, sizeBytes: sizeSchema }),
  import: receiptSchema,
  'stage-empty': receiptSchema,
  verify: receiptSchema,
  measure: sizeSchema,
  digest: digestSchema,
  'digest-staged': digestSchema,
  swap: swapResponseSchema,
  check: Type.Array(volumeCheck),
  receive: syncResponseSchema,
  'copy-records': Type.Array(text, { maxItems: MAX_LISTED_VOLUMES }),
  'copy-purge': Type.Array(snapshotIdSchema, { maxItems: MAX_LISTED_SNAPSHOTS }),
  'snapshot-take': snapshotsSchema,
  'snapshot-list': snapshotsSchema,
  'snapshot-compare': Type.Boolean(),
  'snapshot-measure': sizeSchema,
  'snapshot-clone': receiptSchema,
  'snapshot-stage-chain': receiptSchema,
  'standby-describe': inventorySchema,
  'standby-take': Type.Array(syncSnapshotSchema, { maxItems: MAX_LISTED_VOLUMES }),
  'standby-commit': Type.Object({ isAccepted: Type.Boolean(), inventory: inventorySchema }),
} satisfies Partial<Record<NodeRequest['operation'], Type.TSchema>>;
export type VolumeResults = { [Name in keyof typeof resultSchemas]: Type.Static<(typeof resultSchemas)[Name]> };
