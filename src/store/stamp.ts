import type { Instant } from '../base/index.ts';
import {
  type ContainerStatus,
  equalCanonical,
  type Service,
  type Task,
  type TaskStatus,
  type Timestamp,
  timestamp,
} from '../model/index.ts';
import type { AnyPut } from './change.ts';
import type { Contents } from './contents.ts';
import { flatString } from './strings.ts';
import { withStructuralSharing } from './structural-sharing.ts';
import type { Tables, WritableTable } from './tables.ts';
import { internalRow, taskRow } from './task-row.ts';
import { chooseTemplate } from './templates.ts';

/** The metadata that an entry sets on every object it writes. It is created once and shared by those objects. */
export interface Stamp {
  readonly index: number;
  readonly version: { readonly Index: number };
  readonly at: Timestamp;
  readonly storeTime: Instant;
}

export function createStamp(index: number, storeTime: Instant, clockOffsetMs: number): Stamp {
  return { index, version: { Index: index }, at: timestamp(storeTime + clockOffsetMs), storeTime };
}

/** Returns the object as it will be stored. See `Change` for the fields that are set. */
export function applyStamp(
  change: AnyPut,
  before: Tables[WritableTable] | undefined,
  stamp: Stamp,
): Tables[WritableTable] {
  // Structural sharing is too slow for a million tasks. `compactTask` shares their few reusable fields instead.
  const object = change.table === 'task' ? change.object : withStructuralSharing(change.object, before);
  const isNewVersion = before === undefined || change.newVersion === true;
  return {
    ...object,
    // The ID is looked up for each of the object's tasks, so it must be a flat string (see `flatString`). `compactTask`
    // handles task IDs.
    ID: change.table === 'task' ? object.ID : (before?.ID ?? flatString(object.ID)),
    Version: isNewVersion ? stamp.version : before.Version,
    CreatedAt: before === undefined ? stamp.at : before.CreatedAt,
    UpdatedAt: isNewVersion ? stamp.at : before.UpdatedAt,
    Internal: { ...object.Internal, Revision: stamp.index },
    // The cast is safe because the table-specific fields are spread from an object of that table.
  } as Tables[WritableTable];
}

/**
 * Returns the memory-efficient form in which a task is stored, which saves about 400 bytes per task.
 *
 * IDs, states and messages reuse strings that the store already has. Other strings are copied, so that they do not
 * retain the decoded entry. `AppliedAt` is capped at store time, because the proposer's clock may be ahead of the
 * leader's.
 */
export function compactTask(task: Task, before: Task | undefined, contents: Contents, storeTime: Instant): Task {
  const { Version, CreatedAt, UpdatedAt, Internal } = task;
  const identity = {
    ID: before?.ID ?? flatString(task.ID),
    CreatedAt,
    ServiceID: contents.rows.service.get(task.ServiceID)?.ID ?? flatString(task.ServiceID),
  };
  return taskRow(task, identity, {
    Version,
    UpdatedAt,
    NodeID:
      task.NodeID === undefined ? undefined : (contents.rows.node.get(task.NodeID)?.ID ?? flatString(task.NodeID)),
    Status: compactStatus(task.Status, before?.Status, contents),
    DesiredState: contents.strings.intern(task.DesiredState),
    NetworksAttachments: compactAttachments(task.NetworksAttachments, before?.NetworksAttachments, contents),
    Internal: internalRow(Internal, Internal.Revision, Math.min(Internal.AppliedAt, storeTime)),
  });
}

function compactStatus(status: TaskStatus, before: TaskStatus | undefined, { strings }: Contents): TaskStatus {
  const { Timestamp: at, Reason, Err, ErrReason, ContainerStatus: container, PortStatus, IsFailing, Probes } = status;
  const Timestamp = at === before?.Timestamp ? before.Timestamp : flatString(at);
  const State = strings.intern(status.State);
  const Message = strings.intern(status.Message);
  const optional = {
    ...(Err === undefined ? {} : { Err: flatString(Err) }),
    ...(Reason === undefined ? {} : { Reason: strings.intern(Reason) }),
    ...(ErrReason === undefined ? {} : { ErrReason: strings.intern(ErrReason) }),
    ...(PortStatus === undefined ? {} : { PortStatus }),
    ...(IsFailing === undefined ? {} : { IsFailing }),
    ...(Probes === undefined ? {} : { Probes }),
  };
  if (container === undefined) return { Timestamp, State, Message, ...optional };
  const ContainerStatus = compactContainerStatus(container, before?.ContainerStatus);
  if ((Reason ?? Err ?? ErrReason ?? PortStatus ?? IsFailing ?? Probes) === undefined)
    return { Timestamp, State, Message, ContainerStatus };
  return { Timestamp, State, Message, ContainerStatus, ...optional };
}

function compactContainerStatus(container: ContainerStatus, before: ContainerStatus | undefined): ContainerStatus {
  const ContainerID =
    container.ContainerID === before?.ContainerID ? before.ContainerID : flatString(container.ContainerID);
  return { ...container, ContainerID };
}

/** Reuses the stored attachments if they are equal, which they normally are for a task's whole life. */
function compactAttachments(
  attachments: Task['NetworksAttachments'],
  before: Task['NetworksAttachments'],
  contents: Contents,
): Task['NetworksAttachments'] {
  if (attachments === undefined) return undefined;
  if (before !== undefined && equalCanonical(before, attachments)) return before;
  return attachments.map(({ Network: id, Addresses }) => ({
    Network: contents.rows.network.get(id)?.ID ?? id,
    Addresses: Addresses.map(flatString),
  }));
}

/** Chooses the template for a newly accepted spec. Returns the updated service and the row to write, if any. */
export function withChosenTemplate(service: Service, before: Service | undefined, contents: Contents, index: number) {
  const versions = before === undefined ? [] : [before.Internal.SpecVersion, before.Internal.PreviousSpecVersion];
  const existing = versions
    .map((version) => (version === undefined ? undefined : contents.template(service.ID, version)))
    .filter((template) => template !== undefined);
  const { specVersion, previousSpecVersion, row } = chooseTemplate(service, existing, index);
  const changedAt = specVersion === index ? undefined : index;
  const SpecRestoredAt = specVersion === before?.Internal.SpecVersion ? before.Internal.SpecRestoredAt : changedAt;
  const chosen = { SpecVersion: specVersion, PreviousSpecVersion: previousSpecVersion, SpecRestoredAt };
  return { service: withSpecVersions(service, chosen), row };
}

interface SpecVersions {
  readonly SpecVersion: number;
  readonly PreviousSpecVersion?: number | undefined;
  readonly SpecRestoredAt?: number | undefined;
}

export function withSpecVersions(
  service: Service,
  { SpecVersion, PreviousSpecVersion, SpecRestoredAt }: SpecVersions,
): Service {
  const { PreviousSpecVersion: _previous, SpecRestoredAt: _restoredAt, ...rest } = service.Internal;
  const versions = {
    SpecVersion,
    ...(PreviousSpecVersion !== undefined && { PreviousSpecVersion }),
    ...(SpecRestoredAt !== undefined && { SpecRestoredAt }),
  };
  return { ...service, Internal: { ...rest, ...versions } };
}
