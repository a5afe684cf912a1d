import type { TaskFile, TaskFiles } from '../../../src/agent/dependencies.ts';
import type { TaskId } from '../../../src/model/index.ts';

/** For simulated engines: the files of tasks as a machine has them between two boots. */
export class MemoryTaskFiles implements TaskFiles {
  /** None for a task whose files were emptied. */
  readonly ofTasks = new Map<TaskId, readonly TaskFile[]>();

  pathOf(taskId: TaskId, place: number): string {
    return `/memory/${taskId}/${place}`;
  }

  async write(taskId: TaskId, files: readonly TaskFile[]): Promise<void> {
    this.ofTasks.set(taskId, files);
  }

  async isWhole(taskId: TaskId): Promise<boolean> {
    return (this.ofTasks.get(taskId)?.length ?? 0) > 0;
  }

  async empty(taskId: TaskId): Promise<void> {
    if (this.ofTasks.has(taskId)) this.ofTasks.set(taskId, []);
  }

  async remove(taskId: TaskId): Promise<void> {
    this.ofTasks.delete(taskId);
  }

  async keepOnly(isKept: (taskId: TaskId) => boolean): Promise<void> {
    for (const taskId of this.ofTasks.keys()) if (!isKept(taskId)) this.ofTasks.delete(taskId);
  }
}
