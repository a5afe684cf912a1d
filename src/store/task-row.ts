import type { Task, TaskInternal } from '../model/index.ts';

/** The fields of a task that a write may change. */
interface Written {
  readonly Version: Task['Version'];
  readonly UpdatedAt: Task['UpdatedAt'];
  readonly NodeID: Task['NodeID'] | undefined;
  readonly Status: Task['Status'];
  readonly DesiredState: Task['DesiredState'];
  readonly NetworksAttachments: Task['NetworksAttachments'] | undefined;
  readonly Internal: TaskInternal;
}

/** The fields of a task that stay as they were created. */
type Identity = Pick<Task, 'ID' | 'CreatedAt' | 'ServiceID'>;

/**
 * A task with these fields and all others of `task`, in one of four shapes that have room for no more: one that is put together by
 * spreads takes 40 bytes more, and code that meets dozens of shapes is slow. Hot path: bench `scheduler`, `memory`.
 */
export function taskRow(task: Task, identity: Identity, written: Written): Task {
  const row = inShape(task.Slot, identity, written);
  const { Name, Labels, GenericResources, JobIteration } = task;
  if ((Name ?? Labels ?? GenericResources ?? JobIteration) === undefined) return row;
  return {
    ...row,
    ...(Name === undefined ? {} : { Name }),
    ...(Labels === undefined ? {} : { Labels }),
    ...(GenericResources === undefined ? {} : { GenericResources }),
    ...(JobIteration === undefined ? {} : { JobIteration }),
  };
}

function inShape(Slot: number, { ID, CreatedAt, ServiceID }: Identity, written: Written): Task {
  const { Version, UpdatedAt, NodeID, Status, DesiredState, NetworksAttachments, Internal } = written;
  if (NodeID === undefined) {
    if (NetworksAttachments === undefined)
      return { ID, Version, CreatedAt, UpdatedAt, ServiceID, Slot, Status, DesiredState, Internal };
    return { ID, Version, CreatedAt, UpdatedAt, ServiceID, Slot, Status, DesiredState, NetworksAttachments, Internal };
  }
  if (NetworksAttachments === undefined)
    return { ID, Version, CreatedAt, UpdatedAt, ServiceID, Slot, NodeID, Status, DesiredState, Internal };
  return {
    ID,
    Version,
    CreatedAt,
    UpdatedAt,
    ServiceID,
    Slot,
    NodeID,
    Status,
    DesiredState,
    NetworksAttachments,
    Internal,
  };
}

/** The internal part of a task at another revision, its observed state reached at `AppliedAt`; of one shape for most tasks. */
export function internalRow(internal: TaskInternal, Revision: number, AppliedAt: number): TaskInternal {
  const { SpecVersion, RanSince, StartAt, StartAfter, StartBy, HasSlot, LeaveBy, ByUpdate, Attachment } = internal;
  if ((StartAt ?? StartAfter ?? StartBy ?? HasSlot ?? LeaveBy ?? ByUpdate ?? Attachment) !== undefined)
    return { ...internal, Revision, AppliedAt };
  return RanSince === undefined ? { Revision, SpecVersion, AppliedAt } : { Revision, SpecVersion, AppliedAt, RanSince };
}
