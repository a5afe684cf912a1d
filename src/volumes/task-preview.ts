/** Finds out whether a task can start on the target of a move, while it still runs on the source. */
import { stat } from 'node:fs/promises';
import { bindSources, type TaskImage } from '../agent/index.ts';
import { messageOf } from '../base/index.ts';
import { clusterCredentials } from '../control/index.ts';
import { DOCKER_SOCKETS, pinOf, STACK_LABEL, type TaskTemplate } from '../model/index.ts';
import { requireResponsivePath, undefinedIfNotFound } from '../os/index.ts';
import type { View } from '../store/index.ts';
import { refused } from './errors.ts';
import type { TaskPreview } from './transport/operations.ts';

/**
 * Reports whether a bind mount's source can be checked in advance. A path with a template is known only for a real
 * task, and the daemon provides the Docker socket itself.
 */
const isFixedPath = (path: string) => !path.includes('{{') && !DOCKER_SOCKETS.some((socket) => socket === path);

/**
 * Returns what a node needs to check that a future task could start there. It runs on the leader, and includes only the
 * credentials that the node would get for the task itself.
 */
export function previewOf(view: View, template: TaskTemplate): TaskPreview {
  const { Image: reference = '', Mounts = [] } = template.Spec.ContainerSpec ?? {};
  const pin = pinOf(template.Image);
  const stack = template.ServiceLabels?.[STACK_LABEL];
  const login = pin?.Source === 'cluster' ? undefined : clusterCredentials(view, stack, reference);
  return {
    serviceName: template.ServiceName,
    image: { reference, pin, credentials: template.Credentials, login },
    bindSources: bindSources(Mounts).filter(isFixedPath),
  };
}

/**
 * Checks that a future task could start on this node, and pulls its image.
 *
 * @throws {RucheError} `volume-operation-refused` if the task would be rejected.
 */
export async function prepareTask(task: TaskPreview, pull: (image: TaskImage) => Promise<void>): Promise<void> {
  const cannotStart = (reason: string) => refused(`${task.serviceName} would not start: ${reason}`);
  for (const path of task.bindSources) {
    await requireResponsivePath(path);
    if ((await stat(path).catch(undefinedIfNotFound)) === undefined)
      throw cannotStart(`the source ${path} of its bind mount does not exist`);
  }
  await pull(task.image).catch((error: unknown) => {
    throw cannotStart(messageOf(error));
  });
}
