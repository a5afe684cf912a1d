import type { Task, TaskInternal } from '../model/index.ts';

/** The fields of a task that a write may change. */
interface MutableFields {
  readonly Version: Task['Version'];
  readonly UpdatedAt: Task['UpdatedAt'];
  readonly NodeID: Task['NodeID'] | undefined;
  readonly Status: Task['Status'];
  readonly DesiredState: Task['DesiredState'];
  readonly NetworksAttachments: Task['NetworksAttachments'] | undefined;
  readonly Internal: TaskInternal;
}

/** The fields of a task that never change after creation. */
type Identity = Pick<Task, 'ID' | 'CreatedAt' | 'ServiceID'>;

/**
 * Builds a task from these fields and the remaining fields of `task`, using one of four fixed V8 object shapes. A task
 * built with spreads takes 40 bytes more, and code that sees dozens of shapes is slow. This is a hot path, measured by
 * the `scheduler` and `memory` benchmarks.
 */
export function taskRow(task: Task, identity: Identity, fields: MutableFields): Task {
  const row = withFixedShape(task.Slot, identity, fields);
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

function withFixedShape(Slot: number, { ID, CreatedAt, ServiceID }: Identity, fields: MutableFields): Task {
  const { Version, UpdatedAt, NodeID, Status, DesiredState, NetworksAttachments, Internal } = fields;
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

/** Returns a task's `Internal` field with a new revision and `AppliedAt`. Most tasks get a fixed object shape. */
export function internalRow(internal: TaskInternal, Revision: number, AppliedAt: number): TaskInternal {
  const { SpecVersion, RanSince, StartAt, StartAfter, StartBy, HasSlot, LeaveBy, ByUpdate, Attachment } = internal;
  const deadline = StartAt ?? StartAfter ?? StartBy ?? LeaveBy ?? internal.StoppingSince;
  const origin = ByUpdate ?? internal.IsRestart ?? internal.CreatedAt ?? internal.MoveTo;
  const readiness = internal.FirstUnreadyAt ?? internal.LastUnreadyAt ?? internal.ReadyAgainAt ?? internal.IsPrimary;
  const data = internal.VolumeNotice ?? internal.Volumes ?? internal.Hostname;
  const failover = internal.LeaseGrant ?? internal.HasStandby;
  const replacement = internal.Preparation ?? internal.IsPlanned ?? internal.AwaitsCallers;
  if ((deadline ?? origin ?? readiness ?? HasSlot ?? Attachment ?? data ?? failover ?? replacement) !== undefined)
    return { ...internal, Revision, AppliedAt };
  return RanSince === undefined ? { Revision, SpecVersion, AppliedAt } : { Revision, SpecVersion, AppliedAt, RanSince };
}
