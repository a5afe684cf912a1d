import { type Clock, isRetryable, messageOf } from '../../base/index.ts';
import type { ContainerCreate } from '../../engine/index.ts';
import { cleanPath, type Mount, type TaskId, writableFilePaths } from '../../model/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog, TaskFile, TaskFiles } from '../dependencies.ts';
import type { PayloadCache } from '../session/payload-cache.ts';
import { type FilesPlan, fileContents } from './file-contents.ts';
import type { ContainerPlan } from './spec.ts';

/** Timeout in milliseconds. The files are written to memory, so this is far more than even a loaded host needs. */
const FILES_TIMEOUT_MS = 30_000;

export interface PrepareFilesOptions {
  readonly files: TaskFiles;
  readonly payloads: Pick<PayloadCache, 'get'>;
  readonly clock: Clock;
  readonly log: AgentLog;
}

/**
 * Writes a task's secret and config files and returns its create request with those files mounted. Files that an
 * earlier process wrote since the last boot are reused, so no manager is needed in that case.
 */
export async function prepareTaskFiles(
  options: PrepareFilesOptions,
  taskId: TaskId,
  { create, ...plan }: ContainerPlan,
  signal: AbortSignal,
): Promise<ContainerCreate> {
  const { files, clock } = options;
  const writablePaths = writableFilePaths(create.Labels);
  const isWritable = ({ path }: { readonly path: string }) => writablePaths.includes(path);
  const limit = { what: `writing the secrets and configs of task ${taskId}`, timeoutMs: FILES_TIMEOUT_MS, signal };
  await withDeadline(clock, limit, async (inner) => {
    if (await files.isComplete(taskId)) return;
    // If the step was canceled, the task's files may already have been removed, and files written now would leak.
    inner.throwIfAborted();
    const contents = renderFiles(options, taskId, { ...plan, environment: create.Env ?? [] });
    await files.write(taskId, contents, plan.files.some(isWritable));
  });
  const mounts = plan.files.map(
    (file, index): Mount => ({
      Type: 'bind',
      Source: files.pathOf(taskId, index),
      Target: file.path,
      ReadOnly: !isWritable(file),
    }),
  );
  // As in Docker Swarm, a file replaces any mount at the same path.
  const paths = new Set(plan.files.map(({ path }) => path));
  const others = (create.HostConfig?.Mounts ?? []).filter(({ Target = '' }) => !paths.has(cleanPath(Target)));
  return { ...create, HostConfig: { ...create.HostConfig, Mounts: [...others, ...mounts] } };
}

function renderFiles({ payloads, log }: PrepareFilesOptions, taskId: TaskId, plan: FilesPlan): readonly TaskFile[] {
  try {
    return fileContents(plan, (file) => payloads.get(file));
  } catch (error) {
    // The task status has the same error, but users cannot see the status while no manager is reachable.
    if (isRetryable(error))
      log.warn({ taskId, reason: messageOf(error) }, 'task is waiting for a manager to send its secrets and configs');
    throw error;
  }
}
