import type { TaskFile, TaskFiles } from '../../../src/agent/dependencies.ts';
import type { TaskId } from '../../../src/model/index.ts';

/** In-memory task files for simulated engines. Like real task files, they last until the host reboots. */
export class MemoryTaskFiles implements TaskFiles {
  /** The files of each task. The list is empty after the task's files are cleared. */
  readonly filesByTask = new Map<TaskId, readonly TaskFile[]>();

  pathOf(taskId: TaskId, index: number): string {
    return `/memory/${taskId}/${index}`;
  }

  async write(taskId: TaskId, files: readonly TaskFile[]): Promise<void> {
    this.filesByTask.set(taskId, files);
  }

  async isComplete(taskId: TaskId): Promise<boolean> {
    return (this.filesByTask.get(taskId)?.length ?? 0) > 0;
  }

  async empty(taskId: TaskId): Promise<void> {
    if (this.filesByTask.has(taskId)) this.filesByTask.set(taskId, []);
  }

  async remove(taskId: TaskId): Promise<void> {
    this.filesByTask.delete(taskId);
  }

  async keepOnly(shouldKeep: (taskId: TaskId) => boolean): Promise<void> {
    for (const taskId of this.filesByTask.keys()) if (!shouldKeep(taskId)) this.filesByTask.delete(taskId);
  }
}
