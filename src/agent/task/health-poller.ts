import { backoffDelay, type Cancel, type Clock } from '../../base/index.ts';
import type { ContainerId, TaskId } from '../../model/index.ts';
import type { TaskMachine } from './events.ts';
import { isAwaitingHealth } from './observe.ts';

/** Each new result is a Raft write, and the container controls the results. */
const POLL_BACKOFF = { initialMs: 5_000, maxMs: 30_000 };

/** Reads the last result of a starting task's health check. An engine sends no event until the health status changes. */
export class HealthPoller {
  readonly #clock: Clock;
  readonly #inspect: (taskId: TaskId, id: ContainerId) => void;
  readonly #timers = new Map<TaskId, Cancel>();

  constructor(clock: Clock, inspect: (taskId: TaskId, id: ContainerId) => void) {
    this.#clock = clock;
    this.#inspect = inspect;
  }

  /** Starts or stops the polling of a task to match its state. */
  sync(taskId: TaskId, machine: TaskMachine): void {
    const { container } = machine;
    if (container?.health !== 'starting' || !isAwaitingHealth(machine)) {
      this.#timers.get(taskId)?.();
      this.#timers.delete(taskId);
    } else if (!this.#timers.has(taskId)) this.#schedule(taskId, container.id, 0);
  }

  stopAll(): void {
    for (const cancel of this.#timers.values()) cancel();
    this.#timers.clear();
  }

  #schedule(taskId: TaskId, id: ContainerId, polls: number): void {
    const cancel = this.#clock.after(backoffDelay(POLL_BACKOFF, polls), () => {
      this.#schedule(taskId, id, polls + 1);
      this.#inspect(taskId, id);
    });
    this.#timers.set(taskId, cancel);
  }
}
