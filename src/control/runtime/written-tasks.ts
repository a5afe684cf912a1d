import type { NodeId, ServiceId, Task, TaskId } from '../../model/index.ts';

interface Write {
  readonly before: Task | undefined;
  readonly after: Task | undefined;
}

/**
 * Tasks that an overlay wrote and did not remove, by what a view is asked for. They are put in each order when somebody asks for it: most
 * acts ask for one, or none.
 */
export class WrittenTasks {
  readonly #writes: Write[] = [];
  readonly #byService = new TaskIndex(this.#writes, (task) => task.ServiceID);
  readonly #bySlot = new TaskIndex(this.#writes, (task) => slotKey(task.ServiceID, task.Slot));
  readonly #byNode = new TaskIndex(this.#writes, (task) => task.NodeID);
  readonly #byPredecessor = new TaskIndex(this.#writes, (task) => task.Internal.StartAfter);

  note(write: Write): void {
    this.#writes.push(write);
  }

  ofService(id: ServiceId): Iterable<Task> {
    return this.#byService.of(id);
  }

  ofSlot(id: ServiceId, slot: number): Iterable<Task> {
    return this.#bySlot.of(slotKey(id, slot));
  }

  ofNode(id: NodeId): Iterable<Task> {
    return this.#byNode.of(id);
  }

  waitingFor(id: TaskId): Iterable<Task> {
    return this.#byPredecessor.of(id);
  }
}

const slotKey = (id: ServiceId, slot: number) => `${id}.${slot}`;

/** Tasks by one key. */
class TaskIndex {
  readonly #keyOf: (task: Task) => string | undefined;
  readonly #tasks = new Map<string, Map<TaskId, Task>>();
  /** It grows; up to `#taken` it is in order here. */
  readonly #writes: readonly Write[];
  #taken = 0;

  constructor(writes: readonly Write[], keyOf: (task: Task) => string | undefined) {
    this.#writes = writes;
    this.#keyOf = keyOf;
  }

  of(key: string): Iterable<Task> {
    for (; this.#taken < this.#writes.length; this.#taken++) {
      const { before, after } = this.#writes[this.#taken] ?? {};
      if (before !== undefined) this.#remove(before);
      if (after !== undefined) this.#add(after);
    }
    return this.#tasks.get(key)?.values() ?? [];
  }

  #add(task: Task): void {
    const key = this.#keyOf(task);
    if (key === undefined) return;
    let tasks = this.#tasks.get(key);
    if (tasks === undefined) {
      tasks = new Map();
      this.#tasks.set(key, tasks);
    }
    tasks.set(task.ID, task);
  }

  #remove(task: Task): void {
    const key = this.#keyOf(task);
    if (key !== undefined) this.#tasks.get(key)?.delete(task.ID);
  }
}
