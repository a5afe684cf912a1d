import { isLive, newestOf } from '../../control/replicas/tasks/index.ts';
import type { Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { findObject } from './objects.ts';
import { tasksAt } from './task-names.ts';

/**
 * Finds a task like `findObject`. It also resolves `SERVICE.SLOT` and `SERVICE.NODE` to the newest task there, even if
 * that task has no container.
 */
export function findNewestTask(view: View, reference: string): Task {
  const [, name = '', suffix = ''] = /^([^.]+)\.(.+)$/.exec(reference) ?? [];
  const tasks = view.byName('service', name).flatMap((service) => tasksAt(view, service, suffix));
  return newestOf(tasks.filter(isLive)) ?? newestOf(tasks) ?? findObject(view, 'task', reference);
}
