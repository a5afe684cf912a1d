import { messageOf } from '../../base/index.ts';
import type { TaskId } from '../../model/index.ts';
import type { AgentLog, TaskFiles } from '../dependencies.ts';
import type { StopGroup } from './abort-group.ts';
import type { StepRunner } from './step-runner.ts';

export interface TaskRemainsOptions {
  readonly log: AgentLog;
  readonly runner: StepRunner;
  readonly files: TaskFiles;
  readonly stopping: StopGroup;
}

/**
 * Takes away what tasks have on the node beside their containers: networks and files. Nobody waits for it. What fails is logged, and tried
 * again when the task is gone, then by the next process.
 */
export class TaskRemains {
  readonly #options: TaskRemainsOptions;

  constructor(options: TaskRemainsOptions) {
    this.#options = options;
  }

  /** It will not run again; its container stays to be looked at. */
  ended(taskId: TaskId): void {
    this.#releaseNetwork(taskId);
    this.endedBefore(taskId);
  }

  /** An earlier process saw its end, and may have died over it. */
  endedBefore(taskId: TaskId): void {
    this.#options.files.empty(taskId).catch(this.#warner({ taskId }, 'secrets and configs not emptied'));
  }

  /** It has no container any more. */
  gone(taskId: TaskId): void {
    this.#releaseNetwork(taskId);
    this.#options.files.remove(taskId).catch(this.#warner({ taskId }, 'secrets and configs not removed'));
  }

  /** What earlier processes left of tasks that nobody knows, and the networks of those that have ended. */
  sweep(isKnown: (taskId: TaskId) => boolean, hasEnded: (taskId: TaskId) => boolean): void {
    const { log, runner, files, stopping } = this.#options;
    files.keepOnly(isKnown).catch(this.#warner({}, 'secrets and configs of forgotten tasks not removed'));
    stopping
      .run((signal) => runner.sweepNetworks((taskId) => isKnown(taskId) && !hasEnded(taskId), signal))
      .then(
        (tasks) => {
          if (tasks.length > 0) log.info({ tasks }, 'networks of forgotten tasks removed');
        },
        this.#warner({}, 'networks of forgotten tasks not removed'),
      );
  }

  #releaseNetwork(taskId: TaskId): void {
    const { runner, stopping } = this.#options;
    stopping
      .run((signal) => runner.releaseNetwork(taskId, signal))
      .catch(this.#warner({ taskId }, 'network not released'));
  }

  #warner(fields: { readonly taskId?: TaskId }, event: string): (error: unknown) => void {
    return (error) => this.#options.log.warn({ ...fields, reason: messageOf(error) }, event);
  }
}
