import { type Feature, type FeatureLevel, LEVEL_0_2, LEVEL_0_3, LEVEL_0_4 } from '../cluster/feature-level.ts';
import type { Task, TaskInternal, TaskStatus } from './task.ts';

/*
 * The feature level of each field of a task. To save memory, the store rebuilds a task from the fields that it knows.
 * An older manager therefore drops a newer field, and its state would differ from that of the other managers.
 */

type FieldLevels<T> = Readonly<Record<keyof T, FeatureLevel>>;

const taskLevels: FieldLevels<Task> = {
  ID: LEVEL_0_2,
  Version: LEVEL_0_2,
  CreatedAt: LEVEL_0_2,
  UpdatedAt: LEVEL_0_2,
  Name: LEVEL_0_2,
  Labels: LEVEL_0_2,
  ServiceID: LEVEL_0_2,
  Slot: LEVEL_0_2,
  NodeID: LEVEL_0_2,
  Status: LEVEL_0_2,
  DesiredState: LEVEL_0_2,
  NetworksAttachments: LEVEL_0_2,
  GenericResources: LEVEL_0_2,
  JobIteration: LEVEL_0_2,
  Internal: LEVEL_0_2,
};

const statusLevels: FieldLevels<TaskStatus> = {
  Timestamp: LEVEL_0_2,
  State: LEVEL_0_2,
  Message: LEVEL_0_2,
  Err: LEVEL_0_2,
  ContainerStatus: LEVEL_0_2,
  PortStatus: LEVEL_0_2,
  IsFailing: LEVEL_0_2,
  Probes: LEVEL_0_3,
  // These may be proposed at any level. Below that of 0.4, the store drops them, exactly as an older manager does.
  Reason: LEVEL_0_2,
  ErrReason: LEVEL_0_2,
};

const internalLevels: FieldLevels<TaskInternal> = {
  Revision: LEVEL_0_2,
  SpecVersion: LEVEL_0_2,
  AppliedAt: LEVEL_0_2,
  RanSince: LEVEL_0_2,
  FirstUnreadyAt: LEVEL_0_3,
  LastUnreadyAt: LEVEL_0_4,
  ReadyAgainAt: LEVEL_0_3,
  IsPrimary: LEVEL_0_4,
  StartAt: LEVEL_0_2,
  StartAfter: LEVEL_0_2,
  StartBy: LEVEL_0_2,
  HasSlot: LEVEL_0_2,
  LeaveBy: LEVEL_0_2,
  MoveTo: LEVEL_0_3,
  Attachment: LEVEL_0_2,
  ByUpdate: LEVEL_0_2,
  IsRestart: LEVEL_0_2,
  CreatedAt: LEVEL_0_2,
  VolumeNotice: LEVEL_0_2,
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
    if (level > LEVEL_0_2 && object[field] !== undefined) yield { name: `the task field ${path}${field}`, level };
  }
}
