import { messageOf } from '../../base/index.ts';
import type { TaskId } from '../../model/index.ts';
import type { AgentLog, TaskFiles } from '../dependencies.ts';
import type { AbortGroup } from './abort-group.ts';
import type { StepRunner } from './step-runner.ts';

export interface TaskCleanupOptions {
  readonly log: AgentLog;
  readonly runner: StepRunner;
  readonly files: TaskFiles;
  readonly stopping: AbortGroup;
}

interface TaskFields {
  readonly taskId: TaskId;
  readonly service?: string | undefined;
}

/**
 * Removes a task's network and files from the node in the background. A failure is logged. The cleanup is retried when
 * the task is removed, and again by the next agent process.
 */
export class TaskCleanup {
  readonly #options: TaskCleanupOptions;

  constructor(options: TaskCleanupOptions) {
    this.#options = options;
  }

  /** Cleans up after a task that reached a terminal state. Its container is left in place for inspection. */
  onFinished(taskId: TaskId): void {
    this.#releaseNetwork({ taskId });
    this.clearFiles(taskId);
  }

  /** Clears the secrets and configs of a finished task. A previous agent process may have crashed before doing so. */
  clearFiles(taskId: TaskId): void {
    this.#options.files
      .empty(taskId)
      .catch(this.#failureLogger({ taskId }, 'failed to clear task secrets and configs'));
  }

  /** Cleans up after a task whose container has been removed. The log can no longer look up the name of its service. */
  onRemoved(taskId: TaskId, service: string | undefined): void {
    const fields = { taskId, service };
    this.#releaseNetwork(fields);
    this.#options.files.remove(taskId).catch(this.#failureLogger(fields, 'failed to remove task secrets and configs'));
  }

  /**
   * Removes the files and networks of unknown tasks, and the networks of finished tasks, that previous agent processes
   * left behind.
   */
  sweep(isKnown: (taskId: TaskId) => boolean, hasEnded: (taskId: TaskId) => boolean): void {
    const { log, runner, files, stopping } = this.#options;
    files.keepOnly(isKnown).catch(this.#failureLogger({}, 'failed to remove secrets and configs of unknown tasks'));
    stopping
      .run((signal) => runner.sweepNetworks((taskId) => isKnown(taskId) && !hasEnded(taskId), signal))
      .then(
        (tasks) => {
          if (tasks.length > 0) log.info({ tasks }, 'removed orphaned task networks');
        },
        this.#failureLogger({}, 'failed to remove orphaned task networks'),
      );
  }

  #releaseNetwork(fields: TaskFields): void {
    const { runner, stopping } = this.#options;
    stopping
      .run((signal) => runner.releaseNetwork(fields.taskId, signal))
      .catch(this.#failureLogger(fields, 'failed to release task network'));
  }

  #failureLogger(fields: Partial<TaskFields>, event: string): (error: unknown) => void {
    return (error) => this.#options.log.warn({ ...fields, reason: messageOf(error) }, event);
  }
}
