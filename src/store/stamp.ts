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
import { ownText } from './strings.ts';
import { withSharedParts } from './structural-sharing.ts';
import type { Tables, WritableTable } from './tables.ts';
import { internalRow, taskRow } from './task-row.ts';
import { chooseTemplate } from './templates.ts';

/** What one entry puts on everything it writes; made once, shared by all its objects. */
export interface Stamp {
  readonly index: number;
  readonly version: { readonly Index: number };
  readonly at: Timestamp;
  readonly storeTime: Instant;
}

export function stampOf(index: number, storeTime: Instant): Stamp {
  return { index, version: { Index: index }, at: timestamp(storeTime), storeTime };
}

/** The object as it will stand in the store. `Change` says what is set. */
export function stamped(
  change: AnyPut,
  before: Tables[WritableTable] | undefined,
  stamp: Stamp,
): Tables[WritableTable] {
  // A task's own parts are kept by `withSharedTexts`: they are few, and this is too slow for a million of them.
  const object = change.table === 'task' ? change.object : withSharedParts(change.object, before);
  const moves = before === undefined || change.newVersion === true;
  return {
    ...object,
    // Asked for with each of its tasks; see `ownText`. Tasks have theirs from `heldTask`.
    ID: change.table === 'task' ? object.ID : (before?.ID ?? ownText(object.ID)),
    Version: moves ? stamp.version : before.Version,
    CreatedAt: before === undefined ? stamp.at : before.CreatedAt,
    UpdatedAt: moves ? stamp.at : before.UpdatedAt,
    Internal: { ...object.Internal, Revision: stamp.index },
    // The fields that differ by table are spread from an object of that table.
  } as Tables[WritableTable];
}

/**
 * A task as the table holds it: its ids, states and message are the very texts that the store holds already, what it alone has is
 * kept apart from the entry that brought it. 400 bytes of a million times. Whoever proposed it may have been ahead of store time, of which
 * the leader alone decides.
 */
export function heldTask(task: Task, before: Task | undefined, contents: Contents, storeTime: Instant): Task {
  const { Version, CreatedAt, UpdatedAt, Internal } = task;
  const identity = {
    ID: before?.ID ?? ownText(task.ID),
    CreatedAt,
    ServiceID: contents.rows.service.get(task.ServiceID)?.ID ?? ownText(task.ServiceID),
  };
  return taskRow(task, identity, {
    Version,
    UpdatedAt,
    NodeID: task.NodeID === undefined ? undefined : (contents.rows.node.get(task.NodeID)?.ID ?? ownText(task.NodeID)),
    Status: heldStatus(task.Status, before?.Status, contents),
    DesiredState: contents.texts.of(task.DesiredState),
    NetworksAttachments: heldAttachments(task.NetworksAttachments, before?.NetworksAttachments, contents),
    Internal: internalRow(Internal, Internal.Revision, Math.min(Internal.AppliedAt, storeTime)),
  });
}

function heldStatus(status: TaskStatus, before: TaskStatus | undefined, { texts }: Contents): TaskStatus {
  const { Timestamp: at, Err, ContainerStatus: container, PortStatus, IsFailing } = status;
  const Timestamp = at === before?.Timestamp ? before.Timestamp : ownText(at);
  const State = texts.of(status.State);
  const Message = texts.of(status.Message);
  const more = {
    ...(Err === undefined ? {} : { Err: ownText(Err) }),
    ...(PortStatus === undefined ? {} : { PortStatus }),
    ...(IsFailing === undefined ? {} : { IsFailing }),
  };
  if (container === undefined) return { Timestamp, State, Message, ...more };
  const ContainerStatus = heldContainer(container, before?.ContainerStatus);
  if (Err === undefined && PortStatus === undefined && IsFailing === undefined)
    return { Timestamp, State, Message, ContainerStatus };
  return { Timestamp, State, Message, ContainerStatus, ...more };
}

function heldContainer(container: ContainerStatus, before: ContainerStatus | undefined): ContainerStatus {
  const ContainerID =
    container.ContainerID === before?.ContainerID ? before.ContainerID : ownText(container.ContainerID);
  return { ...container, ContainerID };
}

/** The attachments that the store holds already where they are the same, which they are from the first to the last write. */
function heldAttachments(
  attachments: Task['NetworksAttachments'],
  before: Task['NetworksAttachments'],
  contents: Contents,
): Task['NetworksAttachments'] {
  if (attachments === undefined) return undefined;
  if (before !== undefined && equalCanonical(before, attachments)) return before;
  return attachments.map(({ Network: id, Addresses }) => ({
    Network: contents.rows.network.get(id)?.ID ?? id,
    Addresses: Addresses.map(ownText),
  }));
}

/** A service with the spec versions that it had: nothing but an accepted spec moves them. */
export function withKeptVersions(service: Service, before: Service): Service {
  return withSpecVersions(service, before.Internal);
}

/** A service whose spec is accepted, with the template rows to be written beside it. */
export function withChosenTemplate(service: Service, before: Service | undefined, contents: Contents, index: number) {
  const versions = before === undefined ? [] : [before.Internal.SpecVersion, before.Internal.PreviousSpecVersion];
  const known = versions
    .map((version) => (version === undefined ? undefined : contents.template(service.ID, version)))
    .filter((template) => template !== undefined);
  const {
    specVersion: SpecVersion,
    previousSpecVersion: PreviousSpecVersion,
    row,
  } = chooseTemplate(service, known, index);
  const changedAt = SpecVersion === index ? undefined : index;
  const SpecBackAt = SpecVersion === before?.Internal.SpecVersion ? before.Internal.SpecBackAt : changedAt;
  return { service: withSpecVersions(service, { SpecVersion, PreviousSpecVersion, SpecBackAt }), row };
}

interface SpecVersions {
  readonly SpecVersion: number;
  readonly PreviousSpecVersion?: number | undefined;
  readonly SpecBackAt?: number | undefined;
}

function withSpecVersions(service: Service, { SpecVersion, PreviousSpecVersion, SpecBackAt }: SpecVersions): Service {
  const { PreviousSpecVersion: _previous, SpecBackAt: _back, ...rest } = service.Internal;
  const versions = {
    SpecVersion,
    ...(PreviousSpecVersion !== undefined && { PreviousSpecVersion }),
    ...(SpecBackAt !== undefined && { SpecBackAt }),
  };
  return { ...service, Internal: { ...rest, ...versions } };
}
