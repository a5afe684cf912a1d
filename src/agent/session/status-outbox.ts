import type { TaskId, TaskStatus } from '../../model/index.ts';
import { MAX_STATUS_PORTS } from '../../rpc/index.ts';

export interface OutboxEntry {
  readonly taskId: TaskId;
  readonly status: TaskStatus;
}

/**
 * The latest status of each task that no manager has acknowledged yet. Each is delivered at least once. The outbox
 * grows with the number of tasks, not with the number of status changes.
 */
export class StatusOutbox {
  readonly #pending = new Map<TaskId, TaskStatus>();
  readonly #onAcknowledged: (taskId: TaskId) => void;
  #onPending: () => void = () => undefined;

  /** @param onAcknowledged Called when a task's latest status has been committed to the store. */
  constructor(onAcknowledged: (taskId: TaskId) => void = () => undefined) {
    this.#onAcknowledged = onAcknowledged;
  }

  /** Sets the listener that `put` calls synchronously when there is something to send. */
  onPending(listener: () => void): void {
    this.#onPending = listener;
  }

  put(taskId: TaskId, status: TaskStatus): void {
    // Delete first to move the task to the end of the queue, so that a frequently changing task cannot starve others.
    this.#pending.delete(taskId);
    this.#pending.set(taskId, status);
    this.#onPending();
  }

  /** Returns up to `limit` entries that fit in one batch, oldest first. They stay in the outbox until they are acknowledged. */
  peek(limit: number): readonly OutboxEntry[] {
    const entries: OutboxEntry[] = [];
    let portCount = 0;
    for (const [taskId, status] of this.#pending) {
      portCount += status.PortStatus?.Ports?.length ?? 0;
      if (entries.length >= limit || (entries.length > 0 && portCount > MAX_STATUS_PORTS)) break;
      entries.push({ taskId, status });
    }
    return entries;
  }

  /** Removes entries that the manager has committed. A task whose status has changed since stays in the outbox. */
  acknowledge(entries: readonly OutboxEntry[]): void {
    for (const { taskId, status } of entries) {
      if (this.#pending.get(taskId) !== status) continue;
      this.#pending.delete(taskId);
      this.#onAcknowledged(taskId);
    }
  }

  isPending(taskId: TaskId): boolean {
    return this.#pending.has(taskId);
  }

  /** Drops the status of a task that is no longer assigned. */
  forget(taskId: TaskId): void {
    this.#pending.delete(taskId);
  }
}
