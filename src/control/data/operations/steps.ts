/**
 * The types that connect the plans of volume operations, their phases and their I/O. A receipt identifies the staged
 * data that a node has prepared, so that the swap uses exactly that data.
 */
import type { Node, Service, VolumeOperation } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import type { Warning } from '../../runtime/write-context.ts';

export type Status = VolumeOperation['Status'];

export interface OperationPlan {
  readonly spec: VolumeOperation['Spec'];
  /** The node on which the operation puts the data. */
  readonly node: Node;
  /** The services that the operation affects, or that prevent it. The one that loads a dump is first. */
  readonly services: readonly Service[];
  readonly warnings: readonly Warning[];
  /**
   * Why the operation is impossible. Like the warnings, this can name any of `services`, so authorize the user before
   * showing it.
   */
  readonly rejection?: string | undefined;
}

/** An operation with the results of its earlier phases. */
export type StepInput = Pick<VolumeOperation, 'ID' | 'Spec'> &
  Required<Pick<Status, 'TotalBytes' | 'Receipts' | 'KeptVolumes' | 'ContainerID'>>;

/** What a step adds to the operation's status. A step may return a refusal only if it has changed nothing. */
export type StepResult = Pick<Status, 'TotalBytes' | 'Receipts' | 'KeptVolumes' | 'UndoSnapshots' | 'CopiedAt'> & {
  readonly refusal?: string;
};

type Step = (input: StepInput, signal: AbortSignal) => Promise<StepResult | undefined>;

/**
 * The I/O steps of volume operations. Each step is idempotent, and none changes the source. The steps first build
 * "staged" volumes under temporary names on the target, and `swap` then puts them in place.
 */
export interface VolumeOperationIo {
  /**
   * Pulls the images on the target, and copies the volumes into staged ones while the tasks still run. Returns
   * `TotalBytes`.
   */
  copy: Step;
  /**
   * Copies the last changes after the tasks have stopped, verifies the staged volumes, and flushes them to disk.
   * Returns `Receipts`.
   */
  finish: Step;
  /**
   * The first step of a move to the standby. Instead of copying the volumes, it runs an ordinary sync while the tasks
   * still run.
   */
  catchUp: Step;
  /**
   * The final step of a move to the standby. It runs a sync after the tasks have stopped, and stages that copy. Returns
   * `Receipts`.
   */
  sendLast: Step;
  /** Stages the copy that the target has as a standby, if it may be promoted. Returns `Receipts` and `CopiedAt`, or `refusal`. */
  promote: Step;
  /** Unpacks and verifies the snapshots on the target. Returns `Receipts`. */
  unpack: Step;
  /** Stages the data of local snapshots on the target. Returns `Receipts`. */
  clone: Step;
  /** Takes snapshots of the data that is about to be replaced. Returns `UndoSnapshots`, if the target can take them. */
  preserve: Step;
  /** Checks that the dump can be read, and stages empty volumes. Returns `Receipts`. */
  stageEmpty: Step;
  /**
   * Initializes a staged volume with the new image of a database, and loads only the schema while the old server still
   * runs. Returns `Receipts` and `TotalBytes`.
   */
  rehearseUpgrade: Step;
  /** Copies the data of the stopped database into that volume, and compares the two. */
  upgrade: Step;
  /** Gives the staged volumes their real names. Returns `KeptVolumes` or `refusal`. If it rejects, the outcome is unknown. */
  swap: Step;
  /**
   * Records in the store that the load has begun, so that it runs at most once, and then passes the dump to the restore
   * command.
   */
  load: Step;
  /** Gives a restored database the passwords that its variables have got since its data was saved. */
  setPasswords: Step;
  /** Rejects if the running database does not accept one of those. */
  checkLogins: Step;
  /** Undoes the swap. */
  revert: Step;
  /** Deletes the staged volumes. */
  discard: Step;
}

/** The outcome of a phase. `writes` are committed atomically with the change of the phase. */
export type Verdict =
  | { readonly state: 'settled'; readonly status?: Partial<Status>; readonly writes?: readonly Transaction[] }
  | { readonly state: 'waiting' }
  | { readonly state: 'failed'; readonly reason: string }
  /**
   * The operation is aborted and keeps the previous data, whatever its phase is. This is safe only if no task has used
   * the new data.
   */
  | { readonly state: 'aborted'; readonly reason: string; readonly writes?: readonly Transaction[] };
