// An operator without privileges can restart a task's container and copy files into it. Neither may change the container between
// the check of its mount targets and a start. A task's container therefore starts only once, and with the files of its image.
import { type EngineConnection, encodePathSegment } from '../../../engine/docker/index.ts';
import type { ContainerInspect } from '../../../engine/index.ts';
import { SERVICE_NAME_LABEL, TASK_ID_LABEL } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';

const INSPECT_TIMEOUT_MS = 30_000;

/**
 * Returns a container if it belongs to a task.
 *
 * @throws {RucheError} `container-task-starting` if the task has not started, or the engine's error if there is no such container.
 */
export async function inspectStartedTask(
  connection: EngineConnection,
  idOrName: string,
  signal: AbortSignal,
): Promise<ContainerInspect | undefined> {
  const path = `/containers/${encodePathSegment(idOrName)}/json`;
  // The Engine API defines the shape.
  const container = (await connection.call({
    method: 'GET',
    path,
    timeoutMs: INSPECT_TIMEOUT_MS,
    signal,
  })) as ContainerInspect;
  if (container.Config.Labels?.[TASK_ID_LABEL] === undefined) return undefined;
  if (container.State.Status === 'created') throw apiError('container-task-starting', { name: nameOf(container) });
  return container;
}

/**
 * Turns the path of a restart into that of a stop, which has the same parameters. As on the embedded engine, the service then
 * replaces the task.
 *
 * @throws {RucheError} `container-task-finished`.
 */
export function stopPathFor(task: ContainerInspect, restartPath: string): string {
  const service = task.Config.Labels?.[SERVICE_NAME_LABEL] ?? '';
  if (!task.State.Running) throw apiError('container-task-finished', { name: nameOf(task), service });
  return restartPath.replace(/^(\/v[\d.]+)[^?]*/, `$1/containers/${task.Id}/stop`);
}

function nameOf({ Name }: ContainerInspect): string {
  return Name.replace(/^\//, '');
}
