import { messageOf } from '../../base/index.ts';
import { isTerminal, type TaskId, type TaskStatus } from '../../model/index.ts';
import type { AgentLog } from '../dependencies.ts';
import type { DirtyTracker } from '../state/dirty-tracker.ts';
import type { StatusOutbox } from './status-outbox.ts';

export interface StatusReporterOptions {
  readonly outbox: StatusOutbox;
  readonly log: AgentLog;
  /** Resolves when the agent's state, including the current statuses, is durable. */
  readonly save: () => Promise<void>;
  /** Schedules a save without waiting for it. */
  readonly touch: () => void;
  readonly marks: Pick<DirtyTracker, 'markStatus'>;
  readonly isAssigned: (taskId: TaskId) => boolean;
}

/** Reports a terminal status once it is durable, and any other status immediately. */
export class StatusReporter {
  readonly #options: StatusReporterOptions;
  /**
   * Statuses of restored tasks, deferred until the engine's containers are listed. The previous process may have
   * reported a later state than it persisted, and a manager must not see the state regress.
   */
  #deferred: Map<TaskId, TaskStatus> | undefined = new Map();

  /** Tasks whose terminal status is being persisted. They are unacknowledged but not in the outbox yet. */
  readonly #beingSaved = new Set<TaskId>();

  constructor(options: StatusReporterOptions) {
    this.#options = options;
  }

  /** Reports a task's status. `isRestored` is true if the task was restored from the state file. */
  report(taskId: TaskId, status: TaskStatus, isRestored: boolean): void {
    const { isAssigned, log, marks, outbox, save, touch } = this.#options;
    if (isAssigned(taskId)) marks.markStatus(taskId);
    if (!isTerminal(status.State)) {
      if (isRestored && this.#deferred !== undefined) this.#deferred.set(taskId, status);
      else outbox.put(taskId, status);
      touch();
      return;
    }
    this.#deferred?.delete(taskId);
    // Persist a terminal status first, so that a crash cannot undo a status that a manager has already received.
    this.#beingSaved.add(taskId);
    const send = () => {
      this.#beingSaved.delete(taskId);
      this.#put(taskId, status);
    };
    save().then(send, (error: unknown) => {
      // Report it anyway, because a full disk must not prevent the cluster from replacing the task.
      log.error({ taskId, reason: messageOf(error) }, 'failed to write agent state');
      send();
    });
  }

  /** Defers a restored status that no manager has acknowledged. */
  defer(taskId: TaskId, status: TaskStatus): void {
    this.#deferred?.set(taskId, status);
  }

  /** Reports the deferred statuses. Call it once the engine has listed its containers or is known to be down. */
  flushDeferred(): void {
    const deferred = this.#deferred;
    this.#deferred = undefined;
    for (const [taskId, status] of deferred ?? []) this.#put(taskId, status);
  }

  isPending(taskId: TaskId): boolean {
    const isWaiting = this.#beingSaved.has(taskId) || this.#deferred?.has(taskId) === true;
    return isWaiting || this.#options.outbox.isPending(taskId);
  }

  /** Drops the status of a task that is no longer assigned. */
  forget(taskId: TaskId): void {
    this.#deferred?.delete(taskId);
    this.#options.outbox.forget(taskId);
  }

  #put(taskId: TaskId, status: TaskStatus): void {
    if (this.#options.isAssigned(taskId)) this.#options.outbox.put(taskId, status);
  }
}
