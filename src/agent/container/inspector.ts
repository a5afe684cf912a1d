import { messageOf } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import type { ContainerId, TaskId } from '../../model/index.ts';
import type { AbortGroup } from '../task/abort-group.ts';
import type { StepRunner } from '../task/step-runner.ts';

export interface ContainerInspectorOptions {
  readonly runner: Pick<StepRunner, 'inspect'>;
  readonly stopping: AbortGroup;
  /** Receives the result of an inspection. `container` is `undefined` if the container no longer exists. */
  readonly onInspected: (taskId: TaskId, id: ContainerId, container: ContainerInspect | undefined) => void;
  /** Called when an inspection fails. A new container list then supplies the missing state. */
  readonly relist: (reason: string) => void;
}

/** Inspects containers after events, one at a time per task. Events that arrive meanwhile trigger one more. */
export class ContainerInspector {
  readonly #options: ContainerInspectorOptions;
  readonly #inFlight = new Map<TaskId, { shouldRepeat: boolean }>();

  constructor(options: ContainerInspectorOptions) {
    this.#options = options;
  }

  isInFlight(taskId: TaskId): boolean {
    return this.#inFlight.has(taskId);
  }

  inspect(taskId: TaskId, id: ContainerId): void {
    const existing = this.#inFlight.get(taskId);
    if (existing !== undefined) {
      existing.shouldRepeat = true;
      return;
    }
    const inspection = { shouldRepeat: false };
    this.#inFlight.set(taskId, inspection);
    const { onInspected, relist, runner, stopping } = this.#options;
    stopping
      .run((signal) => runner.inspect(id, signal))
      .then(
        (container) => {
          this.#inFlight.delete(taskId);
          onInspected(taskId, id, container);
          if (inspection.shouldRepeat) this.inspect(taskId, id);
        },
        (error: unknown) => {
          this.#inFlight.delete(taskId);
          if (!stopping.isStopped) relist(messageOf(error));
        },
      );
  }
}
