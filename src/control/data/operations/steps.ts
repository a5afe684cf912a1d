import type { Node, Service, VolumeOperation } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import type { Warning } from '../../runtime/write-context.ts';

export type Status = VolumeOperation['Status'];

export interface OperationPlan {
  readonly spec: VolumeOperation['Spec'];
  /** The target. */
  readonly node: Node;
  /** The services that the operation affects, or that prevent it. The one that loads a dump is first. */
  readonly services: readonly Service[];
  readonly warnings: readonly Warning[];
  /** Why it cannot be done. Like the warnings, this can name any of `services`, so authorize the user before showing it. */
  readonly rejection?: string | undefined;
}

/** An operation with the results of its earlier phases. */
export type StepInput = Pick<VolumeOperation, 'ID' | 'Spec'> &
  Required<Pick<Status, 'TotalBytes' | 'Receipts' | 'KeptVolumes' | 'ContainerID'>>;

/** What a step adds to the status. A step has a refusal only if it has changed nothing. */
export type StepResult = Pick<Status, 'TotalBytes' | 'Receipts' | 'KeptVolumes' | 'UndoSnapshots' | 'CopiedAt'> & {
  readonly refusal?: string;
};

type Step = (input: StepInput, signal: AbortSignal) => Promise<StepResult | undefined>;

/** The I/O of volume operations. Each step is safe to repeat, and none changes the source. */
export interface VolumeOperationIo {
  /** Has the target get the images, and brings the staged volumes close to the ones in use. Returns `TotalBytes`. */
  copy: Step;
  /** Makes the staged volumes equal to the unused source, verifies that, and syncs them. Returns `Receipts`. */
  finish: Step;
  /** Like `copy`, for a move to the standby. It runs a sync. */
  catchUp: Step;
  /** Like `finish`, for a move to the standby. It syncs the unused source, and stages that copy. Returns `Receipts`. */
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
  /** Gives the staged volumes their real names. Returns `KeptVolumes` or `refusal`. If it rejects, the outcome is unknown. */
  swap: Step;
  /** Commits `loadStart`, and then passes the dump to the restore command. */
  load: Step;
  /** Undoes the swap. */
  revert: Step;
  /** Deletes the staged volumes. */
  discard: Step;
}

/** How a phase ends. `writes` are committed together with the change of the phase. */
export type Verdict =
  | { readonly state: 'settled'; readonly status?: Partial<Status>; readonly writes?: readonly Transaction[] }
  | { readonly state: 'waiting' }
  | { readonly state: 'failed'; readonly reason: string }
  /** No task has used the new data, so the operation ends with the previous data, whatever its phase is. */
  | { readonly state: 'aborted'; readonly reason: string; readonly writes?: readonly Transaction[] };
