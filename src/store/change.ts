import type { Instant } from '../base/index.ts';
import type { HostClaim, NetworkClaim, NodeId, Task, TaskId } from '../model/index.ts';
import type { TableName, Tables, WritableTable } from './tables.ts';

/**
 * The maximum number of objects that one transaction writes, as in SwarmKit. It bounds the work lost to a conflict and
 * keeps each apply step short.
 */
export const MAX_CHANGES = 200;

/**
 * A write to the store. A `put` replaces the whole object. The store sets these fields when it applies the entry, and
 * ignores the proposer's values:
 * - `Internal.Revision` becomes the entry's index.
 * - `Version.Index` and `UpdatedAt` become the entry's index and time of day if the object is new or `newVersion` is
 *   set.
 * - `CreatedAt` is set when the object is created.
 *
 * A service's `Internal.SpecVersion` identifies a template, which is a pair of `Spec.TaskTemplate` and
 * `Spec.EndpointSpec`. On creation and on a put with `newVersion`, the store compares that pair by value:
 * - If it equals the current template, `SpecVersion` is unchanged. Changes to labels, replicas and update settings
 *   therefore make no task dirty.
 * - If it equals the template of `PreviousSpecVersion` (a rollback), `SpecVersion` reverts to that version, whose tasks
 *   are clean again. The service records the entry's index as the time of the rollback.
 * - Otherwise, a new template is written, and `SpecVersion` becomes the entry's index.
 *
 * A template's pair never changes. The current template also carries the service's name, labels and credentials for
 * future tasks, and changing only those rewrites the template under the same key.
 *
 * Two specs also have different templates if their `Internal.Image` calls for different images. A put without
 * `newVersion` may replace an image in the state `resolving` with its outcome, which the waiting templates then receive.
 * It may also list the images of the service's digest, which its current template then receives.
 *
 * `Internal.PreviousSpecVersion` identifies the template that matches `PreviousSpec`, and is absent if there is none. A
 * put without `newVersion` keeps both versions and must not change `Spec` or `PreviousSpec`, except for the replica count
 * of an autoscaled service. A template is removed once no service or task references it.
 */
export type Change = ObjectChange | Assign;

/** A write of one object. */
export type ObjectChange = AnyPut | Remove;

export type AnyPut = { readonly [T in WritableTable]: Put<T> }[WritableTable];

export interface Put<T extends WritableTable> {
  readonly kind: 'put';
  readonly table: T;
  readonly object: Tables[T];
  /** Sets `Version.Index` and `UpdatedAt` from this entry. Used when a client's spec is accepted. */
  readonly newVersion?: true;
}

/** Removes an object. Removing a missing object has no effect. */
export interface Remove {
  readonly kind: 'remove';
  readonly table: WritableTable;
  readonly id: string;
}

/**
 * Assigns pending tasks to nodes. The scheduler writes thousands of assignments, so this form avoids putting whole
 * tasks or one transaction per task in the Raft log (see the `scheduler` benchmark).
 *
 * It has implicit preconditions: each task must have the given revision, and its node must exist. Applying it sets each
 * task's `NodeID`, `Internal.AppliedAt` and `Status` (state `assigned`, with this message and time and no error).
 */
export interface Assign {
  readonly kind: 'assign';
  readonly table: 'task';
  readonly message: string;
  /** The store time of the scheduling decision. */
  readonly at: Instant;
  readonly placements: readonly TaskPlacement[];
}

export interface TaskPlacement {
  readonly taskId: TaskId;
  /** The task's `Internal.Revision` when the scheduler read it. */
  readonly revision: number;
  readonly nodeId: NodeId;
  /** The task as the scheduler read it, for use before the commit. It is not written to the Raft log. */
  readonly task?: Task;
}

/** The fields of a task that change during its life. */
export const patchableFields = ['NodeID', 'Status', 'DesiredState', 'NetworksAttachments', 'Internal'] as const;

/**
 * A put of a task that holds only the changed fields. It exists only in the Raft log: writers build puts,
 * and the proposer shortens them with `withTaskPatches`. It has the implicit precondition that the task has this revision.
 */
export interface TaskPatch {
  readonly kind: 'patch';
  readonly table: 'task';
  readonly id: TaskId;
  readonly revision: number;
  readonly fields: Partial<Pick<Task, (typeof patchableFields)[number]>>;
}

export type LoggedChange = Change | TaskPatch;

/** Returns the number of objects that a transaction writes. */
export function sizeOf({ changes }: LoggedTransaction): number {
  let size = changes.length;
  for (const change of changes) if (change.kind === 'assign') size += change.placements.length - 1;
  return size;
}

/** The tables whose objects a service spec can reference. */
export const usedTables = ['secret', 'config', 'network'] as const;
export type UsedTable = (typeof usedTables)[number];

/** A condition that must be true when a transaction is applied. Otherwise, none of its changes take effect. */
export type Precondition =
  /** The object exists and has this `Internal.Revision`, so it has not changed since the proposer read it. */
  | { readonly kind: 'revision'; readonly table: TableName; readonly id: string; readonly revision: number }
  /** The object exists and has this client-visible `Version.Index`. */
  | { readonly kind: 'version'; readonly table: TableName; readonly id: string; readonly index: number }
  | { readonly kind: 'exists'; readonly table: TableName; readonly id: string }
  | { readonly kind: 'absent'; readonly table: TableName; readonly id: string }
  /** No object in the table other than `exceptId` has this name, ignoring case. */
  | { readonly kind: 'nameFree'; readonly table: TableName; readonly name: string; readonly exceptId?: string }
  /** No service's current spec references the object. */
  | { readonly kind: 'unused'; readonly table: UsedTable; readonly id: string }
  /** No service but `exceptId` publishes the port (see `portKey`), unless both use host mode. */
  | {
      readonly kind: 'portFree';
      readonly table: 'service';
      readonly port: string;
      readonly mode: 'ingress' | 'host';
      readonly exceptId?: string;
    }
  /** No service but `exceptId` has an HTTP route that conflicts with this claim. */
  | ({
      readonly kind: 'hostFree';
      readonly table: 'service';
      readonly exceptId?: string;
      readonly ignoresPreviews?: true;
    } & HostClaim)
  /** No volume operation has one of these keys in the index `lock`. */
  | { readonly kind: 'locksFree'; readonly table: 'volumeOperation'; readonly locks: readonly string[] }
  /** No network conflicts with this claim. The check scans all networks. */
  | ({ readonly kind: 'networkFree'; readonly table: 'network' } & NetworkClaim);

/** Changes that are applied atomically. */
export interface Transaction {
  readonly preconditions: readonly Precondition[];
  readonly changes: readonly Change[];
}

/** A transaction as the Raft log holds it. */
export interface LoggedTransaction {
  readonly preconditions: readonly Precondition[];
  readonly changes: readonly LoggedChange[];
}

/** The result of a transaction: applied, or the first precondition that failed. */
export type Outcome =
  | { readonly applied: true; readonly index: number }
  | { readonly applied: false; readonly failed: Precondition; readonly index: number };

/** One Raft log entry. Its transactions, from any callers, apply in order and see the effects of earlier ones. */
export interface Entry {
  /** The format version of the entry. */
  readonly version: 1;
  /** The cluster epoch, which a restore or force-new-cluster increments. */
  readonly epoch: number;
  /** The store time that the leader proposed, in milliseconds. Applying an entry never moves store time backward. */
  readonly storeTime: number;
  readonly transactions: readonly LoggedTransaction[];
}

/** An object before and after a change. A created object has no `before`, and a removed object has no `after`. */
export type Changed = {
  readonly [T in TableName]: {
    readonly table: T;
    readonly id: string;
    readonly before?: Tables[T];
    readonly after?: Tables[T];
  };
}[TableName];

/** All changes that one entry made, in order and including templates. Watchers receive commits in log order. */
export interface Commit {
  readonly index: number;
  /** The store's index before the entry, from which a listener detects that it missed commits. Absent if staged. */
  readonly previousIndex?: number;
  readonly storeTime: number;
  /** The time of day minus `storeTime`, unless that is zero. */
  readonly clockOffsetMs?: number;
  readonly changes: readonly Changed[];
}
