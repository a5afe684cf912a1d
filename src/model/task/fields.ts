import type { Feature, FeatureLevel } from '../cluster/feature-level.ts';
import type { Task, TaskInternal, TaskStatus } from './task.ts';

/*
 * The fields of a task that the previous release lacks. To save memory, the store rebuilds a task from the fields that it
 * knows. An older manager therefore drops a newer field, and its state would differ from that of the other managers.
 */

type FieldLevels<T> = Readonly<Partial<Record<keyof T, FeatureLevel>>>;

const taskLevels: FieldLevels<Task> = {};

const statusLevels: FieldLevels<TaskStatus> = {};

const internalLevels: FieldLevels<TaskInternal> = {};

/** Yields the fields of a task that need a feature level. */
export function* taskFeatures(task: Task): Generator<Feature> {
  yield* newerFields('', task, taskLevels);
  yield* newerFields('Status.', task.Status, statusLevels);
  yield* newerFields('Internal.', task.Internal, internalLevels);
}

function* newerFields<T>(path: string, object: T, levels: FieldLevels<T>): Generator<Feature> {
  for (const field in object) {
    const level = levels[field];
    if (level !== undefined && object[field] !== undefined) yield { name: `the task field ${path}${field}`, level };
  }
}
