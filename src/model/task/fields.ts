import { type Feature, type FeatureLevel, LEVEL_0_5, LEVEL_0_6 } from '../cluster/feature-level.ts';
import type { Task, TaskInternal, TaskStatus } from './task.ts';

/*
 * The feature level of each field of a task. To save memory, the store rebuilds a task from the fields that it knows.
 * An older manager therefore drops a newer field, and its state would differ from that of the other managers.
 */

type FieldLevels<T> = Readonly<Record<keyof T, FeatureLevel>>;

const taskLevels: FieldLevels<Task> = {
  ID: LEVEL_0_5,
  Version: LEVEL_0_5,
  CreatedAt: LEVEL_0_5,
  UpdatedAt: LEVEL_0_5,
  Name: LEVEL_0_5,
  Labels: LEVEL_0_5,
  ServiceID: LEVEL_0_5,
  Slot: LEVEL_0_5,
  NodeID: LEVEL_0_5,
  Status: LEVEL_0_5,
  DesiredState: LEVEL_0_5,
  NetworksAttachments: LEVEL_0_5,
  GenericResources: LEVEL_0_5,
  JobIteration: LEVEL_0_5,
  Internal: LEVEL_0_5,
};

const statusLevels: FieldLevels<TaskStatus> = {
  Timestamp: LEVEL_0_5,
  State: LEVEL_0_5,
  Message: LEVEL_0_5,
  Err: LEVEL_0_5,
  ContainerStatus: LEVEL_0_5,
  PortStatus: LEVEL_0_5,
  IsFailing: LEVEL_0_5,
  Probes: LEVEL_0_5,
  Reason: LEVEL_0_5,
  ErrReason: LEVEL_0_5,
};

const internalLevels: FieldLevels<TaskInternal> = {
  Revision: LEVEL_0_5,
  SpecVersion: LEVEL_0_5,
  AppliedAt: LEVEL_0_5,
  RanSince: LEVEL_0_5,
  FirstUnreadyAt: LEVEL_0_5,
  LastUnreadyAt: LEVEL_0_5,
  ReadyAgainAt: LEVEL_0_5,
  IsPrimary: LEVEL_0_5,
  StartAt: LEVEL_0_5,
  StartAfter: LEVEL_0_5,
  StartBy: LEVEL_0_5,
  HasSlot: LEVEL_0_5,
  LeaveBy: LEVEL_0_5,
  StoppingSince: LEVEL_0_5,
  MoveTo: LEVEL_0_5,
  Attachment: LEVEL_0_5,
  ByUpdate: LEVEL_0_5,
  IsRestart: LEVEL_0_5,
  CreatedAt: LEVEL_0_5,
  VolumeNotice: LEVEL_0_5,
  Volumes: LEVEL_0_5,
  Hostname: LEVEL_0_6,
  LeaseGrant: LEVEL_0_6,
  HasStandby: LEVEL_0_6,
};

/** Yields the fields of a task that are newer than the task kind itself. */
export function* taskFeatures(task: Task): Generator<Feature> {
  yield* newerFields('', task, taskLevels);
  yield* newerFields('Status.', task.Status, statusLevels);
  yield* newerFields('Internal.', task.Internal, internalLevels);
}

function* newerFields<T>(path: string, object: T, levels: FieldLevels<T>): Generator<Feature> {
  for (const field in object) {
    const level = levels[field];
    if (level > LEVEL_0_5 && object[field] !== undefined) yield { name: `the task field ${path}${field}`, level };
  }
}
