/** Finds out whether a task can start on a node, and downloads what it needs, while its predecessor still runs. */
import { stat } from 'node:fs/promises';
import { bindSources, type TaskImage } from '../agent/index.ts';
import { isRetryable, messageOf } from '../base/index.ts';
import { clusterCredentials, type FetchObstacle } from '../control/index.ts';
import { DOCKER_SOCKETS, downloadPinOf, projectDirectories, STACK_LABEL, type TaskTemplate } from '../model/index.ts';
import { requireResponsivePath, undefinedIfNotFound } from '../os/index.ts';
import type { View } from '../store/index.ts';
import { refused } from './errors.ts';
import type { TaskPreview, UpcomingFiles } from './transport/operations.ts';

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
  const pin = downloadPinOf(template.Image);
  const stack = template.ServiceLabels?.[STACK_LABEL];
  const login = pin?.Source === 'cluster' ? undefined : clusterCredentials(view, stack, reference);
  return {
    serviceName: template.ServiceName,
    image: { reference, pin, credentials: template.Credentials, login },
    bindSources: bindSources(Mounts).filter(isFixedPath),
  };
}

/**
 * Returns the project directories that a node must download for a template.
 *
 * @param running The template that runs on that node now.
 */
export function upcomingFiles(template: TaskTemplate, running: TaskTemplate | undefined): UpcomingFiles[] {
  const current = projectDirectories(running?.Spec);
  return projectDirectories(template.Spec).flatMap(({ Kind, Volume, Image }) => {
    const present = current.find((directory) => directory.Volume === Volume)?.Image;
    if (Image === undefined || Image === present) return [];
    // Each version of read-only content gets a new volume.
    return { image: Image, ...(Kind === 'data' && present !== undefined && { present }) };
  });
}

/** Like `previewOf`, for the target of a move. The writable directories of the project arrive there with their volumes. */
export function previewOfMove(view: View, template: TaskTemplate): TaskPreview {
  const content = projectDirectories(template.Spec).filter(({ Kind }) => Kind === 'content');
  const files = content.flatMap(({ Image }) => (Image === undefined ? [] : { image: Image }));
  return { ...previewOf(view, template), files };
}

export interface Downloads {
  /** Returns where this node has the source of a bind mount. */
  locatePath(path: string): string;
  pull(image: TaskImage): Promise<void>;
  fetchFiles(files: UpcomingFiles): Promise<void>;
}

/** Downloads the image and the files of a future task. Returns why that task could not start on this node, if it could not. */
export async function fetchForTask(task: TaskPreview, downloads: Downloads): Promise<FetchObstacle | undefined> {
  for (const path of task.bindSources.map(downloads.locatePath)) {
    await requireResponsivePath(path);
    if ((await stat(path).catch(undefinedIfNotFound)) === undefined)
      return { message: `the source ${path} of its bind mount does not exist`, isTemporary: false };
  }
  try {
    await downloads.pull(task.image);
    for (const files of task.files ?? []) await downloads.fetchFiles(files);
    return undefined;
  } catch (error) {
    return { message: messageOf(error), isTemporary: isRetryable(error) };
  }
}

/**
 * Like `fetchForTask`.
 *
 * @throws {RucheError} `volume-operation-refused` if the task would be rejected.
 */
export async function prepareTask(task: TaskPreview, downloads: Downloads): Promise<void> {
  const obstacle = await fetchForTask(task, downloads);
  if (obstacle !== undefined) throw refused(`${task.serviceName} would not start: ${obstacle.message}`);
}
