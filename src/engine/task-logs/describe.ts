import {
  fixedTimestamp,
  LOG_SIGNATURE_LABEL,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
  TASK_NAME_LABEL,
} from '../../model/index.ts';
import type { ContainerInspect } from '../interface/container.ts';
import type { TaskLog } from '../interface/task-logs.ts';

/** Describes the log of a container. Returns `undefined` unless the container belongs to a task and has started. */
export function describeTaskLog({ Id, Created, Config, State }: ContainerInspect): TaskLog | undefined {
  const labels = Config.Labels ?? {};
  const [taskId, serviceId, serviceName] = [
    labels[TASK_ID_LABEL],
    labels[SERVICE_ID_LABEL],
    labels[SERVICE_NAME_LABEL],
  ];
  const createdAt = fixedTimestamp(Created);
  if (!taskId || !serviceId || !serviceName || createdAt === undefined || State.Status === 'created') return undefined;
  const signature = labels[LOG_SIGNATURE_LABEL];
  const endedAt = State.Running ? undefined : fixedTimestamp(State.FinishedAt);
  return {
    containerId: Id,
    taskId,
    slot: slotOf(labels[TASK_NAME_LABEL] ?? ''),
    serviceId,
    serviceName,
    createdAt,
    ...(signature !== undefined && { signature }),
    ...(endedAt !== undefined && { endedAt }),
  };
}

/** A task's name is `SERVICE.SLOT.ID`. For slot 0, it has the node's ID in place of the slot. */
function slotOf(taskName: string): number {
  return Number(/\.(\d{1,15})\.\w+$/.exec(taskName)?.[1] ?? 0);
}
