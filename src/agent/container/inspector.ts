import { messageOf } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import type { ContainerId, TaskId } from '../../model/index.ts';
import type { StopGroup } from '../task/abort-group.ts';
import type { StepRunner } from '../task/step-runner.ts';

export interface LooksOptions {
  readonly runner: Pick<StepRunner, 'look'>;
  readonly stopping: StopGroup;
  /** What was seen of the task's container; `undefined`: it is gone. */
  readonly onSeen: (taskId: TaskId, id: ContainerId, found: ContainerInspect | undefined) => void;
  /** A look failed: the list that follows tells what it should have. */
  readonly relist: (reason: string) => void;
}

/** Looks at containers to which something happened: one look a task at a time, and one more when something happened meanwhile. */
export class Looks {
  readonly #options: LooksOptions;
  readonly #underWay = new Map<TaskId, { again: boolean }>();

  constructor(options: LooksOptions) {
    this.#options = options;
  }

  isUnderWay(taskId: TaskId): boolean {
    return this.#underWay.has(taskId);
  }

  begin(taskId: TaskId, id: ContainerId): void {
    const known = this.#underWay.get(taskId);
    if (known !== undefined) {
      known.again = true;
      return;
    }
    const look = { again: false };
    this.#underWay.set(taskId, look);
    const { onSeen, relist, runner, stopping } = this.#options;
    stopping
      .run((signal) => runner.look(id, signal))
      .then(
        (found) => {
          this.#underWay.delete(taskId);
          onSeen(taskId, id, found);
          if (look.again) this.begin(taskId, id);
        },
        (error: unknown) => {
          this.#underWay.delete(taskId);
          if (!stopping.isStopped) relist(messageOf(error));
        },
      );
  }
}
