import type { TaskId } from '../../model/index.ts';

/** Tasks by what they wait for, a network or their service, in the order of their coming. */
export class Waiters {
  readonly #tasks = new Map<string, Set<TaskId>>();
  readonly #keyOf = new Map<TaskId, string>();
  readonly #onFirst: (id: TaskId) => void;

  /** `onFirst` is told who is first once another has left the line: that one may have been called for something that it did not take. */
  constructor(onFirst: (id: TaskId) => void) {
    this.#onFirst = onFirst;
  }

  clear(): void {
    this.#tasks.clear();
    this.#keyOf.clear();
  }

  add(key: string, id: TaskId): void {
    if (this.#keyOf.get(id) === key) return;
    this.delete(id);
    this.#keyOf.set(id, key);
    const tasks = this.#tasks.get(key);
    if (tasks === undefined) this.#tasks.set(key, new Set([id]));
    else tasks.add(id);
  }

  delete(id: TaskId): void {
    const key = this.#keyOf.get(id);
    if (key === undefined) return;
    this.#keyOf.delete(id);
    const tasks = this.#tasks.get(key);
    tasks?.delete(id);
    if (tasks?.size === 0) this.#tasks.delete(key);
    this.callFirst(key);
  }

  /** Where it gets what it waits for, the next one is called, and so on. */
  callFirst(key: string): void {
    for (const id of this.of(key, 1)) this.#onFirst(id);
  }

  /** The same in every line. */
  callAllFirst(): void {
    for (const key of this.#tasks.keys()) this.callFirst(key);
  }

  /** The first `most` of those that wait for something; they wait on until they are deleted. */
  *of(key: string, most = Number.POSITIVE_INFINITY): Iterable<TaskId> {
    let left = most;
    for (const id of this.#tasks.get(key) ?? [])
      if (left-- > 0) yield id;
      else return;
  }

  get isEmpty(): boolean {
    return this.#keyOf.size === 0;
  }
}
