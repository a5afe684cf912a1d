import type { ContainerInspect } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';

/** Any container can inherit the labels of a task from its image, but an image cannot choose the container's name. */
export function hasNameOfTask({ Name }: ContainerInspect, taskId: TaskId): boolean {
  return Name.endsWith(`.${taskId}`);
}
