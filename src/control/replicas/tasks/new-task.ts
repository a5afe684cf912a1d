import type { Instant } from '../../../base/index.ts';
import {
  type DesiredState,
  declaresSoleWriter,
  isExclusive,
  isJob,
  type Node,
  type NodeId,
  newId,
  runOfSlot,
  type Service,
  specVersionOfSlot,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import { type Change, MAX_CHANGES, type Transaction } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import type { SlotRef } from './slot.ts';
import { specUnchanged, timestampOf } from './write.ts';

/** Delays the start of a replacement task. The task waits on its node, prepared, in desired state `ready`. */
export interface StartDelay {
  readonly startAt: Instant;
  readonly startAfter?: TaskId | undefined;
  readonly startBy?: Instant | undefined;
}

export interface NewTask {
  readonly slotRef: SlotRef;
  /** Without a start delay, the task starts immediately. */
  readonly startDelay?: StartDelay | undefined;
  /** True if a rolling update created the task, in which case its failure counts against the update. */
  readonly byUpdate?: boolean;
  /** True if the task uses up a restart attempt. */
  readonly isRestart?: boolean;
  /** The node that a rebalancing has chosen for the task, or that is prepared for it. */
  readonly moveTo?: NodeId | undefined;
}

/** Returns the desired state of a task whose start delay is over: `complete` for jobs and `running` otherwise. */
export function desiredStateAfterStart(service: Service): DesiredState {
  return isJob(service.Spec) ? 'complete' : 'running';
}

/** Creates the task of a global service or global job on the given node. */
export function createOnNode(
  service: Service,
  { ID: id }: Node,
  startDelay: StartDelay | undefined,
  context: LoopContext,
): Transaction {
  const slotRef: SlotRef = { kind: 'node', nodeId: id };
  return {
    preconditions: [specUnchanged(service), { kind: 'exists', table: 'node', id }],
    changes: [createTask(service, { slotRef, startDelay }, context)],
  };
}

/** Transactions shrink for every multiple of this many networks, because each attachment adds up to 130 bytes. */
const NETWORKS_PER_BATCH_STEP = 25;

/** Splits task creations into independent transactions that each fit in a Raft entry once addresses are allocated. */
export function batchCreations(service: Service, creations: readonly Change[]): readonly Transaction[] {
  const networks = service.Spec.TaskTemplate?.Networks?.length ?? 0;
  const size = Math.max(1, Math.floor(MAX_CHANGES / (1 + Math.floor(networks / NETWORKS_PER_BATCH_STEP))));
  const transactions: Transaction[] = [];
  for (let offset = 0; offset < creations.length; offset += size)
    transactions.push({ preconditions: [specUnchanged(service)], changes: creations.slice(offset, offset + size) });
  return transactions;
}

/** Returns the change that creates a task from the spec that its slot must run. A global task already has its node. */
export function createTask(
  service: Service,
  { slotRef, startDelay: requestedDelay, byUpdate, isRestart, moveTo }: NewTask,
  context: LoopContext,
): Extract<Change, { kind: 'put'; table: 'task' }> {
  const timestamp = timestampOf(context);
  // Only the restart loop starts a fenced task, whichever loop has created it.
  const isFenced = isExclusive(service.Spec.Labels) || declaresSoleWriter(service.Spec);
  const startDelay = requestedDelay ?? (isFenced ? { startAt: context.now } : undefined);
  // Only its client starts a one-off task, so no replacement can run the command a second time.
  const waits = startDelay !== undefined || service.Internal.Run !== undefined;
  const desired: DesiredState = waits ? 'ready' : desiredStateAfterStart(service);
  const Slot = slotRef.kind === 'slot' ? slotRef.slot : 0;
  const run = service.Internal.Cron && runOfSlot(service.Internal.Cron, Slot);
  const JobIteration = run === undefined ? service.JobStatus?.JobIteration : { Index: run.Number };
  const task: Task = {
    ID: newId(context.random) as TaskId,
    Version: { Index: 0 },
    CreatedAt: timestamp,
    UpdatedAt: timestamp,
    ServiceID: service.ID,
    Slot,
    ...(slotRef.kind === 'node' ? { NodeID: slotRef.nodeId } : {}),
    Status: { Timestamp: timestamp, State: 'new', Message: 'created' },
    DesiredState: desired,
    ...(JobIteration === undefined ? {} : { JobIteration }),
    Internal: {
      Revision: 0,
      SpecVersion: specVersionOfSlot(service, Slot),
      AppliedAt: context.now,
      ...(startDelay === undefined ? {} : { StartAt: startDelay.startAt }),
      ...(startDelay?.startAfter === undefined ? {} : { StartAfter: startDelay.startAfter }),
      ...(startDelay?.startBy === undefined ? {} : { StartBy: startDelay.startBy }),
      ...(byUpdate === true ? { ByUpdate: true } : {}),
      ...(isRestart === true ? { IsRestart: true } : {}),
      ...(moveTo === undefined || slotRef.kind === 'node' ? {} : { MoveTo: moveTo }),
      ...(byUpdate === true || isRestart === true ? { CreatedAt: context.now } : {}),
      ...(service.JobStatus !== undefined && slotRef.kind === 'slot' ? { HasSlot: true } : {}),
    },
  };
  return { kind: 'put', table: 'task', object: task };
}
