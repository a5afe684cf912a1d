import { type Clock, isRetryable, messageOf } from '../../base/index.ts';
import type { ContainerCreate } from '../../engine/index.ts';
import { cleanPath, type Mount, type TaskId } from '../../model/index.ts';
import { withDeadline } from '../deadline.ts';
import type { AgentLog, TaskFile, TaskFiles } from '../dependencies.ts';
import type { HeldPayloads } from '../session/payload-cache.ts';
import { type FilesPlan, fileContents } from './file-contents.ts';
import type { ContainerPlan } from './spec.ts';

/** They are written to memory: far beyond what a loaded machine takes, ms. */
const FILES_TIMEOUT_MS = 30_000;

export interface FileSupplyOptions {
  readonly files: TaskFiles;
  readonly payloads: HeldPayloads;
  readonly clock: Clock;
  readonly log: AgentLog;
}

/**
 * Sees to it that the secrets and configs of a task stand on the node, and gives its container with each of them mounted. What an earlier
 * process of this boot wrote serves on, so that no manager is needed for it.
 */
export async function supplyFiles(
  options: FileSupplyOptions,
  taskId: TaskId,
  { create, ...plan }: ContainerPlan,
  signal: AbortSignal,
): Promise<ContainerCreate> {
  const { files, clock } = options;
  const limit = { what: `writing the secrets and configs of task ${taskId}`, timeoutMs: FILES_TIMEOUT_MS, signal };
  await withDeadline(clock, limit, async (inner) => {
    if (await files.isWhole(taskId)) return;
    // The task's files may have been removed by now: these would stay.
    inner.throwIfAborted();
    await files.write(taskId, contentsOf(options, taskId, { ...plan, environment: create.Env ?? [] }));
  });
  const mounts = plan.files.map(
    ({ path }, place): Mount => ({ Type: 'bind', Source: files.pathOf(taskId, place), Target: path, ReadOnly: true }),
  );
  // As in Swarm, a file takes the place of a mount at its path.
  const paths = new Set(plan.files.map(({ path }) => path));
  const others = (create.HostConfig?.Mounts ?? []).filter(({ Target = '' }) => !paths.has(cleanPath(Target)));
  return { ...create, HostConfig: { ...create.HostConfig, Mounts: [...others, ...mounts] } };
}

function contentsOf({ payloads, log }: FileSupplyOptions, taskId: TaskId, plan: FilesPlan): readonly TaskFile[] {
  try {
    return fileContents(plan, (file) => payloads.of(file));
  } catch (error) {
    // Its status says so too, but without a manager nobody sees that.
    if (isRetryable(error)) log.warn({ taskId, reason: messageOf(error) }, 'task waits for a manager');
    throw error;
  }
}
