import type { Instant } from '../base/index.ts';
import type { NodeId, Task, TaskId } from '../model/index.ts';
import type { TableName, Tables, WritableTable } from './tables.ts';

/**
 * Most objects that one transaction writes, as in Swarm: a conflict drops no more than that, and an apply step stays short. Larger
 * work is split by `splitTransaction`.
 */
export const MAX_CHANGES = 200;

/**
 * One object write. `put` replaces the whole object. Apply alone stamps it: `Internal.Revision` with the entry's log index; where
 * the object is new or `newVersion` is set (a client's spec was accepted), `Version.Index` with the same and `UpdatedAt` with store
 * time; `CreatedAt` at its creation. What the object carries in these fields is ignored.
 *
 * Services, besides: `Internal.SpecVersion` names a template, that is one pair of `Spec.TaskTemplate` and `Spec.EndpointSpec`. Apply
 * alone chooses it, on creation and on a put with `newVersion`, by comparing that pair by value:
 * - equal to the current template's: `SpecVersion` stays. Labels, replicas and update settings make no task dirty;
 * - else equal to the template of `PreviousSpecVersion` (a rollback): `SpecVersion` is that one again, `SpecBackAt` this index, and its tasks are clean;
 * - else a new template is written and `SpecVersion` is the entry's log index.
 * The pair never changes under its key. The service's name, labels and credentials stand in the current template too, for the tasks
 * that are to come: an accepted spec that changes only these rewrites that row and leaves its key.
 * `Internal.PreviousSpecVersion` is chosen with it: absent without a `PreviousSpec`, else the one of the service's two templates that
 * has the pair of `PreviousSpec`. A put without `newVersion` keeps both versions and must not change `Spec` or `PreviousSpec`.
 * A template is removed with the last service and task that name it.
 */
export type Change = ObjectChange | Assign;

/** A write of one object. */
export type ObjectChange = AnyPut | Remove;

export type AnyPut = { readonly [T in WritableTable]: Put<T> }[WritableTable];

export interface Put<T extends WritableTable> {
  readonly kind: 'put';
  readonly table: T;
  readonly object: Tables[T];
  /** Moves `Version.Index`, and `UpdatedAt`, to this entry. */
  readonly newVersion?: true;
}

/** Removing what is not there changes nothing. */
export interface Remove {
  readonly kind: 'remove';
  readonly table: WritableTable;
  readonly id: string;
}

/**
 * Puts pending tasks on nodes, all in the same words: what a scheduler writes by the thousand takes neither whole objects in the log
 * nor a transaction each (bench `scheduler`). It brings its preconditions with it: each task has the revision that is named, and its
 * node exists. Of each task apply sets `NodeID`, `Status` (state `assigned`, this message and time, no error) and
 * `Internal.AppliedAt`.
 */
export interface Assign {
  readonly kind: 'assign';
  readonly table: 'task';
  readonly message: string;
  /** Store time of the decision. */
  readonly at: Instant;
  readonly places: readonly AssignedPlace[];
}

export interface AssignedPlace {
  readonly taskId: TaskId;
  /** `Internal.Revision` of the task as it was read. */
  readonly revision: number;
  readonly nodeId: NodeId;
  /** The task as it was read, for those who act on the decision before it is committed. Not in the log. */
  readonly task?: Task;
}

/** How many objects a transaction writes. */
export function sizeOf({ changes }: Transaction): number {
  let size = changes.length;
  for (const change of changes) if (change.kind === 'assign') size += change.places.length - 1;
  return size;
}

/** The tables whose objects a service spec can reference. */
export const usedTables = ['secret', 'config', 'network'] as const;
export type UsedTable = (typeof usedTables)[number];

/** What must hold, at the transaction's place in the log, for its changes to be applied. */
export type Precondition =
  /** The object exists and its `Internal.Revision` is this one: nobody wrote it since the proposer read it. */
  | { readonly kind: 'revision'; readonly table: TableName; readonly id: string; readonly revision: number }
  /** The object exists and its client-visible `Version.Index` is this one. */
  | { readonly kind: 'version'; readonly table: TableName; readonly id: string; readonly index: number }
  | { readonly kind: 'exists'; readonly table: TableName; readonly id: string }
  | { readonly kind: 'absent'; readonly table: TableName; readonly id: string }
  /** No object of the table has this name (compared without case), but the one with `exceptId`. */
  | { readonly kind: 'nameFree'; readonly table: TableName; readonly name: string; readonly exceptId?: string }
  /** No service's current spec names the object. */
  | { readonly kind: 'unused'; readonly table: UsedTable; readonly id: string }
  /** No service but `exceptId` publishes the port (`portKey`) so that the two would clash: on nodes alone never does with on nodes alone. */
  | {
      readonly kind: 'portFree';
      readonly table: 'service';
      readonly port: string;
      readonly mode: 'ingress' | 'host';
      readonly exceptId?: string;
    };

/** Changes that are applied together or not at all. */
export interface Transaction {
  readonly preconditions: readonly Precondition[];
  readonly changes: readonly Change[];
}

/** What became of a transaction: applied, or the first precondition that did not hold. */
export type Outcome =
  | { readonly applied: true; readonly index: number }
  | { readonly applied: false; readonly failed: Precondition; readonly index: number };

/** One entry of the log: transactions of many callers, applied in order, each on what those before it left. */
export interface Entry {
  /** Format version of the entry, 1. */
  readonly version: 1;
  /** Epoch of the cluster; raised by restore and force-new-cluster. */
  readonly epoch: number;
  /** Store time in ms as the leader proposed it; apply never lets it go back. */
  readonly storeTime: number;
  readonly transactions: readonly Transaction[];
}

/** One object as it was and is now; a created one has no `before`, a removed one no `after`. */
export type Changed = {
  readonly [T in TableName]: {
    readonly table: T;
    readonly id: string;
    readonly before?: Tables[T];
    readonly after?: Tables[T];
  };
}[TableName];

/** Everything that one entry changed, in order, templates too. Watchers get these in log order. */
export interface Commit {
  readonly index: number;
  readonly storeTime: number;
  readonly changes: readonly Changed[];
}
