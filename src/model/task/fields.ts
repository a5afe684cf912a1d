import { type Feature, type FeatureLevel, LEVEL_0_4, LEVEL_0_5 } from '../cluster/feature-level.ts';
import type { Task, TaskInternal, TaskStatus } from './task.ts';

/*
 * The feature level of each field of a task. To save memory, the store rebuilds a task from the fields that it knows.
 * An older manager therefore drops a newer field, and its state would differ from that of the other managers.
 */

type FieldLevels<T> = Readonly<Record<keyof T, FeatureLevel>>;

const taskLevels: FieldLevels<Task> = {
  ID: LEVEL_0_4,
  Version: LEVEL_0_4,
  CreatedAt: LEVEL_0_4,
  UpdatedAt: LEVEL_0_4,
  Name: LEVEL_0_4,
  Labels: LEVEL_0_4,
  ServiceID: LEVEL_0_4,
  Slot: LEVEL_0_4,
  NodeID: LEVEL_0_4,
  Status: LEVEL_0_4,
  DesiredState: LEVEL_0_4,
  NetworksAttachments: LEVEL_0_4,
  GenericResources: LEVEL_0_4,
  JobIteration: LEVEL_0_4,
  Internal: LEVEL_0_4,
};

const statusLevels: FieldLevels<TaskStatus> = {
  Timestamp: LEVEL_0_4,
  State: LEVEL_0_4,
  Message: LEVEL_0_4,
  Err: LEVEL_0_4,
  ContainerStatus: LEVEL_0_4,
  PortStatus: LEVEL_0_4,
  IsFailing: LEVEL_0_4,
  Probes: LEVEL_0_4,
  Reason: LEVEL_0_4,
  ErrReason: LEVEL_0_4,
};

const internalLevels: FieldLevels<TaskInternal> = {
  Revision: LEVEL_0_4,
  SpecVersion: LEVEL_0_4,
  AppliedAt: LEVEL_0_4,
  RanSince: LEVEL_0_4,
  FirstUnreadyAt: LEVEL_0_4,
  LastUnreadyAt: LEVEL_0_4,
  ReadyAgainAt: LEVEL_0_4,
  IsPrimary: LEVEL_0_4,
  StartAt: LEVEL_0_4,
  StartAfter: LEVEL_0_4,
  StartBy: LEVEL_0_4,
  HasSlot: LEVEL_0_4,
  LeaveBy: LEVEL_0_4,
  StoppingSince: LEVEL_0_5,
  MoveTo: LEVEL_0_4,
  Attachment: LEVEL_0_4,
  ByUpdate: LEVEL_0_4,
  IsRestart: LEVEL_0_4,
  CreatedAt: LEVEL_0_4,
  VolumeNotice: LEVEL_0_4,
  Volumes: LEVEL_0_4,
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
    if (level > LEVEL_0_4 && object[field] !== undefined) yield { name: `the task field ${path}${field}`, level };
  }
}
