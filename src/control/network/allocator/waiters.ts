import type { TaskId } from '../../../model/index.ts';

/** FIFO queues of blocked tasks, keyed by the network or service that they wait for. */
export class Waiters {
  readonly #tasks = new Map<string, Set<TaskId>>();
  readonly #keyByTask = new Map<TaskId, string>();
  readonly #onFirst: (id: TaskId) => void;

  /**
   * `onFirst` is called with the new head of a queue whenever a task leaves it, because that task may have been woken
   * for an address that it did not use.
   */
  constructor(onFirst: (id: TaskId) => void) {
    this.#onFirst = onFirst;
  }

  clear(): void {
    this.#tasks.clear();
    this.#keyByTask.clear();
  }

  add(key: string, id: TaskId): void {
    if (this.#keyByTask.get(id) === key) return;
    this.delete(id);
    this.#keyByTask.set(id, key);
    const tasks = this.#tasks.get(key);
    if (tasks === undefined) this.#tasks.set(key, new Set([id]));
    else tasks.add(id);
  }

  delete(id: TaskId): void {
    const key = this.#keyByTask.get(id);
    if (key === undefined) return;
    this.#keyByTask.delete(id);
    const tasks = this.#tasks.get(key);
    tasks?.delete(id);
    if (tasks?.size === 0) this.#tasks.delete(key);
    this.wakeFirst(key);
  }

  /** Wakes the head of a queue. If that task is allocated, it leaves the queue and wakes the next one. */
  wakeFirst(key: string): void {
    for (const id of this.waitingFor(key, 1)) this.#onFirst(id);
  }

  wakeAllQueues(): void {
    for (const key of this.#tasks.keys()) this.wakeFirst(key);
  }

  /** Yields the first `limit` tasks in a queue without removing them. */
  *waitingFor(key: string, limit = Number.POSITIVE_INFINITY): Iterable<TaskId> {
    let remaining = limit;
    for (const id of this.#tasks.get(key) ?? [])
      if (remaining-- > 0) yield id;
      else return;
  }

  get isEmpty(): boolean {
    return this.#keyByTask.size === 0;
  }
}
